package cluster

import (
	"cmp"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// VersionError reports a snapshot with an unsupported API version.
type VersionError struct{ Version string }

func (e *VersionError) Error() string {
	return fmt.Sprintf("unsupported vipctl snapshot version %q (expected %s)", e.Version, APIVersion)
}

// Hint suggests how to read the snapshot.
func (e *VersionError) Hint() string {
	return "use the vipctl release that saved the snapshot, or a newer release"
}

// Parse decodes a saved snapshot. It returns an error for a different kind or version, and for duplicate node
// names. Missing facts count as not collected.
func Parse(data []byte) (*Snapshot, error) {
	var head struct {
		APIVersion string `json:"apiVersion"` // the tag gives errors the same field name in every Go version
		Kind       string `json:"kind"`
	}
	if err := json.Unmarshal(data, &head); err != nil {
		if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok && wrong.Field == "" {
			err = fmt.Errorf("expected a JSON object, got %s", wrong.Value)
		}
		return nil, fmt.Errorf("not a vipctl snapshot: %w", simplifyJSONError(err))
	}
	if head.Kind != Kind {
		return nil, fmt.Errorf("not a vipctl snapshot: expected kind %q, got %q", Kind, head.Kind)
	}
	if head.APIVersion != APIVersion { // another version may have another layout
		return nil, &VersionError{Version: head.APIVersion}
	}
	snap := &Snapshot{}
	if err := json.Unmarshal(data, snap); err != nil {
		if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
			wrong.Field = findInvalidField(data)
		}
		return nil, fmt.Errorf("not a vipctl snapshot: %w", simplifyJSONError(err))
	}
	if snap.Earlier != nil && snap.Earlier.Earlier != nil {
		return nil, errors.New("invalid vipctl snapshot: earlier snapshots are nested more than one level deep")
	}
	for s := snap; s != nil; s = s.Earlier {
		if err := s.validateNodeNames(); err != nil {
			return nil, err
		}
		s.dropEndpointOnlyNodes()
		for i := range s.VIPs {
			s.VIPs[i].APIServer.Value.deriveReasonFromError()
		}
		for i := range s.Nodes {
			s.Nodes[i].APIServer.Value.deriveReasonFromError()
		}
	}
	return snap, nil
}

// findInvalidField returns the path of the first field of a snapshot that cannot be decoded, or "". The errors of
// encoding/json omit the path to a Fact.
func findInvalidField(data []byte) string {
	err := jsonv2.Unmarshal(data, &Snapshot{}, json.DefaultOptionsV1(), json.ReportErrorsWithLegacySemantics(false))
	invalid, ok := errors.AsType[*jsonv2.SemanticError](err)
	if !ok {
		return ""
	}
	return strings.Join(slices.Collect(invalid.JSONPointer.Tokens()), ".")
}

// simplifyJSONError rewrites a decoding error so that it names no Go types.
func simplifyJSONError(err error) error {
	_, isSyntaxError := errors.AsType[*json.SyntaxError](err)
	if isSyntaxError && !strings.HasPrefix(err.Error(), "unexpected end") { // the error quotes text, which may be part of a password
		return errors.New("invalid JSON")
	}
	wrong, ok := errors.AsType[*json.UnmarshalTypeError](err)
	if !ok {
		return err
	}
	return fmt.Errorf("unexpected JSON %[2]s in %[1]s", cmp.Or(wrong.Field, "a field"), wrong.Value)
}

func (s *Snapshot) validateNodeNames() error {
	names := make(map[string]bool, len(s.Nodes))
	for _, n := range s.Nodes {
		if n.Name == "" {
			return errors.New("invalid vipctl snapshot: a node has no name")
		}
		if names[n.Name] {
			return fmt.Errorf("invalid vipctl snapshot: duplicate node %s", n.Name)
		}
		names[n.Name] = true
	}
	return nil
}
