//go:build linux && slow

package cli

import (
	"slices"
	"strings"
	"testing"
)

// TestNightlyBackupJob checks that the script in backups.md keeps seven copies, and deletes none after a failure.
func TestNightlyBackupJob(t *testing.T) {
	t.Parallel()
	const page = "docs/backups.md"
	lab, setUp := parseProcedures(page, readRepoFile(t, page))[0].start(t)
	mustRun := func(line string) string {
		t.Helper()
		r := lab.Shell(setUp + line)
		if r.Code != 0 {
			t.Fatal(r)
		}
		return r.Stdout
	}
	listCopies := func() []string { return strings.Fields(mustRun(`cd "my backups" && ls *.snapshot`)) }
	const job = `sh backup-etcd "$TALOSCONFIG" "my backups"`
	expectFailureWithoutLoss := func(when string) {
		t.Helper()
		before := listCopies()
		r := lab.Shell(setUp + job)
		after := listCopies()
		if lost := slices.DeleteFunc(before, func(name string) bool { return slices.Contains(after, name) }); len(lost) > 0 {
			t.Errorf("%s: the job deleted %q", when, lost)
		}
		if r.Code == 0 || r.Stderr == "" {
			t.Errorf("%s: the job reported no failure\n%s", when, r)
		}
	}

	mustRun(`file=$(vipctl etcd backup "my backups" -o name)
		for day in 1 2 3 4 5 6 7 8; do cp "$file" "my backups/nightly-2020010${day}T020000Z.snapshot"; done`)
	if output := mustRun(job + " 2>&1"); output != "" {
		t.Errorf("output = %q; want none, because cron mails it", output)
	}
	if got := listCopies(); len(got) != 8 || !strings.HasPrefix(got[0], "etcd-") || !strings.HasPrefix(got[1], "nightly-20200103") {
		t.Fatalf("copies = %q; want the manual backup and the seven newest", got)
	}

	const damaged = `"my backups/nightly-20200109T020000Z.snapshot"`
	mustRun("echo damaged >" + damaged)
	expectFailureWithoutLoss("with a damaged copy")
	mustRun("rm " + damaged)

	lab.Fault("inject", "power-off", "cp-2")
	lab.Fault("inject", "power-off", "cp-3")
	expectFailureWithoutLoss("without quorum")
	lab.Fault("inject", "power-off", "cp-1")
	expectFailureWithoutLoss("without a node")
}
