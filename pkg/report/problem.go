package report

import (
	"slices"
	"strings"

	"github.com/vipctl/vipctl/pkg/checks"
)

// problemGrids renders a block for each problem.
func problemGrids(list []checks.Problem) (grids []Grid) {
	for _, p := range list {
		grids = append(grids, problemGrid(p))
	}
	return grids
}

// problemGrid renders the summary and check ID of a problem, then its evidence, log lines, impact and fix.
func problemGrid(p checks.Problem) Grid {
	steps := markCommands(p.Do, slices.Concat(p.Commands, p.Alternatives), prompt)
	return Grid{
		Title: problemHeadline(p),
		Footer: slices.Concat(
			renderSection("Evidence", p.Evidence), renderSection("Logs", quoteLogLines(p.LogLines)...),
			renderSection("Impact", p.So), renderSection("Fix", steps...),
		),
	}
}

// markCommands returns the steps, with a prefix before each command.
func markCommands(steps, commands []string, prefix string) (lines []string) {
	for _, step := range steps {
		if slices.Contains(commands, step) {
			step = prefix + step
		}
		lines = append(lines, step)
	}
	return lines
}

// quoteLogLines returns the source of each log line, followed by the indented quotation.
func quoteLogLines(lines []checks.LogLine) (entries []string) {
	for _, l := range lines {
		entries = append(entries, l.Source()+":", "  "+l.Quote())
	}
	return entries
}

func problemHeadline(p checks.Problem) string {
	return strings.ToUpper(p.Severity) + "  " + p.What + "  [" + p.ID + "]"
}

// renderSection renders the non-empty entries one per line, with the label before the first.
func renderSection(label string, entries ...string) (lines []string) {
	for _, entry := range entries {
		if entry == "" {
			continue
		}
		lines = append(lines, "  "+padRight(label, len("Evidence"))+"  "+entry)
		label = ""
	}
	return lines
}

func padRight(cell string, width int) string {
	return cell + strings.Repeat(" ", max(0, width-len(cell)))
}

// upperFirst capitalizes an ASCII word.
func upperFirst(word string) string {
	if word == "" {
		return ""
	}
	return strings.ToUpper(word[:1]) + word[1:]
}
