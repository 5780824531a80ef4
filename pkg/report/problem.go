package report

import (
	"slices"
	"strings"

	"github.com/vipctl/vipctl/pkg/checks"
)

// standardWidth is the terminal width that the layout is designed for.
const standardWidth = 80

// problems renders a block for each problem, followed by a line for each note.
func problems(list []checks.Problem) []Grid {
	var grids []Grid
	var notes Grid
	for _, p := range list {
		if p.Severity == string(checks.Note) {
			notes.Footer = append(notes.Footer, headline(p, p.What))
			continue
		}
		grids = append(grids, problemGrid(p))
	}
	return append(grids, notes)
}

// problemGrid renders the summary and check ID of a problem, then its evidence, impact and fix.
func problemGrid(p checks.Problem) Grid {
	summary, detail := splitSummary(p)
	var steps []string
	for _, step := range p.Do {
		if slices.Contains(p.Commands, step) {
			step = prompt + step
		}
		steps = append(steps, step)
	}
	return Grid{
		Title:  headline(p, summary),
		Footer: slices.Concat(section("Evidence", detail, p.Log), section("Impact", p.So), section("Fix", steps...)),
	}
}

func headline(p checks.Problem, summary string) string {
	return strings.ToUpper(p.Severity) + "  " + summary + "  [" + p.ID + "]"
}

// splitSummary shortens a headline that does not fit on one line. In "SYMPTOM: DETAIL", the detail becomes evidence,
// unless that would make the problem longer.
func splitSummary(p checks.Problem) (summary, detail string) {
	if len(headline(p, p.What)) <= standardWidth {
		return p.What, ""
	}
	parts := strings.Split(p.What, ": ")
	end := 1
	if !strings.Contains(parts[0], " ") { // a prefix such as the VIP is not a summary
		end = min(2, len(parts))
	}
	summary, detail = strings.Join(parts[:end], ": "), strings.Join(parts[end:], ": ")
	if height(headline(p, summary))+height(section("Evidence", detail)...) > height(headline(p, p.What)) {
		return p.What, ""
	}
	return summary, detail
}

// height returns the number of terminal rows that the lines take at the standard width.
func height(lines ...string) (rows int) {
	for _, line := range lines {
		rows += 1 + strings.Count(wrap(line, standardWidth), "\n")
	}
	return rows
}

// section renders the non-empty entries one per line, with the label before the first.
func section(label string, entries ...string) (lines []string) {
	for _, entry := range entries {
		if entry == "" {
			continue
		}
		lines = append(lines, "  "+pad(label, len("Evidence"))+"  "+entry)
		label = ""
	}
	return lines
}

func pad(cell string, width int) string { return cell + strings.Repeat(" ", max(0, width-len(cell))) }

// upperFirst capitalizes an ASCII word.
func upperFirst(word string) string {
	if word == "" {
		return ""
	}
	return strings.ToUpper(word[:1]) + word[1:]
}
