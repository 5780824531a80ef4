//go:build linux

package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"
)

// event is a line of "vipctl lab events -o json". Package pkg/lab/truth documents the kinds.
type event struct {
	At     time.Duration `json:"atNanoseconds"`
	Node   string        `json:"node"`
	Kind   string        `json:"kind"`
	Detail string        `json:"detail"`
}

// eventLog is sorted by time.
type eventLog []event

func parseEvents(data []byte) (eventLog, error) {
	var log eventLog
	for line := range bytes.Lines(data) {
		var e event
		if err := json.Unmarshal(line, &e); err != nil {
			return nil, fmt.Errorf("invalid event %q: %w", line, err)
		}
		log = append(log, e)
	}
	slices.SortStableFunc(log, func(a, b event) int { return cmp.Compare(a.At, b.At) })
	return log, nil
}

// first returns the first matching event at or after the time.
func (l eventLog) first(from time.Duration, matches func(event) bool) (event, bool) {
	for _, e := range l {
		if e.At >= from && matches(e) {
			return e, true
		}
	}
	return event{}, false
}

func (e event) isReboot() bool   { return e.Kind == "sequence-started" && e.Detail == "reboot" }
func (e event) isPowerCut() bool { return e.Kind == "link-cut" && e.Detail == "power cut" }

// candidate returns the node that an election key belongs to. The event's Node is only the etcd member that applied the change.
func (e event) candidate() string {
	_, name, _ := strings.Cut(e.Detail, " (")
	return strings.TrimSuffix(name, ")")
}
