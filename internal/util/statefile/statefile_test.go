package statefile

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestReadEnforcesTheSizeLimit(t *testing.T) {
	const limit = 1 << 20
	path := filepath.Join(t.TempDir(), "state")
	if err := Write(path, make([]byte, limit), 0o600); err != nil {
		t.Fatal(err)
	}
	if data, err := Read(path, limit); err != nil || len(data) != limit {
		t.Errorf("Read at the limit = %d bytes, %v", len(data), err)
	}
	if err := os.Truncate(path, limit+1); err != nil {
		t.Fatal(err)
	}
	if _, err := Read(path, limit); !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), path) {
		t.Errorf("Read beyond the limit = %v; want ErrDamaged and the path", err)
	}
}

func TestLinesContinuesAfterADamagedLine(t *testing.T) {
	type summary struct {
		Offset, Size            int64
		IsDamaged, IsTerminated bool
	}
	longest := strings.Repeat("x", MaxLineSize-1) + "\n"
	content := longest + "x" + longest + "\npartial"
	var got []summary
	for line, err := range Lines("state", strings.NewReader(content)) {
		if err != nil {
			t.Fatal(err)
		}
		if line.Damage == nil && string(line.Text) != content[line.Offset:line.Offset+line.Size] {
			t.Errorf("the text of the line at offset %d differs from the file", line.Offset)
		}
		got = append(got, summary{Offset: line.Offset, Size: line.Size, IsDamaged: IsRefused(line.Damage), IsTerminated: line.IsTerminated})
	}
	want := []summary{
		{Size: MaxLineSize, IsTerminated: true},
		{Offset: MaxLineSize, Size: MaxLineSize + 1, IsDamaged: true, IsTerminated: true},
		{Offset: 2*MaxLineSize + 1, Size: 1, IsTerminated: true},
		{Offset: 2*MaxLineSize + 2, Size: 7},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("lines (-want +got):\n%s", diff)
	}
}

func TestReadJSONRefusesOnlyDamage(t *testing.T) {
	for _, tt := range []struct {
		name, content string
		want          error
	}{
		{name: "many items", content: "[" + strings.Repeat(`{"name":"cp-1","n":1},`, 500_000) + "{}]"},
		{name: "long string with brackets and quotes", content: `["` + strings.Repeat(`[,\"\\`, maxFiller) + `"]`},
		{name: "short syntax error", content: `]],[1,2`},
		{name: "empty items", content: "[" + strings.Repeat("{},", 100_000) + "{}]", want: ErrDamaged},
		{name: "zeros in a string", content: `{"a` + strings.Repeat("\x00", 2*maxFiller), want: ErrDamaged},
		{name: "text", content: strings.Repeat("x\n", maxFiller), want: ErrDamaged},
	} {
		t.Run(tt.name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "state")
			if err := Write(path, []byte(tt.content), 0o600); err != nil {
				t.Fatal(err)
			}
			data, err := ReadJSON(path)
			if !errors.Is(err, tt.want) {
				t.Fatalf("ReadJSON = %v; want %v", err, tt.want)
			}
			if err == nil && string(data) != tt.content {
				t.Errorf("ReadJSON returned %d bytes; want the %d bytes of the file", len(data), len(tt.content))
			}
		})
	}
}
