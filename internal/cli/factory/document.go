package factory

import (
	"io"
	"sync/atomic"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/report"
)

// documentState tracks the JSON or YAML documents that a command has written to stdout. An interrupted command can still
// be running while its error is printed, so the fields are atomic.
type documentState struct {
	hasDocument atomic.Bool // stdout has its only document
	isStream    atomic.Bool // stdout is a stream of documents
}

// singleDocumentWriter writes the first document and discards later documents. Each Write must be a whole document.
type singleDocumentWriter struct {
	out   io.Writer
	state *documentState
}

func (w singleDocumentWriter) Write(document []byte) (int, error) {
	if w.state.hasDocument.Swap(true) {
		return len(document), nil
	}
	return w.out.Write(document)
}

func isJSONOrYAML(format string) bool { return format == report.JSON || format == report.YAML }

// WriteDocument prints the result of a command to stdout. If the command then fails, its error goes only to stderr.
func (f *Factory) WriteDocument(doc any) error {
	out := f.Streams.Out
	if isJSONOrYAML(f.Flags.Output) {
		out = singleDocumentWriter{out: out, state: f.stdout}
	}
	return f.Style().Write(out, f.Flags.Output, doc)
}

// WriteStreamDocument prints one document of a stream to stdout. If the command then fails, its error is the last document
// of the stream.
func (f *Factory) WriteStreamDocument(format string, doc any) error {
	f.stdout.isStream.Store(true)
	return f.Style().WriteLine(f.Streams.Out, format, doc)
}

// writeErrorDocument prints an error to stdout as JSON or YAML, unless stdout already has the result.
func (f *Factory) writeErrorDocument(format string, err error) {
	if !isJSONOrYAML(format) {
		return
	}
	doc := report.NewError(err.Error(), usererr.HintOf(err), int(cli.CodeOf(err)))
	if f.stdout.isStream.Load() {
		_ = f.WriteStreamDocument(format, doc)
		return
	}
	_ = report.Write(singleDocumentWriter{out: f.Streams.Out, state: f.stdout}, format, doc)
}
