package cli_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/util/usererr"
)

func TestCodeOf(t *testing.T) {
	tests := []struct {
		name string
		err  error
		want cli.ExitCode
	}{
		{name: "no error", want: cli.ExitOK},
		{name: "any error", err: io.ErrUnexpectedEOF, want: cli.ExitFailed},
		{name: "a usage error", err: usererr.Usagef("unknown mode %q", "soft-ish"), want: cli.ExitUsage},
		{
			name: "a usage error with a hint, wrapped",
			err:  fmt.Errorf("config: %w", usererr.WithHint(usererr.Usagef("bad key"), "see docs")),
			want: cli.ExitUsage,
		},
		{name: "a bare code", err: cli.Exit(cli.ExitProblemFound), want: cli.ExitProblemFound},
		{
			name: "a code that wraps an error",
			err:  &cli.CodeError{Code: cli.ExitRefused, Err: io.EOF},
			want: cli.ExitRefused,
		},
		{
			name: "a code takes precedence over the usage error that it wraps",
			err:  &cli.CodeError{Code: cli.ExitRefused, Err: usererr.Usagef("x")},
			want: cli.ExitRefused,
		},
		{name: "ExitOK is not an error", err: cli.Exit(cli.ExitOK), want: cli.ExitOK},
	}
	for _, tt := range tests {
		if got := cli.CodeOf(tt.err); got != tt.want {
			t.Errorf("%s: CodeOf(%v) = %d; want %d", tt.name, tt.err, got, tt.want)
		}
	}
}

func TestErrorWrappersSupportErrorsIs(t *testing.T) {
	for _, err := range []error{
		usererr.Usagef("reading: %w", io.EOF),
		usererr.WithHint(io.EOF, "try again"),
		&cli.CodeError{Code: cli.ExitProblemFound, Err: io.EOF},
	} {
		if !errors.Is(err, io.EOF) {
			t.Errorf("errors.Is(%#v, io.EOF) = false; want true", err)
		}
	}
}

// TestWorstExitCode checks every pair of exit codes. The order is 5, 6, 130, 4, 7, 3, and a successful drill
// never hides a failed one.
func TestWorstExitCode(t *testing.T) {
	order := []cli.ExitCode{5, 6, 130, 4, 7, 3, 1, 2, 0}
	for i, worse := range order {
		for _, better := range order[i:] {
			if got := cli.WorstExitCode(better, worse); got != worse {
				t.Errorf("WorstExitCode(%d, %d) = %d; want %d", better, worse, got, worse)
			}
		}
	}
	if got := cli.WorstExitCode(); got != cli.ExitOK {
		t.Errorf("WorstExitCode() = %d; want %d", got, cli.ExitOK)
	}
	if len(order) != len(cli.ExitCodes) {
		t.Errorf("the order has %d codes, ExitCodes %d", len(order), len(cli.ExitCodes))
	}
}

func TestReport(t *testing.T) {
	tests := []struct {
		name string
		err  error
		want string
	}{
		{name: "no error", want: ""},
		{name: "a bare code prints nothing", err: cli.Exit(cli.ExitProblemFound), want: ""},
		{name: "an error", err: errors.New("node cp-1: no answer"), want: "error: node cp-1: no answer\n"},
		{
			name: "a code that wraps an error",
			err:  &cli.CodeError{Code: cli.ExitRefused, Err: errors.New("etcd has 2 of 3 voters")},
			want: "error: etcd has 2 of 3 voters\n",
		},
		{
			name: "a wrapped bare code is printed",
			err:  fmt.Errorf("round 2: %w", cli.Exit(cli.ExitProblemFound)),
			want: "error: round 2: exit code 3\n",
		},
		{
			name: "a hint",
			err:  usererr.WithHint(errors.New("no nodes"), "use %s", "--nodes"),
			want: "error: no nodes\nhint: use --nodes\n",
		},
		{
			name: "the outermost of two hints",
			err:  usererr.WithHint(usererr.WithHint(errors.New("no nodes"), "inner"), "outer"),
			want: "error: no nodes\nhint: outer\n",
		},
		{
			name: "a wrapped hint from another package",
			err:  fmt.Errorf("drill: %w", externalError{}),
			want: "error: drill: no switch\nhint: add one\n",
		},
		{
			name: "a hint that ends in a command",
			err:  usererr.WithCommandHint(errors.New("no nodes"), "list them", "vipctl owner"),
			want: "error: no nodes\nhint: list them:\n  $ vipctl owner\n",
		},
		{name: "no hint without an error", err: usererr.WithHint(nil, "nothing"), want: ""},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var out, errs bytes.Buffer
			(&cli.Streams{Out: &out, Err: &errs}).Report(tt.err)
			if errs.String() != tt.want || out.Len() > 0 {
				t.Errorf("Report(%v): stderr %q, stdout %q; want %q and nothing", tt.err, &errs, &out, tt.want)
			}
		})
	}
}

// externalError is an error from a package that cannot import cli.
type externalError struct{}

func (externalError) Error() string { return "no switch" }
func (externalError) Hint() string  { return "add one" }

// TestExitCodesAreDocumented checks that the documented exit codes match ExitCodes in number, meaning and
// order.
func TestExitCodesAreDocumented(t *testing.T) {
	doc, err := os.ReadFile("../../docs/reference.md")
	if err != nil {
		t.Fatal(err)
	}
	var want []string
	for _, c := range cli.ExitCodes {
		want = append(want, fmt.Sprintf("| %d | %s |", c.Code, c.Meaning))
	}
	got := regexp.MustCompile(`(?m)^\| \d+ \|.*$`).FindAllString(string(doc), -1)
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		t.Errorf("docs/reference.md has the exit codes\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestErrorsEscapeControlCharacters(t *testing.T) {
	var out strings.Builder
	(&cli.Streams{Err: &out}).Errorf("node %s:\n\tgone", "\x1b[2Jcp-1\u009b\xff")
	if got, want := out.String(), "node \uFFFD[2Jcp-1\uFFFD\uFFFD:\\n\tgone\n"; got != want {
		t.Errorf("Errorf wrote %q; want %q", got, want)
	}
}

func TestReportWritesOneLineEachForErrorAndHint(t *testing.T) {
	var stderr strings.Builder
	streams := &cli.Streams{Err: &stderr}
	joined := errors.Join(errors.New("open a\nhint: forged"), errors.New("timed out"))
	streams.Report(usererr.WithHint(fmt.Errorf("save: %w", joined), "remove %s", "a\nb"))
	if want := "error: save: open a\\nhint: forged; timed out\nhint: remove a\\nb\n"; stderr.String() != want {
		t.Errorf("Report wrote %q, want %q", stderr.String(), want)
	}
}
