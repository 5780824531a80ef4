//go:build linux

package e2etest

import (
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/report"
)

// RunDoctor runs doctor and returns its result and report. The warning about earlier exits of etcd becomes a note,
// because it lasts for ten minutes after a test has reverted its fault.
func (l *Lab) RunDoctor() (Result, report.DoctorReport) {
	l.T.Helper()
	r := l.RunVipctl("doctor", "-o", "json", "--timeout", "3s")
	var doc report.DoctorReport
	if err := json.Unmarshal([]byte(r.Stdout), &doc); err != nil {
		l.T.Fatalf("%v\n%s", err, r)
	}
	var current, past []checks.Problem
	for _, p := range doc.Problems {
		if p.ID == "etcd-voters-healthy" && strings.HasSuffix(p.What, "keeps exiting") {
			p.Severity = string(checks.Note)
			past = append(past, p)
		} else {
			current = append(current, p)
		}
	}
	doc.Problems = slices.Concat(current, past)
	return r, doc
}

// IsHealthy reports whether the report contains only notes.
func IsHealthy(doc report.DoctorReport) bool {
	return !slices.ContainsFunc(doc.Problems, func(p checks.Problem) bool { return p.Severity != string(checks.Note) })
}

// WaitForNoProblems waits until doctor finds no problems.
func (l *Lab) WaitForNoProblems() {
	l.T.Helper()
	for end := time.Now().Add(time.Minute); ; time.Sleep(200 * time.Millisecond) {
		r, doc := l.RunDoctor()
		if IsHealthy(doc) {
			return
		}
		if time.Now().After(end) {
			l.T.Fatalf("the lab is not healthy after a minute\n%s", r)
		}
	}
}
