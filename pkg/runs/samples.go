package runs

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"math"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/vipctl/vipctl/pkg/outage"
)

// Sample is a line of samples.ndjson.
type Sample struct {
	Drill       int     `json:"drill"` // from 1
	Probe       string  `json:"probe"`
	SentSeconds float64 `json:"sentSeconds"` // since the start of the run
	DoneSeconds float64 `json:"doneSeconds"`
	Result      string  `json:"result"`
	By          string  `json:"by,omitempty"`
	Suspect     bool    `json:"suspect,omitempty"`
}

// SampleFile is samples.ndjson, open for writing. It is safe for concurrent use.
type SampleFile struct {
	mu   sync.Mutex // protects the fields below
	file *os.File
	out  *bufio.Writer
}

// KeepSamples opens samples.ndjson for appending.
func (r *Run) KeepSamples() (*SampleFile, error) {
	f, err := r.file(samplesName)
	if err != nil {
		return nil, err
	}
	return &SampleFile{file: f, out: bufio.NewWriter(f)}, nil
}

// Add appends a sample of one prober in a drill, counted from 1. Close returns any error.
func (f *SampleFile) Add(drill int, probe string, s outage.Sample) {
	line, _ := json.Marshal(Sample{ // strings and finite numbers always marshal
		Drill: drill, Probe: probe, SentSeconds: s.Sent.Seconds(), DoneSeconds: s.Done.Seconds(),
		Result: string(s.Result), By: s.By, Suspect: s.Suspect,
	})
	f.mu.Lock()
	defer f.mu.Unlock()
	_, _ = f.out.Write(append(line, '\n')) // Close returns the error
}

// Close returns the first error since the file was opened.
func (f *SampleFile) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return errors.Join(f.out.Flush(), f.file.Close())
}

// ReadSamples reads samples.ndjson.
func (r *Run) ReadSamples() (list []Sample, err error) {
	for s, err := range r.Samples() {
		if err != nil {
			return nil, err
		}
		list = append(list, s)
	}
	return list, nil
}

// Samples reads samples.ndjson one sample at a time, because those of a long run can need more memory than
// the machine has. They are sorted by drill, and in each drill nearly by the time they were sent. An error
// comes last. A line that a crash cut off is an error only if the run did not go on.
func (r *Run) Samples() iter.Seq2[Sample, error] {
	return func(yield func(Sample, error) bool) {
		f, err := os.Open(filepath.Join(r.Path, samplesName))
		if err != nil {
			yield(Sample{}, err)
			return
		}
		defer func() { _ = f.Close() }()
		n := 0
		var unread error // why the last line cannot be read
		lines := bufio.NewScanner(f)
		for lines.Scan() {
			var s Sample
			unread = json.Unmarshal(lines.Bytes(), &s)
			if unread != nil {
				continue
			}
			if !yield(s, nil) {
				return
			}
			n++
		}
		if err := cmp.Or(lines.Err(), unread); err != nil {
			yield(Sample{}, fmt.Errorf("cannot read %s of run %s after %d samples: %w", samplesName, r.ID, n, err))
		}
	}
}

// Judgeable returns the sample as it was measured.
func (s Sample) Judgeable() outage.Sample {
	return outage.Sample{Sent: instant(s.SentSeconds), Done: instant(s.DoneSeconds), Result: outage.Result(s.Result), By: s.By, Suspect: s.Suspect}
}

// instant is exact to the nanosecond, because a run is shorter than a month.
func instant(seconds float64) time.Duration { return time.Duration(math.Round(seconds * 1e9)) }
