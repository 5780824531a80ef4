//go:build linux

package main

import (
	"fmt"
	"regexp"
	"strings"
)

// cell is a character on the screen with its color.
type cell struct {
	char  rune
	color string // SGR code, such as "32"; "" is the default color
}

// tokenPattern matches one control sequence or one character of terminal output.
var tokenPattern = regexp.MustCompile(`(?s)\x1b\[([0-9;]*)([A-Za-z])|.`)

// emulateTerminal returns the rows that a terminal would show for the text. It supports only the control
// sequences that vipctl uses and returns an error for any other sequence.
func emulateTerminal(text string) (rows [][]cell, err error) {
	row, column, color := []cell(nil), 0, ""
	for _, m := range tokenPattern.FindAllStringSubmatch(text, -1) {
		switch whole, number, letter := m[0], m[1], m[2]; {
		case whole == "\n":
			rows = append(rows, row)
			row, column = nil, 0
		case whole == "\r":
			column = 0
		case letter == "K" && number == "":
			row = row[:column]
		case letter == "m":
			color = strings.TrimPrefix(number, "0")
		case whole < " ":
			return nil, fmt.Errorf("unsupported control character or sequence %q", whole)
		default:
			row = append(row[:column], append([]cell{{[]rune(whole)[0], color}}, row[min(column+1, len(row)):]...)...)
			column++
		}
	}
	if len(row) > 0 {
		rows = append(rows, row)
	}
	return rows, nil
}
