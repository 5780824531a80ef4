package factory

import (
	"errors"
	"io"
	"math"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/pkg/report"
)

func TestOutputOfAFailedCommand(t *testing.T) {
	failure := errors.New("failed")
	render := func(write func(io.Writer, string, any) error, format string) string {
		var out strings.Builder
		if err := write(&out, format, report.NewError(failure.Error(), "", int(cli.ExitFailed))); err != nil {
			t.Fatal(err)
		}
		return out.String()
	}
	for _, tt := range []struct {
		name, format string
		print        func(*Factory)
		want         string
	}{
		{name: "no result", format: report.JSON, print: func(*Factory) {}, want: render(report.Write, report.JSON)},
		{name: "JSON result", format: report.JSON, print: func(f *Factory) { _ = f.WriteDocument(1) }, want: "1\n"},
		{name: "YAML result", format: report.YAML, print: func(f *Factory) { _ = f.WriteDocument(1) }, want: "1\n"},
		{
			name: "result that cannot be encoded", format: report.JSON,
			print: func(f *Factory) { _ = f.WriteDocument(math.NaN()) },
			want:  render(report.Write, report.JSON),
		},
		{
			name: "JSON stream", format: report.JSON,
			print: func(f *Factory) { _ = f.WriteStreamDocument(report.JSON, 1) },
			want:  "1\n" + render(report.Style{}.WriteLine, report.JSON),
		},
		{
			name: "YAML stream", format: report.YAML,
			print: func(f *Factory) { _ = f.WriteStreamDocument(report.YAML, 1) },
			want:  "---\n1\n" + render(report.Style{}.WriteLine, report.YAML),
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var stdout, stderr strings.Builder
			f := New(&cli.Streams{Out: &stdout, Err: &stderr}, &Interrupts{})
			root := f.ConfigureRoot(&cobra.Command{Use: "vipctl", RunE: func(*cobra.Command, []string) error {
				tt.print(f)
				return failure
			}})
			code := f.Execute(t.Context(), root, []string{"-o", tt.format})
			if code != cli.ExitFailed || !strings.Contains(stderr.String(), failure.Error()) {
				t.Errorf("exit code %d and stderr %q; want 1 and the error", code, &stderr)
			}
			if diff := cmp.Diff(tt.want, stdout.String()); diff != "" {
				t.Errorf("stdout (-want +got):\n%s", diff)
			}
		})
	}
}
