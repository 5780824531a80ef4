package commands

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/report"
)

// surfaceFile lists every element of the interface that any release has provided.
const surfaceFile = releases + "surface.txt"

// To record a release, check it out, and put the snapshots that its commands saved in a lab in testdata/releases/v0.1.0/snapshots.
// Then run go test ./pkg/commands -run Promise -record v0.1.0, which extends surfaceFile and saves the output for each snapshot.
var record = flag.String("record", "", "record the CLI surface and JSON output of this version under the given release name")

// compatibilityAdvice explains how to restore an element that a release provides and this version does not.
// The key is the first word of the element's name.
var compatibilityAdvice = map[string]string{
	"command":   "keep it as a hidden alias (Hidden: true)",
	"alias":     "keep it in Aliases",
	"flag":      "keep it as a hidden alias (MarkHidden)",
	"shorthand": "keep it for that flag",
	"value":     "keep accepting or emitting the value alongside the new one",
	"exit":      "never remove or renumber an exit code",
	"field":     "keep populating it alongside the new field",
	"variable":  "keep reading it",
}

// intentionalChanges maps each intentional difference to its reason. Two more appear only on live clusters:
// etcd member IDs keep their leading zeros, and owner exits with 3 if the VIP has an owner but is
// unreachable.
var intentionalChanges = map[string]string{
	"flag --talos-version of vipctl lab run":        "the default tracks Talos releases",
	"flag --talos-version of vipctl lab up":         "the default tracks Talos releases",
	"doubtful":                                      "these members are indispensable if the unreachable member is confirmed to be down",
	"vip-witnesses-agree":                           "apid's certificate contains its node's address, which identifies the responding node",
	"97fb248/output/doctor-one-node-off.owner.json": "apid's certificate identifies the node that has acquired the VIP",
	"sightings":                                     "a node that responds on the VIP may have just acquired it from an unreachable owner, which is not a conflict",
	"dropped internal Raft message":                 "etcd logs this line whenever a peer reboots",
	"logLines of etcd-alarms":                       "the alarm is the cause, so no line is quoted",
	"logLines of kubelet-runs":                      "the quoted line only repeated the service status",
	"apiserver-certificate":                         "the check covers the certificate served on the VIP, not the certificate of a powered-off node",
}

// TestPromise checks that this version provides the interface of every release, so that scripts and unit
// files survive an upgrade. Additions are allowed.
func TestPromise(t *testing.T) {
	if os.Getenv(envSubprocess) != "" {
		readEnvironment(t)
		return
	}
	t.Setenv("VIPCTL_LAB", "") // CI sets it, and it is the default of a flag
	data, err := os.ReadFile(surfaceFile)
	if err != nil {
		t.Fatal(err)
	}
	released, now, reported := cliSurface{}, currentSurface(t, true), []string{}
	for line := range strings.Lines(string(data)) {
		name, was, _ := strings.Cut(strings.TrimSpace(line), " = ")
		released[name] = was
		is, exists := now[name]
		isDescription := strings.HasPrefix(name, "exit code ") // scripts rely on the number, and TestExitCodes covers its meaning
		isCompatible := exists && (isDescription || is == was || strings.HasPrefix(is, was+", "))
		if isCompatible || intentionalChanges[name] != "" {
			continue
		}
		if isPartOf(name, reported) || acceptsValue(t, name) {
			continue
		}
		reported = append(reported, name)
		kind, _, _ := strings.Cut(name, " ")
		change, advice := "was removed", compatibilityAdvice[kind]
		if exists {
			change, advice = fmt.Sprintf("is %q, and was %q", is, was), "restore it, and give the new behavior a new name"
		}
		t.Errorf("%s %s; scripts rely on it: %s", name, change, advice)
	}
	if *record != "" && !t.Failed() { // an incompatible change must not replace what a release provided
		maps.Copy(released, currentSurface(t, false))
		save(t, surfaceFile, released.String())
	}
}

