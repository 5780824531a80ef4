package commands

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
)

// These limits apply to a snapshot file. The size alone does not bound memory, because an
// empty node takes 3 bytes in the file and kilobytes in memory.
const (
	// maxSnapshotSize is in bytes. A snapshot needs about 10 KiB per control plane node, and 300 bytes per
	// worker for each control plane node, and can contain an earlier snapshot. The limit allows for 40 control plane
	// nodes with 5,000 workers, which is the most that Kubernetes supports.
	maxSnapshotSize = 128 << 20
	// maxSnapshotEntries limits the entries of all lists together, unless they average at least minSnapshotEntrySize
	// bytes, as the entries of every real snapshot do.
	maxSnapshotEntries   = 250_000
	minSnapshotEntrySize = 16
	maxSnapshotDepth     = 32
	maxShortList         = 1000
)

// snapshotListLimits limits the length of the lists with these JSON keys.
var snapshotListLimits = map[string]int{
	"nodes":   1000,
	"members": 1000,
	"vips":    256,
	// The checks compare the entries of these lists with each other. A real list has fewer than 100 entries.
	"services":  maxShortList,
	"unmet":     maxShortList,
	"nodeIPs":   maxShortList,
	"peerURLs":  maxShortList,
	"elections": maxShortList,
}

// snapshotLimitError is returned for a snapshot that exceeds a limit. Its message follows the name of the
// input.
type snapshotLimitError struct{ reason string }

func (e *snapshotLimitError) Error() string { return e.reason }

func newSnapshotLimitError(format string, args ...any) error {
	return &snapshotLimitError{reason: fmt.Sprintf(format, args...)}
}

// checkSnapshotLimits returns an error if the JSON in data exceeds a limit. It leaves syntax errors to
// cluster.Parse.
func checkSnapshotLimits(data []byte) error {
	if len(data) > maxSnapshotSize {
		return newSnapshotLimitError("is too large to be a vipctl snapshot (limit %d MiB)", maxSnapshotSize>>20)
	}
	scanner := &snapshotScanner{decoder: json.NewDecoder(bytes.NewReader(data)), maxEntries: max(maxSnapshotEntries, len(data)/minSnapshotEntrySize)}
	scanner.decoder.UseNumber() // a number that overflows a float64 must not end the scan
	if exceeded, ok := errors.AsType[*snapshotLimitError](scanner.scanValue("", 0)); ok {
		return exceeded
	}
	return nil
}

// snapshotScanner measures a JSON document without storing its values.
type snapshotScanner struct {
	decoder             *json.Decoder
	entries, maxEntries int
}

// scanValue reads the next value, which belongs to the given key.
func (s *snapshotScanner) scanValue(key string, depth int) error {
	if depth > maxSnapshotDepth {
		return newSnapshotLimitError("is too deeply nested to be a vipctl snapshot (limit %d levels)", maxSnapshotDepth)
	}
	token, err := s.decoder.Token()
	switch token {
	case json.Delim('{'):
		err = s.scanObject(key, depth)
	case json.Delim('['):
		err = s.scanList(key, depth)
	default:
		return err
	}
	if err != nil {
		return err
	}
	_, err = s.decoder.Token() // the closing delimiter
	return err
}

func (s *snapshotScanner) scanObject(parentKey string, depth int) error {
	for s.decoder.More() {
		token, err := s.decoder.Token()
		if err != nil {
			return err
		}
		key, _ := token.(string)
		if strings.EqualFold(key, "value") { // the value of a cluster.Fact
			key = parentKey
		}
		if err := s.scanValue(key, depth+1); err != nil {
			return err
		}
	}
	return nil
}

func (s *snapshotScanner) scanList(key string, depth int) error {
	limit := s.maxEntries
	for name, length := range snapshotListLimits {
		if strings.EqualFold(name, key) { // as in encoding/json
			limit = length
		}
	}
	for length := 1; s.decoder.More(); length++ {
		s.entries++
		if s.entries > s.maxEntries {
			return newSnapshotLimitError("has too many list entries for a vipctl snapshot (limit %d)", s.maxEntries)
		}
		if length > limit {
			return newSnapshotLimitError("has too many entries in %q for a vipctl snapshot (limit %d)", key, limit)
		}
		if err := s.scanValue("", depth+1); err != nil {
			return err
		}
	}
	return nil
}
