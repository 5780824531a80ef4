package checks

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/health/rules/etcd"
)

func checkIDs(list []Check) []string {
	var ids []string
	for _, c := range list {
		ids = append(ids, c.ID)
	}
	return ids
}

func TestChoose(t *testing.T) {
	for _, tt := range []struct {
		name    string
		choice  Choice
		want    []string
		wantErr string
	}{
		{name: "all checks", choice: Choice{}, want: checkIDs(All())},
		{
			name:   "two checks, in registry order",
			choice: Choice{Only: []string{"etcd-quorum", "vip-answers"}},
			want:   []string{"vip-answers", "etcd-quorum"},
		},
		{
			name:   "a category with one check skipped",
			choice: Choice{Categories: []string{"kubernetes"}, Skip: []string{"apiserver-ready"}},
			want:   []string{"kubelet-runs", "leases-renewed", "apiserver-certificate", "apiserver-certificate-lasts", "node-ip-not-vip"},
		},
		{
			name:   "a deprecated check name",
			choice: Choice{Only: []string{"etcd-no-learner-or-alarm"}},
			want:   []string{"etcd-learners", "etcd-alarms"},
		},
		{
			name:   "a deprecated check name to skip",
			choice: Choice{Only: []string{"etcd-quorum", "etcd-alarms"}, Skip: []string{"etcd-no-learner-or-alarm"}},
			want:   []string{"etcd-quorum"},
		},
		{name: "an unknown check", choice: Choice{Only: []string{"vip-oner"}}, wantErr: `unknown check "vip-oner"`},
		{name: "an unknown check to skip", choice: Choice{Skip: []string{"x"}}, wantErr: `unknown check "x"`},
		{name: "an unknown category", choice: Choice{Categories: []string{"dns"}}, wantErr: `unknown category "dns"`},
		{
			name:    "every selected check is skipped",
			choice:  Choice{Only: []string{"vip-answers"}, Skip: []string{"vip-answers"}},
			wantErr: fmt.Sprintf("the selection excludes all %d checks", len(All())),
		},
	} {
		list, err := Choose(tt.choice)
		assertError(t, tt.name, err, tt.wantErr)
		got := checkIDs(list)
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: checks = %q; want %q", tt.name, got, tt.want)
		}
	}
	_, err := Choose(Choice{Categories: []string{"x"}})
	if unknown, ok := errors.AsType[*UnknownNameError](err); !ok || unknown.Hint() != "expected one of nodes, VIP, Kubernetes, etcd" {
		t.Errorf("Choose(x) = %v; want an error that lists the categories", err)
	}
}

// Each check has a unique ID, a title and an impact.
func TestCheckMetadata(t *testing.T) {
	known := checkIDs(All())
	for i, c := range All() {
		if !regexp.MustCompile(`^[a-z]+(-[a-z]+)+$`).MatchString(c.ID) || slices.Index(known, c.ID) != i {
			t.Errorf("ID %q is not in kebab-case, or is a duplicate", c.ID)
		}
		if c.Title == "" || strings.HasSuffix(c.Title, ".") || !strings.HasSuffix(c.So, ".") {
			t.Errorf("%s: title %q, impact %q; want a title without a period and an impact with one", c.ID, c.Title, c.So)
		}
	}
}

func TestWithRenamed(t *testing.T) {
	for _, tt := range []struct{ learners, alarms, want Status }{
		{learners: Pass, alarms: Pass, want: Pass},
		{learners: Pass, alarms: Fail, want: Fail},
		{learners: Warn, alarms: Unknown, want: Warn},
		{learners: Unknown, alarms: Pass, want: Unknown},
		{learners: Skip, alarms: Skip, want: Skip},
	} {
		got := WithRenamed([]Result{{ID: etcd.LearnersID, Status: tt.learners}, {ID: etcd.AlarmsID, Status: tt.alarms}})
		if len(got) != 3 || got[2].ID != "etcd-no-learner-or-alarm" || got[2].Status != tt.want {
			t.Errorf("%s and %s: %+v; want etcd-no-learner-or-alarm appended with status %s", tt.learners, tt.alarms, got, tt.want)
		}
	}
	if got := WithRenamed([]Result{{ID: etcd.AlarmsID}}); len(got) != 1 {
		t.Errorf("with one of the two renamed checks: %+v; want no added result", got)
	}
}
