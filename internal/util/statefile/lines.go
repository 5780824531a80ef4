package statefile

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"iter"
)

// MaxLineSize limits a line of a journal, including its newline. Lines that vipctl writes have a few hundred bytes.
const MaxLineSize = 1 << 20

// CheckLineSize returns an error if a line is too long to be written, because Lines would report the line as damaged.
func CheckLineSize(path string, line []byte) error {
	if len(line) > MaxLineSize {
		return fmt.Errorf("cannot write a line of more than %d MiB to %s", MaxLineSize>>20, path)
	}
	return nil
}

// Line is a line of a file.
type Line struct {
	// Text includes the newline, if any, and is valid until the next line is read. It is nil if Damage is set.
	Text []byte
	// Damage wraps ErrDamaged if the line exceeds MaxLineSize, and is nil otherwise.
	Damage error
	// Offset and Size locate the line in the file, in bytes.
	Offset, Size int64
	// IsTerminated is false for a last line without a newline.
	IsTerminated bool
}

// Lines yields the lines of the file at path, which r reads. A damaged line does not end the sequence. A read error is
// yielded last.
func Lines(path string, r io.Reader) iter.Seq2[Line, error] {
	return func(yield func(Line, error) bool) {
		buffered := bufio.NewReader(r)
		var line Line
		var text []byte
		for {
			part, err := buffered.ReadSlice('\n')
			line.Size += int64(len(part))
			if line.Size <= MaxLineSize {
				text = append(text, part...)
			}
			if errors.Is(err, bufio.ErrBufferFull) {
				continue
			}
			if err != nil && !errors.Is(err, io.EOF) {
				yield(Line{}, err)
				return
			}
			line.Text, line.IsTerminated = text, err == nil
			if line.Size > MaxLineSize {
				line.Text, line.Damage = nil, newDamageError(path, fmt.Sprintf("a line is longer than %d MiB", MaxLineSize>>20))
			}
			if line.Size == 0 || !yield(line, nil) || !line.IsTerminated {
				return
			}
			line, text = Line{Offset: line.Offset + line.Size}, text[:0]
		}
	}
}
