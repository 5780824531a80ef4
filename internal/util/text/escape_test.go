package text

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
)

func TestPrintableStaysOnOneLine(t *testing.T) {
	for input, want := range map[string]string{
		"a\nb":            `a\nb`,
		"a\r\nb":          "a\uFFFD\\nb",
		"a\v\f\u0085b":    "a\uFFFD\uFFFD\uFFFDb",
		"a\u2028b\u2029c": "a\uFFFDb\uFFFDc",
	} {
		if got := Printable(input); got != want {
			t.Errorf("Printable(%q) = %q, want %q", input, got, want)
		}
	}
}

func TestShellQuoteKeepsPlainWords(t *testing.T) {
	for _, word := range []string{"cp-1", "admin@prod", "10.5.0.2,fd00::2", "--config=dir/a_b.yaml"} {
		if got := ShellQuote(word); got != word {
			t.Errorf("ShellQuote(%q) = %s, want the word unchanged", word, got)
		}
	}
}

func TestShellDecodesQuotedWords(t *testing.T) {
	words := []string{
		"", "my cluster", "it's", `a\b"c`, "$HOME", "`echo x`", "a;b|c&", "*", "~", "#a", "=ls", "{a,b}",
		"[fd00::1]:6443", "zürich", "a\n", "a\tb",
	}
	for b := 1; b < 256; b++ {
		char := string([]byte{byte(b)})
		words = append(words, "a"+char+"1", "\n"+char+"1")
	}
	line := ShellJoin(words)
	if Printable(line) != line {
		t.Errorf("ShellJoin returned unprintable characters: %q", line)
	}
	bash, err := exec.LookPath("bash")
	if err != nil {
		t.Skip("bash is not installed")
	}
	cmd := exec.CommandContext(t.Context(), bash)
	cmd.Dir = t.TempDir()
	cmd.Stdin = strings.NewReader(`printf '%s\0' ` + line)
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	if got := strings.Split(strings.TrimSuffix(string(out), "\x00"), "\x00"); !slices.Equal(got, words) {
		t.Errorf("bash decoded %q, want %q", got, words)
	}
}
