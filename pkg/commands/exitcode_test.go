package commands

import (
	"testing"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/report"
)

func TestUnlistedVerdictIsInconclusive(t *testing.T) {
	const unlisted = "unlisted"
	assessment := checks.Assess(snap.Healthy(3))
	assessment.VIPs[0].Verdict = unlisted
	for command, code := range map[string]cli.ExitCode{
		"owner": ownerExitCode(assessment),
		"etcd":  etcdExitCode(&report.EtcdReport{EtcdState: &checks.EtcdState{Verdict: unlisted}}),
		"can-i": canIExitCode([]checks.Permission{{Answer: checks.Yes}, {Answer: unlisted}}),
	} {
		if code != cli.ExitInconclusive {
			t.Errorf("%s exits with %d; want %d", command, code, cli.ExitInconclusive)
		}
	}
}
