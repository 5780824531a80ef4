//go:build linux

package main

import (
	"bufio"
	"os"
	"os/exec"
	"strings"

	"github.com/creack/pty"
	"github.com/hinshun/vt10x"
)

// columns is the terminal width. All vipctl output fits in this width.
const columns = 80

// boldMode is the bit of vt10x.Glyph.Mode for bold text, which vt10x does not export.
const boldMode = 1 << 2

// colorClasses maps the colors that vipctl uses to the classes in terminalHeader. vt10x brightens bold colors.
var colorClasses = map[vt10x.Color]string{
	vt10x.Red: "red", vt10x.LightRed: "red",
	vt10x.Green: "green", vt10x.LightGreen: "green",
	vt10x.Yellow: "yellow", vt10x.LightYellow: "yellow",
	vt10x.DarkGrey: "dim",
}

// cell is a character on the screen.
type cell struct {
	char  rune
	class string // CSS classes, or "" for plain text
}

// terminal is an emulated terminal in which a command runs.
type terminal struct {
	screen vt10x.Terminal
	cmd    *exec.Cmd
	closed chan struct{} // closed when all output is on the screen
}

func startInTerminal(cmd *exec.Cmd, height int) (*terminal, error) {
	cmd.Stderr = nil // pty connects only the unset streams
	cmd.Env = append(os.Environ(), "TERM=xterm-256color", "NO_COLOR=", "CI=")
	device, err := pty.StartWithSize(cmd, &pty.Winsize{Cols: columns, Rows: uint16(height)})
	if err != nil {
		return nil, err
	}
	screen := vt10x.New(vt10x.WithSize(columns, height), vt10x.WithWriter(device))
	t := &terminal{screen: screen, cmd: cmd, closed: make(chan struct{})}
	go func() {
		defer close(t.closed)
		defer device.Close()
		output := bufio.NewReader(device)
		for {
			if err := screen.Parse(output); err != nil {
				return // Linux returns EIO after the command has exited
			}
		}
	}()
	return t, nil
}

// wait waits for the command to exit.
func (t *terminal) wait() error {
	err := t.cmd.Wait()
	<-t.closed
	return err
}

// rows returns the content of the screen, without trailing spaces and trailing empty rows.
func (t *terminal) rows() [][]cell {
	t.screen.Lock()
	defer t.screen.Unlock()
	_, height := t.screen.Size()
	rows := make([][]cell, height)
	usedRows := 0
	for y := range rows {
		usedColumns := 0
		for x := range columns {
			glyph := t.screen.Cell(x, y)
			rows[y] = append(rows[y], cell{char: glyph.Char, class: classOf(glyph)})
			if glyph.Char != ' ' {
				usedColumns, usedRows = x+1, y+1
			}
		}
		rows[y] = rows[y][:usedColumns]
	}
	return rows[:usedRows]
}

func classOf(glyph vt10x.Glyph) string {
	class := colorClasses[glyph.FG]
	if glyph.Mode&boldMode != 0 {
		class += " bold"
	}
	return strings.TrimSpace(class)
}

// plainText returns the characters of the rows, with a newline after each row.
func plainText(rows ...[]cell) string {
	var b strings.Builder
	for _, row := range rows {
		for _, c := range row {
			b.WriteRune(c.char)
		}
		b.WriteByte('\n')
	}
	return b.String()
}
