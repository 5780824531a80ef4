package commands

import (
	"regexp"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/docs"
	"github.com/vipctl/vipctl/pkg/checks"
)

// The explanation is plain text. On a terminal, its commands are not wrapped.
func TestExplainIsPlainText(t *testing.T) {
	for _, c := range checks.All() {
		out, _, code := vipctl(t, "doctor explain "+c.ID)
		if code != 0 || len(out) < 50 {
			t.Errorf("vipctl doctor explain %s = %d\n%s\nwant an explanation", c.ID, code, out)
		}
		for _, markup := range []string{"`", "*", noBreak, "](", " | ", "---"} {
			if strings.Contains(out, markup) {
				t.Errorf("vipctl doctor explain %s printed %q; want plain text:\n%s", c.ID, markup, out)
			}
		}
		var narrow strings.Builder
		if err := writeMarkdownAsText(&narrow, 60, docs.CheckSection(c.ID)); err != nil {
			t.Fatal(err)
		}
		for _, code := range markdownCode.FindAllStringSubmatch(strings.ReplaceAll(withoutCodeBlocks(docs.CheckSection(c.ID)), "\n", " "), -1) {
			if command := strings.Join(strings.Fields(code[1]), " "); commandPrefix.MatchString(command) && !strings.Contains(narrow.String(), command) {
				t.Errorf("%s: %s is not on one line:\n%s", c.ID, command, &narrow)
			}
		}
	}
}

// Each step starts on a new line. On a terminal, continuation lines are aligned after the step number.
func TestExplainPrintsEachStepOnItsOwnLine(t *testing.T) {
	const markdown = "In this order:\n\n" +
		"1. Bring back the members that are\n   missing.\n" +
		"2. Save the data: `talosctl cp db .`\n" +
		"10. Rest.\n\nThen go on."
	var wide, narrow strings.Builder
	for width, out := range map[int]*strings.Builder{0: &wide, 40: &narrow} {
		if err := writeMarkdownAsText(out, width, markdown); err != nil {
			t.Fatal(err)
		}
	}
	const wantWide = "In this order:\n\n" +
		"1. Bring back the members that are missing.\n" +
		"2. Save the data: talosctl cp db .\n" +
		"10. Rest.\n\nThen go on.\n"
	if wide.String() != wantWide {
		t.Errorf("got\n%s\nwant\n%s", &wide, wantWide)
	}
	if want := "1. Bring back the members that are\n   missing.\n2. Save"; !strings.Contains(narrow.String(), want) {
		t.Errorf("got\n%s\nwant\n%s", &narrow, want)
	}
}

func TestDocumentationDoesNotReadLikeAResult(t *testing.T) {
	for _, c := range checks.All() {
		want := "The `" + c.ID + "` check verifies that " + c.Title + "."
		if got := checkDocumentation(c.ID); !strings.HasPrefix(got, want) {
			t.Errorf("the documentation starts with %.100q; want %q", got, want)
		}
	}
}

func withoutCodeBlocks(markdown string) string {
	return regexp.MustCompile("(?s)```.*?```").ReplaceAllString(markdown, "")
}

func TestExplainPrintsCommandsThatPaste(t *testing.T) {
	var narrow strings.Builder
	if err := writeMarkdownAsText(&narrow, 60, docs.CheckSection("etcd-members-agree")); err != nil {
		t.Fatal(err)
	}
	if want := " $ talosctl -n NODE -e NODE reset --system-labels-to-wipe EPHEMERAL --reboot --graceful=false\n"; !strings.Contains(narrow.String(), want) {
		t.Errorf("want the line %q in\n%s", want, &narrow)
	}
}

func TestExplainLinksTheGuides(t *testing.T) {
	const guide = "https://github.com/vipctl/vipctl/blob/main/docs/recovery.md#restore-from-a-snapshot"
	if out, _, _ := vipctl(t, "doctor explain etcd-bootstrapped"); !strings.Contains(out, guide) {
		t.Errorf("want a link to %s:\n%s", guide, out)
	}
}
