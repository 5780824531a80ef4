package cluster

import (
	"encoding/json"
	"errors"
)

// Reason is the machine-readable reason why a fact is unknown. The zero value, NotAsked, also covers a
// request whose response was not awaited. Programs should compare the Reason, not the accompanying text.
type Reason string

// These are the possible values of [Reason].
const (
	NotAsked         Reason = ""
	Known            Reason = "known"            // the fact has a value
	NoConnection     Reason = "noConnection"     // no connection could be established
	Silent           Reason = "silent"           // connected, but the request timed out
	Refused          Reason = "refused"          // connection refused: the machine is up, but nothing listens on the port
	WrongCertificate Reason = "wrongCertificate" // the server certificate is from another CA, or the client certificate was rejected
	Expired          Reason = "expired"          // the certificate has expired or is not yet valid, or a clock is wrong
	WrongName        Reason = "wrongName"        // the certificate is for other names and addresses
	Unauthorized     Reason = "unauthorized"     // the credentials or this process lack permission
	Maintenance      Reason = "maintenance"      // the node is in maintenance mode and has no configuration
	Unsupported      Reason = "unsupported"      // this version or this machine cannot provide the fact
	Absent           Reason = "absent"           // the resource does not exist on the node, or not yet
	Failed           Reason = "failed"           // any other error
)

// Detail texts that distinguish failures with the same Reason. Snapshots store these texts and the checks
// compare them. If a text changes, the previous text must still be recognized.
const (
	DetailNoRoute             = "no route to host"                // used with the reason NoConnection
	DetailCertificateRejected = "client certificate was rejected" // used with the reason WrongCertificate
)

// Fact is a collected value, or the reason why the value is unknown. The zero value is a fact that was not
// collected.
type Fact[T any] struct {
	Value  T // the zero value unless Reason is Known
	Reason Reason
	Detail string // a human-readable explanation of Reason
}

// Got returns a known fact.
func Got[T any](v T) Fact[T] { return Fact[T]{Value: v, Reason: Known} }

// See converts a value and an error to a fact. It returns Got(v) if err is nil. Otherwise the fact is
// unknown, with the reason of a *MissingError in err, or else Failed.
func See[T any](v T, err error) Fact[T] {
	if err == nil {
		return Got(v)
	}
	if missing, ok := errors.AsType[*MissingError](err); ok {
		return Fact[T]{Reason: missing.Reason, Detail: missing.Detail}
	}
	return Fact[T]{Reason: Failed, Detail: err.Error()}
}

// Known reports whether the fact is known.
func (f Fact[T]) Known() bool { return f.Reason == Known }

// Get returns the value and whether it is known.
func (f Fact[T]) Get() (T, bool) { return f.Value, f.Reason == Known }

// Why returns a human-readable reason why the fact is unknown, or "" if the fact is known.
func (f Fact[T]) Why() string {
	switch f.Reason {
	case Known:
		return ""
	case NotAsked:
		return "not collected"
	default:
		return f.Detail
	}
}

// MissingError is the reason why a value could not be collected.
type MissingError struct {
	Reason Reason
	Detail string // human-readable, in lower case and without a final period
}

func (e *MissingError) Error() string { return e.Detail }

type factJSON[T any] struct {
	Value  *T     `json:"value,omitempty"`
	Reason Reason `json:"reason,omitempty"`
	Error  string `json:"error,omitempty"`
}

// MarshalJSON encodes the fact as {"value": ...}, {"reason": ..., "error": ...}, or null if it was not
// collected.
func (f Fact[T]) MarshalJSON() ([]byte, error) {
	switch f.Reason {
	case Known:
		return json.Marshal(factJSON[T]{Value: &f.Value})
	case NotAsked:
		return []byte("null"), nil
	default:
		return json.Marshal(factJSON[T]{Reason: f.Reason, Error: f.Detail})
	}
}

// UnmarshalJSON decodes the output of MarshalJSON. It also accepts facts from older snapshots, which have an
// error but no reason.
func (f *Fact[T]) UnmarshalJSON(data []byte) error {
	var j struct {
		Value  json.RawMessage // a JSON null is a known value: an empty list
		Reason Reason
		Error  string
	}
	if err := json.Unmarshal(data, &j); err != nil {
		return err
	}
	*f = Fact[T]{}
	switch {
	case j.Value != nil && j.Error != "":
		return errors.New("a field in the vipctl snapshot has both a value and an error")
	case j.Value != nil:
		f.Reason = Known
		return json.Unmarshal(j.Value, &f.Value)
	case j.Error != "" || j.Reason != NotAsked:
		f.Reason, f.Detail = j.Reason, j.Error
		if j.Reason == NotAsked {
			f.Reason = parseLegacyReason(j.Error)
		}
	}
	return nil
}
