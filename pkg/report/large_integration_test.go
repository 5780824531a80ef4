//go:build integration || slow

package report

import (
	"io"
	"slices"
	"strings"
	"testing"
)

func TestTableOfManyOrdinaryRowsIsPrinted(t *testing.T) {
	rows := slices.Repeat([][]string{{"a", "b"}}, maxTableSize/(maxRowWidth/2)+1)
	rows[0] = []string{"a", strings.Repeat("x", maxRowWidth/2)}
	if err := (Style{}).WriteGrids(io.Discard, []Grid{{Rows: rows}}); err != nil {
		t.Error(err)
	}
}
