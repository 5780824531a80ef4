//go:build linux && (integration || slow)

package main

import (
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

// recordedEvents returns the election events of a lab in which cp-1 rebooted, and then cp-3 lost power.
func recordedEvents(t *testing.T) eventLog {
	t.Helper()
	data, err := os.ReadFile("testdata/events.ndjson")
	if err != nil {
		t.Fatal(err)
	}
	log, err := parseEvents(data)
	if err != nil {
		t.Fatal(err)
	}
	return log
}

func TestFindFailover(t *testing.T) {
	type summary struct {
		oldOwner, newOwner, downtime string
		hasExpired                   bool
		roles                        map[string][]role // those that lasted for a second or longer
	}
	for name, tt := range map[string]struct {
		isFault func(event) bool
		want    summary
	}{
		"graceful": {event.isReboot, summary{
			oldOwner: "cp-1", newOwner: "cp-3", downtime: "0.04s",
			roles: map[string][]role{
				"cp-1": {owner, rebooting, laterInLine},
				"cp-3": {nextInLine, owner},
				"cp-2": {laterInLine, nextInLine},
			},
		}},
		"hard": {event.isPowerCut, summary{
			oldOwner: "cp-3", newOwner: "cp-2", downtime: "55s", hasExpired: true,
			roles: map[string][]role{
				"cp-3": {owner, poweredOff, booting, laterInLine},
				"cp-2": {nextInLine, owner},
				"cp-1": {laterInLine, nextInLine},
			},
		}},
	} {
		f, err := findFailover(recordedEvents(t), tt.isFault)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		got := summary{oldOwner: f.oldOwner, newOwner: f.newOwner, downtime: f.downtime(), hasExpired: f.hasExpired, roles: map[string][]role{}}
		for _, l := range f.lanes {
			for _, s := range l.spans {
				if s.to-s.from >= time.Second {
					got.roles[l.node] = append(got.roles[l.node], s.role)
				}
			}
		}
		if !reflect.DeepEqual(got, tt.want) {
			t.Errorf("%s: got %+v; want %+v", name, got, tt.want)
		}
	}
}

func TestRenderElection(t *testing.T) {
	svg, err := renderElection(recordedEvents(t))
	if err != nil {
		t.Fatal(err)
	}
	checkSVG(t, svg)
	for part, want := range map[string]int{"<title>": 1, "<desc>": 1, "<polygon": 2, "<circle": 4, `<rect class="down"`: 2, `<rect class="owner"`: 4} {
		if got := strings.Count(string(svg), part); got != want {
			t.Errorf("%s occurs %d times; want %d", part, got, want)
		}
	}
}

func TestRenderElectionRejectsAnIncompleteLog(t *testing.T) {
	for _, kind := range []string{"link-cut", "address-added", "lease-revoked", "lease-expired"} {
		log := slices.DeleteFunc(recordedEvents(t), func(e event) bool { return e.Kind == kind })
		if _, err := renderElection(log); err == nil {
			t.Errorf("a log without %s is not an error", kind)
		}
	}
}

// The diagram would show a lease that outlives its TTL.
func TestRenderElectionRejectsALeaderChange(t *testing.T) {
	log := recordedEvents(t)
	i := slices.IndexFunc(log, event.isPowerCut)
	log = slices.Insert(log, i+1, event{At: log[i].At, Node: "cp-1", Kind: "leader-elected"})
	if _, err := renderElection(log); err == nil {
		t.Error("a leader change is not an error")
	}
}
