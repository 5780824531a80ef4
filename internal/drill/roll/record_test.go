package roll

import (
	"testing"

	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/drill/settings"
	"github.com/vipctl/vipctl/pkg/cluster"
)

const (
	unpatchedDocument = "machine: {token: secret, label: old}\n---\n"
	patchedDocument   = "machine: {token: secret, label: new}\n---\n"
	firewallDocument  = "{kind: NetworkDefaultActionConfig, ingress: block}\n---\n"
)

// interruptedPatch returns a roll that was patching cp-2, which ran the given Talos version and has the configuration in *config.
func (c *simulation) interruptedPatch(version string, config *string) (*Roll, *cluster.Node) {
	r := c.stepAfter(patch, release(version)(2), nil).Roll
	r.Baseline = r.latest.Snapshot
	r.Env.Configs = configReader(func(cluster.Node) ([]byte, error) { return []byte(*config), nil })
	return r, r.latest.Snapshot.Node("cp-2")
}

func examineRecovered(t *testing.T, r *Roll, n *cluster.Node) evidence {
	return (&resumption{Roll: r, isRecovered: true}).examine(t.Context(), n, *r.recordOf(n))
}

func releasedDigests(config string) settings.Digests {
	_, digests := settings.CompareReleased(settings.Change{}, []byte(config), false)
	return digests
}

// Earlier releases recorded only the first document of Talos 1.11 and older.
func TestRecordOfAnEarlierReleaseIsComparedWithTheSameDocuments(t *testing.T) {
	for name, tt := range map[string]struct {
		version, before, after, now string // after is "" if vipctl was killed
		wantEffect, wantUndone      bool
	}{
		"killed before the patch": {version: "v1.11.6", before: unpatchedDocument, now: unpatchedDocument + firewallDocument},
		"killed after the patch":  {version: "v1.11.6", before: unpatchedDocument, now: patchedDocument + firewallDocument, wantEffect: true},
		"undone": {
			version: "v1.11.6", before: unpatchedDocument, after: patchedDocument, now: unpatchedDocument + firewallDocument,
			wantEffect: true, wantUndone: true,
		},
		"the token is in the second document": {version: "v1.8.4", before: firewallDocument, now: firewallDocument + unpatchedDocument},
		"upgraded to a release that sends all documents": {
			version: "v1.11.6", before: unpatchedDocument, after: unpatchedDocument + firewallDocument, now: unpatchedDocument + firewallDocument,
		},
		"a complete record": {version: "v1.12.0", before: unpatchedDocument, now: unpatchedDocument + firewallDocument, wantEffect: true},
	} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			r, n := c.interruptedPatch(tt.version, &tt.now)
			recorded := settings.Change{Before: releasedDigests(tt.before), After: releasedDigests(tt.after)}
			r.Record(n.Name).Change = &runstate.Change{Settings: recorded}
			e := examineRecovered(t, r, n)
			if got := e.isAttemptComplete; got != tt.wantEffect {
				t.Errorf("the action has succeeded = %t; want %t", got, tt.wantEffect)
			}
			if e.isUndone != tt.wantUndone || e.isOverwritten {
				t.Errorf("evidence = %+v; want undone: %t, and nothing overwritten", e, tt.wantUndone)
			}
		})
	}
}

func TestNewRecordHasAllDocuments(t *testing.T) {
	simulate(t, "killed after the patch has added a document", func(t *testing.T, c *simulation) {
		config := unpatchedDocument
		r, n := c.interruptedPatch("v1.11.6", &config)
		r.newStep(n.Name, 1).beginChange(t.Context(), n)
		if config += firewallDocument; !examineRecovered(t, r, n).isAttemptComplete {
			t.Error("the action has not succeeded; want the new document to count as its effect")
		}
	})
}