// TestPromiseOfAnswers evaluates the snapshots of each release and compares the results with those of that
// release.
func TestPromiseOfAnswers(t *testing.T) {
	testenv.RaceOnlyNightly(t)
	for _, snapshot := range globReleases(t, "snapshots/*.json") {
		release, name := filepath.Dir(filepath.Dir(snapshot)), strings.TrimSuffix(filepath.Base(snapshot), ".json")
		for _, command := range []string{"owner", "etcd", "doctor"} {
			if !strings.HasPrefix(name, "doctor") && !strings.HasPrefix(name, command) {
				continue // the snapshot lacks the data that the command needs
			}
			output, _, _ := vipctl(t, command+" -o json --from "+snapshot)
			file := release + "/output/" + name + "." + command + ".json"
			if filepath.Base(release) == *record {
				save(t, file, output)
			}
			data, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			var was, is any
			if err := cmp.Or(json.Unmarshal(data, &was), json.Unmarshal([]byte(output), &is)); err != nil {
				t.Fatal(err)
			}
			isIntentional := intentionalChanges[strings.TrimPrefix(file, releases)] != ""
			if regression := findRegression(was, is, "the document"); regression != "" && !isIntentional {
				t.Errorf("vipctl %s -o json --from %s: %s; scripts rely on it: %s", command, snapshot, regression, compatibilityAdvice["field"])
			}
		}
	}
}

// TestPromiseOfStoredFields checks that decoding the files of each release loses no field, even if no output depends on the field.
func TestPromiseOfStoredFields(t *testing.T) {
	testenv.RaceOnlyNightly(t)
	checkRoundTrip[cluster.Snapshot](t, "snapshots/*.json")
	checkRoundTrip[runstate.Progress](t, "roll/*/roll.json")
	checkRoundTrip[report.DrillReport](t, "roll/*/report.json")
	checkRoundTrip[report.DrillReport](t, "runs/*/report.json")
}

func checkRoundTrip[Document any](t *testing.T, pattern string) {
	t.Helper()
	for _, file := range globReleases(t, pattern) {
		var document Document
		var was, is any
		data, err := os.ReadFile(file)
		err = cmp.Or(err, json.Unmarshal(data, &was), json.Unmarshal(data, &document))
		encoded, encodeErr := json.Marshal(document)
		if err := cmp.Or(err, encodeErr, json.Unmarshal(encoded, &is)); err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		if regression := findRegression(was, is, "the document"); regression != "" {
			t.Errorf("%s: after decoding, %s", file, regression)
		}
	}
}

// findRegression describes the first part of was that is missing from is, or returns "". Messages and links
// may change. A list may gain items or change its order.
func findRegression(was, is any, field string) string {
	switch was := was.(type) {
	case map[string]any:
		now, _ := is.(map[string]any)
		for _, key := range slices.Sorted(maps.Keys(was)) {
			if intentionalChanges[fmt.Sprintf("%s of %v", key, was["id"])] != "" {
				continue
			}
			if _, exists := now[key]; !exists {
				return field + " has no " + key
			}
			if regression := findRegression(was[key], now[key], key); regression != "" {
				return regression
			}
		}
	case []any:
		now, _ := is.([]any)
		for _, item := range was {
			fields, _ := item.(map[string]any)
			id, isID := item.(string)
			if !isID {
				id = fmt.Sprint(fields["id"])
			}
			message, _, _ := strings.Cut(fmt.Sprint(fields["line"]), " since ")
			exemption := intentionalChanges[id] + intentionalChanges[field] + intentionalChanges[message]
			if exemption == "" && !slices.ContainsFunc(now, func(other any) bool { return findRegression(item, other, "") == "" }) {
				return fmt.Sprintf("%s has no item like %v", field, item)
			}
		}
	case string:
		if text, _ := is.(string); text != was && !strings.ContainsAny(was, " #") {
			return fmt.Sprintf("%s is %q, and was %q", field, is, was)
		}
	default:
		if is != was {
			return fmt.Sprintf("%s is %v, and was %v", field, is, was)
		}
	}
	return ""
}

func globReleases(t *testing.T, name string) []string {
	t.Helper()
	files, err := filepath.Glob(releases + "*/" + name)
	if err != nil || len(files) == 0 {
		t.Fatalf("%s: %v, %v", name, files, err)
	}
	return files
}

func save(t *testing.T, path, text string) {
	t.Helper()
	if err := cmp.Or(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
		t.Fatal(err)
	}
}

// isPartOf reports whether name is one of the elements or belongs to one, as a flag belongs to its command or
// a field to its parent.
func isPartOf(name string, elements []string) bool {
	return slices.ContainsFunc(elements, func(parent string) bool {
		_, parent, _ = strings.Cut(parent, " ")
		_, after, found := strings.Cut(name+" ", " "+parent)
		return found && strings.ContainsAny(after[:1], " .[")
	})
}
