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
	"sync"
	"time"

	"github.com/vipctl/vipctl/pkg/outage"
)

// Sample is a line of samples.ndjson.
type Sample struct {
	Drill       int     `json:"drill"` // the number of the drill, starting at 1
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
	f, err := r.openForAppend(samplesName)
	if err != nil {
		return nil, err
	}
	return &SampleFile{file: f, out: bufio.NewWriter(f)}, nil
}

// Add appends a sample of the named prober. Drills are numbered from 1. Write errors are deferred to Close.
func (f *SampleFile) Add(drill int, probe string, s outage.Sample) {
	line, _ := json.Marshal(Sample{ // strings and finite numbers always marshal
		Drill: drill, Probe: probe, SentSeconds: s.Sent.Seconds(), DoneSeconds: s.Done.Seconds(),
		Result: string(s.Result), By: s.By, Suspect: s.Suspect,
	})
	f.mu.Lock()
	defer f.mu.Unlock()
	_, _ = f.out.Write(append(line, '\n')) // Close returns the error
}

// Close flushes and closes the file. It also returns the first write error, if any.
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

// Samples streams samples.ndjson, because the samples of a long run may not fit in memory. The samples are
// sorted by drill, and nearly sorted by send time within each drill. An error, if any, is yielded last. A
// truncated or damaged line is an error only if it is the last line.
func (r *Run) Samples() iter.Seq2[Sample, error] {
	return func(yield func(Sample, error) bool) {
		n := 0
		var parseErr error // the parse error of the most recent line
		for line, err := range r.lines(samplesName) {
			if err != nil {
				yield(Sample{}, err)
				return
			}
			var s Sample
			parseErr = cmp.Or(line.Damage, json.Unmarshal(line.Text, &s))
			if parseErr != nil {
				continue
			}
			if !yield(s, nil) {
				return
			}
			n++
		}
		if parseErr != nil {
			yield(Sample{}, fmt.Errorf("cannot read %s of run %s after %d samples: %w", samplesName, r.ID, n, parseErr))
		}
	}
}

// Judgeable converts the stored sample to an outage.Sample.
func (s Sample) Judgeable() outage.Sample {
	return outage.Sample{
		Sent:    secondsToDuration(s.SentSeconds),
		Done:    secondsToDuration(s.DoneSeconds),
		Result:  outage.Result(s.Result),
		By:      s.By,
		Suspect: s.Suspect,
	}
}

// secondsToDuration converts seconds to a Duration. The conversion is exact to the nanosecond for runs
// shorter than a month.
func secondsToDuration(seconds float64) time.Duration {
	return time.Duration(math.Round(seconds * 1e9))
}
