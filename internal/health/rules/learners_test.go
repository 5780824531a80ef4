package rules_test

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// learnerFor makes cp-3 a learner that has caught up. Its kube-apiserver is not ready, because a learner rejects requests.
func learnerFor(age time.Duration, changes ...snap.Change) *cluster.Snapshot {
	isLearner := []snap.Change{
		snap.EditAllMemberLists(snap.LastIsLearner),
		snap.EditEtcdStatus(3, func(e *cluster.EtcdStatus) { e.Learner = true }),
		snap.SetNodeResponse(3, snap.APIServerResponse(3, 500)),
		setServiceAge(3, "etcd", age),
	}
	return snap.Healthy(3, append(isLearner, changes...)...)
}

// doctor's output is in testdata/doctor-learners.txt.
func TestLearnerIsOneProblem(t *testing.T) {
	const problem = "fail etcd-learners [cp-3]"
	isIdle := func(i int) snap.Change { return snap.AddSecondEtcdSample(i, snap.AppendEntries(0)) }
	leaderIsAhead := snap.EditEtcdStatus(1, snap.AppendEntries(1e6))
	isPromoted := snap.EditEtcdStatus(3, func(e *cluster.EtcdStatus) { e.Learner = false })
	startIsUnknown := withService(3, cluster.Service{ID: "etcd", State: cluster.ServiceRunning})
	expectProblems(t, "doctor-learners.txt", []doctorCase{
		{name: "Talos is still trying to promote the learner", snapshot: learnerFor(4 * time.Minute), problems: problem},
		{name: "Talos has stopped trying", snapshot: learnerFor(11 * time.Minute), problems: problem},
		{name: "no member has new entries", snapshot: learnerFor(time.Hour, snap.ForEachNode(isIdle)), problems: problem},
		{name: "the learner's start is unknown", snapshot: learnerFor(0, startIsUnknown), problems: problem},
		{name: "the learner is far behind", snapshot: learnerFor(time.Hour, leaderIsAhead), problems: problem},
		{name: "the learner has no leader", snapshot: learnerFor(time.Hour, snap.SetEtcdLeader(3, "")), problems: problem},
		{name: "the learner has just been promoted", snapshot: learnerFor(time.Hour, isPromoted), problems: problem},
		{name: "the learner cannot catch up", snapshot: learnerFor(time.Hour, snap.LearnerStuck(3)), problems: problem},
		{
			name: "a reboot has interrupted the join, and the learner keeps another node out", snapshot: snapshot(t, "../causes/learner-is-never-promoted"),
			problems: "fail etcd-learners [cp-2]; note nodes-up [cp-2]; note endpoint-not-vip []",
		},
	})
}

// doctor's output is in testdata/doctor-learners-retried.txt.
func TestLearnerIsNotWipedIfTalosKeepsTrying(t *testing.T) {
	const problem, promotionError = "fail etcd-learners [cp-3]", "etcdserver: re-configuration failed due to not enough started members"
	runsTalos115 := snap.ForEachNode(func(i int) snap.Change { return snap.SetTalosRelease(i, "v1.15.0") })
	hasError := snap.EditNode(3, func(n *cluster.Node) {
		n.EtcdMembership = cluster.Got(cluster.EtcdMembership{Phase: "learner", MemberID: snap.MemberID(3), Error: promotionError})
	})
	releaseIsUnknown := snap.EditNode(3, func(n *cluster.Node) {
		n.Version, n.EtcdMembership = snap.Missing[cluster.Version](cluster.Silent), snap.Missing[cluster.EtcdMembership](cluster.Silent)
	})
	cases := []doctorCase{
		{name: "the learner is new", snapshot: learnerFor(time.Minute, runsTalos115, hasError), problems: problem},
		{name: "the promotion keeps failing", snapshot: learnerFor(time.Hour, runsTalos115, hasError), problems: problem},
		{name: "the learner cannot catch up", snapshot: learnerFor(time.Hour, snap.LearnerStuck(3), runsTalos115, hasError), problems: problem},
		{name: "the membership is unknown", snapshot: learnerFor(time.Hour, runsTalos115), problems: problem},
		{name: "the release is unknown", snapshot: learnerFor(time.Hour, releaseIsUnknown), problems: problem},
	}
	givesUp := regexp.MustCompile(`will not promote|stopped trying|has rebooted| reset |remove-member`)
	for _, tt := range cases {
		output, _ := doctorOutput(tt.snapshot)
		if givesUp.MatchString(output) || !strings.Contains(output, tt.snapshot.Node("cp-3").EtcdMembership.Value.Error) {
			t.Errorf("%s: want the error of the promotion, and no wipe:\n%s", tt.name, output)
		}
	}
	expectProblems(t, "doctor-learners-retried.txt", cases)
}

func TestLearnerIsNotWipedWithoutQuorum(t *testing.T) {
	output, _ := doctorOutput(learnerFor(time.Hour, snap.PoweredOff(2)))
	if strings.Contains(output, " reset ") || strings.Contains(output, "remove-member") {
		t.Errorf("doctor changes the members without quorum:\n%s", output)
	}
}

// Scripts that select the check rely on its released status.
func TestLearnerOnlyWarns(t *testing.T) {
	for _, age := range []time.Duration{time.Minute, time.Hour} {
		for _, r := range checks.Assess(learnerFor(age)).Run(checks.All()) {
			if r.ID == etcd.LearnersID && r.Status != checks.Warn {
				t.Errorf("after %v: %s = %s; want warn", age, r.ID, r.Status)
			}
		}
	}
}
