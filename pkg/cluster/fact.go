package cluster

import (
	"encoding/json"
	"errors"
)

// Reason says why a fact is unknown. The zero value, NotAsked, also stands for an answer that was not
// waited for. Code decides by the Reason; the text beside it is for people.
type Reason string

// The reasons.
const (
	NotAsked         Reason = ""
	Known            Reason = "known"            // it is known
	NoConnection     Reason = "noConnection"     // nothing accepts connections there
	Silent           Reason = "silent"           // connected, but no answer in time
	Refused          Reason = "refused"          // the machine is there, but nothing listens on the port
	WrongCertificate Reason = "wrongCertificate" // from another authority, or it refuses ours
	Expired          Reason = "expired"          // its certificate has expired or is not yet valid, or a clock is wrong
	WrongName        Reason = "wrongName"        // its certificate is for other names and addresses
	Unauthorized     Reason = "unauthorized"     // our credentials or this process may not read it
	Maintenance      Reason = "maintenance"      // the node has no configuration
	Unsupported      Reason = "unsupported"      // this version or this machine cannot provide it
	Absent           Reason = "absent"           // the node does not have it (yet)
	Failed           Reason = "failed"           // anything else
)

// Details that distinguish failures with the same Reason. Snapshots store them and the diagnosis compares them, so the
// previous text must still be recognized if one changes.
const (
	DetailNoRoute             = "no route to host"                // with NoConnection
	DetailCertificateRejected = "client certificate was rejected" // with WrongCertificate
)

// Fact is a value that was asked for, or the reason why it is unknown. The zero value was never asked for.
type Fact[T any] struct {
	Value  T // the zero value unless Reason is Known
	Reason Reason
	Detail string // why it is unknown, for people
}

// Got returns a known fact.
func Got[T any](v T) Fact[T] { return Fact[T]{Value: v, Reason: Known} }

// See returns Got(v) if err is nil. Otherwise the fact is unknown, for the reason given by a *MissingError
// in err, or Failed.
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

// Why says in words why the fact is unknown, "" if it is known.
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

// MissingError is why a value could not be read.
type MissingError struct {
	Reason Reason
	Detail string // for people: lower case, without a full stop
}

func (e *MissingError) Error() string { return e.Detail }

type factJSON[T any] struct {
	Value  *T     `json:"value,omitempty"`
	Reason Reason `json:"reason,omitempty"`
	Error  string `json:"error,omitempty"`
}

// MarshalJSON writes {"value": ...}, {"reason": ..., "error": ...}, or null if the fact was not asked for.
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

// UnmarshalJSON reads what MarshalJSON writes, and the facts without a reason of older snapshots.
func (f *Fact[T]) UnmarshalJSON(data []byte) error {
	var j struct {
		Value  json.RawMessage // null is a value: an empty list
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
			f.Reason = reasonOf(j.Error)
		}
	}
	return nil
}
