// Package dashboard implements the live terminal dashboard. It renders the state from package watch and
// evaluates nothing itself.
package dashboard

import (
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	tea "charm.land/bubbletea/v2"
	"github.com/charmbracelet/lipgloss"
	"github.com/charmbracelet/x/ansi"
	"github.com/muesli/termenv"
	"golang.org/x/term"

	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/internal/monitor/watch"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Source supplies the dashboard's data. Its functions must be safe for concurrent use.
type Source struct {
	Clusters func() []watch.State
	Events   func() []monitor.Event // in the order in which they were recorded
	// IsLocked reports whether a drill or roll on this host has locked a cluster. A poll notices that only later.
	IsLocked func(*cluster.Snapshot) bool
	// DrillDowntime returns the downtime that a drill or roll on this host measured for the outage of a VIP at the
	// given time, or "".
	DrillDowntime func(vip string, at time.Time) string
}

// refreshInterval is how often the screen is redrawn. Only changed lines are written to the terminal.
const refreshInterval = 250 * time.Millisecond

// Run shows the dashboard until the user quits or ctx is canceled, and then restores the terminal.
func Run(ctx context.Context, source Source, in io.Reader, out io.Writer, color bool) error {
	renderer := lipgloss.NewRenderer(out)
	if !color {
		renderer.SetColorProfile(termenv.Ascii)
	}
	m := &model{Source: source, paint: painter{renderer}, drillDowntimes: map[string]string{}}
	if terminal, ok := out.(*os.File); ok {
		m.isResized = func() bool {
			width, height, err := term.GetSize(int(terminal.Fd()))
			return err == nil && (width != m.width || height != m.height)
		}
	}
	_, err := tea.NewProgram(m, tea.WithContext(ctx), tea.WithInput(in), tea.WithOutput(out), tea.WithoutSignalHandler()).Run()
	if errors.Is(err, tea.ErrProgramKilled) && ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

// model holds the dashboard's UI state.
type model struct {
	Source
	paint         painter
	width, height int
	// isResized reports whether the terminal size has changed. It is needed because SIGWINCH does not reach a
	// process in another session, as in "vipctl lab exec". It is nil if there is no terminal.
	isResized func() bool
	// open is the context shown in the detail view. selected is the context under the cursor in the table,
	// where "" means the first row.
	open, selected string
	showsHelp      bool
	reboots        map[string]*plannedReboots // by context
	// drillDowntimes holds the results of DrillDowntime by event ID, because DrillDowntime covers only the last run.
	drillDowntimes map[string]string
}

type redraw struct{}

func tick() tea.Cmd { return tea.Tick(refreshInterval, func(time.Time) tea.Msg { return redraw{} }) }

// Init implements tea.Model.
func (m *model) Init() tea.Cmd { return tick() }

// Update implements tea.Model.
func (m *model) Update(msg tea.Msg) (tea.Model, tea.Cmd) {
	switch msg := msg.(type) {
	case redraw:
		if m.isResized != nil && m.isResized() {
			return m, tea.Batch(tick(), tea.RequestWindowSize)
		}
		return m, tick()
	case tea.WindowSizeMsg:
		m.width, m.height = msg.Width, msg.Height
	case tea.KeyPressMsg:
		return m, m.handleKey(msg.String())
	}
	return m, nil
}

// help is the screen that the ? key opens.
const help = `Keys

  Up, Down, k, j   Select a cluster
  Home, End, g, G  Select the first or last cluster
  Enter, Right     Open the selected cluster
  Esc, Left        Close this help, or return to the list
  ?                Show or hide this help
  q, Ctrl-C        Quit

Timeline

  █  VIP up    ▄  Some connections failed    ▁  VIP down
  Gaps are periods in which the VIP was not monitored.`

// keyHint follows the clock in the first line of every screen.
const keyHint = "   ? help  q quit"

func (m *model) handleKey(key string) tea.Cmd {
	rows := watch.Overview(m.Clusters()).Names()
	at := max(0, slices.Index(rows, m.selected))
	switch key {
	case "q", "ctrl+c":
		return tea.Quit
	case "?":
		m.showsHelp = !m.showsHelp
	case "esc", "backspace", "left":
		if !m.showsHelp {
			m.open = ""
		}
		m.showsHelp = false
	case "enter", "right":
		m.open = rows[at]
	case "up", "k":
		m.selected = rows[max(0, at-1)]
	case "down", "j":
		m.selected = rows[min(len(rows)-1, at+1)]
	case "home", "g":
		m.selected = rows[0]
	case "end", "G":
		m.selected = rows[len(rows)-1]
	}
	return nil
}

// View implements tea.Model.
func (m *model) View() tea.View {
	view := tea.NewView(m.render(time.Now()))
	view.AltScreen = true
	return view
}

// render returns the screen contents at the given time, truncated to the terminal size.
func (m *model) render(now time.Time) string {
	if m.width == 0 || m.height == 0 { // the size is not known yet
		return ""
	}
	states := m.Clusters()
	var lines []string
	if i := slices.IndexFunc(states, func(s watch.State) bool { return s.Context == m.open }); i >= 0 || len(states) == 1 {
		lines = m.renderCluster(states[max(0, i)], now)
	} else {
		lines = m.renderTable(states, now)
	}
	if m.showsHelp {
		lines = append([]string{lines[0], ""}, strings.Split(help, "\n")...)
	}
	for i := range lines {
		lines[i] = ansi.Truncate(lines[i], m.width, "…")
	}
	return strings.Join(lines[:min(len(lines), m.height)], "\n")
}

// painter colors text. The text must be understandable without color.
type painter struct{ *lipgloss.Renderer }

func (p painter) colorize(color, text string) string {
	return p.NewStyle().Foreground(lipgloss.Color(color)).Render(text)
}
func (p painter) good(text string) string { return p.colorize("2", text) }
func (p painter) warn(text string) string { return p.colorize("3", text) }
func (p painter) bad(text string) string {
	return p.NewStyle().Foreground(lipgloss.Color("1")).Bold(true).Render(text)
}
func (p painter) dim(text string) string  { return p.colorize("8", text) }
func (p painter) bold(text string) string { return p.NewStyle().Bold(true).Render(text) }
