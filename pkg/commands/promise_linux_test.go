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
)

// To record a release, check it out and run go test ./pkg/commands -run Promise -record v0.1.0. The directory
// testdata/releases/v0.1.0/snapshots holds the snapshots that its commands saved in a lab.
var record = flag.String("record", "", "write what this version offers, and answers, as the release of that name")

// compatibilityAdvice explains how to restore an element that a release provides and this version does not.
// The key is the first word of the element's name.
var compatibilityAdvice = map[string]string{
	"command":   "keep it as a hidden alias (Hidden: true)",
	"alias":     "keep it in Aliases",
	"flag":      "keep it as a hidden alias (MarkHidden)",
	"shorthand": "keep it for that flag",
	"value":     "keep the word where it is taken or written, beside what is new",
	"exit":      "a code is never dropped or renumbered",
	"field":     "keep filling it, beside what is new",
	"variable":  "keep reading it",
}

// corrected lists the intentional differences, each with its reason. Two more appear only on live clusters:
// etcd member IDs keep their leading zeros, and owner exits with 3 if the VIP has an owner but is
// unreachable.
var corrected = map[string]string{
	"flag --talos-version of vipctl lab run":      "it follows the releases of Talos",
	"flag --talos-version of vipctl lab up":       "it follows the releases of Talos",
	"field snapshot.nodes[].peers.value[].local":  "always a string, of which the schema was wrong",
	"field snapshot.nodes[].peers.value[].remote": "always a string, of which the schema was wrong",
	"doubtful":            "its members are indispensable where the silent one is seen to be gone",
	"vip-witnesses-agree": "apid's certificate has the address of its node, and so tells which one answers",
	"97fb248/answers/doctor-one-node-off.owner.json": "so it knows which node has taken the VIP over",
	"sightings":             "a node that answers on the VIP may just have taken it over from a silent one, which is no dispute",
	"apiserver-certificate": "it is about the certificate on the VIP, whatever a node that is off has",
}

// TestPromise checks that this version provides the interface of every release, so that scripts and unit
// files survive an upgrade. Additions are allowed.
func TestPromise(t *testing.T) {
	if os.Getenv(reading) != "" {
		readEnvironment(t)
		return
	}
	if *record != "" {
		save(t, releases+*record+"/offers.txt", currentSurface(t, false).String())
	}
	now, told := currentSurface(t, true), []string{}
	for _, file := range released(t, "offers.txt") {
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(data)) {
			name, was, _ := strings.Cut(strings.TrimSpace(line), " = ")
			is, there := now[name]
			isForPeople := strings.HasPrefix(name, "exit code ") // scripts rely on the number, and TestExitCodes covers its meaning
			if (there && (isForPeople || is == was || strings.HasPrefix(is, was+", "))) || corrected[name] != "" || isPartOf(name, told) || acceptsValue(t, name) {
				continue
			}
			told = append(told, name)
			kind, _, _ := strings.Cut(name, " ")
			change, do := "is gone", compatibilityAdvice[kind]
			if there {
				change, do = fmt.Sprintf("is %q, and was %q", is, was), "leave it so, and give what is new a name of its own"
			}
			t.Errorf("%s %s; scripts use it since %s: %s", name, change, strings.Split(file, "/")[2], do)
		}
	}
}

// TestPromiseOfAnswers evaluates the snapshots of each release and compares the results with those of that
// release.
func TestPromiseOfAnswers(t *testing.T) {
	for _, snapshot := range released(t, "snapshots/*.json") {
		release, name := filepath.Dir(filepath.Dir(snapshot)), strings.TrimSuffix(filepath.Base(snapshot), ".json")
		for _, command := range []string{"owner", "etcd", "doctor"} {
			if !strings.HasPrefix(name, "doctor") && !strings.HasPrefix(name, command) {
				continue // the snapshot lacks the data that the command needs
			}
			answer, _, _ := vipctl(t, command+" -o json --from "+snapshot)
			file := release + "/answers/" + name + "." + command + ".json"
			if filepath.Base(release) == *record {
				save(t, file, answer)
			}
			data, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			var was, is any
			if err := cmp.Or(json.Unmarshal(data, &was), json.Unmarshal([]byte(answer), &is)); err != nil {
				t.Fatal(err)
			}
			isCorrected := corrected[strings.TrimPrefix(file, releases)] != ""
			if lack := findRegression(was, is, "the document"); lack != "" && !isCorrected {
				t.Errorf("vipctl %s -o json --from %s: %s; scripts use it: %s", command, snapshot, lack, compatibilityAdvice["field"])
			}
		}
	}
}

// findRegression describes the first part of was that is missing from is, or returns "". Messages and links
// may change. A list may gain items or change its order.
func findRegression(was, is any, what string) string {
	switch was := was.(type) {
	case map[string]any:
		now, _ := is.(map[string]any)
		for _, key := range slices.Sorted(maps.Keys(was)) {
			if _, there := now[key]; !there {
				return what + " has no " + key
			}
			if lack := findRegression(was[key], now[key], key); lack != "" {
				return lack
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
			excused := corrected[id] + corrected[what]
			if excused == "" && !slices.ContainsFunc(now, func(other any) bool { return findRegression(item, other, "") == "" }) {
				return fmt.Sprintf("%s has no item like %v", what, item)
			}
		}
	case string:
		if text, _ := is.(string); text != was && !strings.ContainsAny(was, " #") {
			return fmt.Sprintf("%s is %q, and was %q", what, is, was)
		}
	default:
		if is != was {
			return fmt.Sprintf("%s is %v, and was %v", what, is, was)
		}
	}
	return ""
}

func released(t *testing.T, name string) []string {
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
func isPartOf(name string, those []string) bool {
	return slices.ContainsFunc(those, func(whole string) bool {
		_, whole, _ = strings.Cut(whole, " ")
		_, after, found := strings.Cut(name+" ", " "+whole)
		return found && strings.ContainsAny(after[:1], " .[")
	})
}
