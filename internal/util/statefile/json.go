package statefile

import (
	"fmt"
	"io"
	"math"
)

const (
	// minItemSize is the lowest plausible average size of an array item, in bytes. The files that vipctl writes average
	// over 50 bytes. An empty item takes 3 bytes, and can decode to a struct of several kilobytes.
	minItemSize = 16
	// uncheckedItems is the number of array items that a file may have regardless of their size.
	uncheckedItems = 50_000
	// maxFiller limits consecutive bytes that are not JSON content, such as the zeros in a sparse file.
	maxFiller = 1 << 20
)

// ReadJSON returns the content of a JSON file of any size. It first scans the file in constant memory, and refuses a
// damaged file without loading it. Other syntax errors are left to the decoder.
func ReadJSON(path string) ([]byte, error) {
	file, err := Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	if _, err := io.Copy(&jsonScanner{path: path}, file); err != nil {
		return nil, err
	}
	return Read(path, math.MaxInt64)
}

// jsonScanner is a writer that fails as soon as the document that it receives is damaged.
type jsonScanner struct {
	path                string
	size                int64
	items               int64  // in all arrays; an empty array counts as one item
	filler              int    // the bytes since the last JSON content
	open                []byte // the opening brackets of the enclosing arrays and objects
	inString, isEscaped bool
}

func (s *jsonScanner) Write(data []byte) (int, error) {
	for _, c := range data {
		if s.inString {
			s.scanStringByte(c)
		} else {
			s.scanSyntaxByte(c)
		}
	}
	s.size += int64(len(data))
	if s.filler > maxFiller {
		return 0, newDamageError(s.path, fmt.Sprintf("more than %d MiB is not JSON", maxFiller>>20))
	}
	if s.items > uncheckedItems+s.size/minItemSize {
		return 0, newDamageError(s.path, "the list items are nearly empty")
	}
	return len(data), nil
}

func (s *jsonScanner) scanStringByte(c byte) {
	switch {
	case s.isEscaped:
		s.isEscaped = false
	case c == '\\':
		s.isEscaped = true
	case c == '"':
		s.inString, s.filler = false, 0
	case c < ' ': // JSON escapes control characters
		s.filler++
	}
}

func (s *jsonScanner) scanSyntaxByte(c byte) {
	s.filler++
	switch {
	case c == '"':
		s.inString = true
	case c == '[':
		s.open = append(s.open, c)
		s.items++
	case c == '{':
		s.open = append(s.open, c)
	case len(s.open) == 0:
	case c == ']', c == '}':
		s.open = s.open[:len(s.open)-1]
	case c == ',' && s.open[len(s.open)-1] == '[':
		s.items++
		s.filler = 0
	}
}
