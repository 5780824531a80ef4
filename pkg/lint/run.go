package lint

import (
	"fmt"
	"path"
	"slices"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/build"
	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
	"github.com/vipctl/vipctl/pkg/lint/internal/input"
	"github.com/vipctl/vipctl/pkg/lint/internal/model"
	"github.com/vipctl/vipctl/pkg/lint/internal/rules"
	"github.com/vipctl/vipctl/pkg/lint/internal/schema"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
	"github.com/vipctl/vipctl/pkg/lint/internal/validate"
)

// run checks the files in four stages: it reads the input, builds the machines, validates them as Talos would, and
// applies the rules.
func run(talos string, inputs, patches []File, read func(name string) ([]byte, error)) *Result {
	var converted []input.File
	for _, file := range inputs {
		converted = append(converted, input.File(file))
	}
	log := &finding.Log{}
	files := input.Load(log, converted, read)
	b := &build.Builder{Log: log, Files: files, TargetVersion: talos}
	for _, file := range patches {
		b.AddPatch(input.File(file))
	}
	b.ReadAll()
	validate.All(b)
	unused := b.FindUnusedPatches()
	superseded := applyRules(b, unused)
	if talos == "" {
		checkNextRelease(b)
	}

	checked, skipped := files.Summarize()
	findings := finding.Sort(log.Findings, log.Rejections, checked)
	demoteUnusedFiles(findings, unused)
	findings = finding.Sort(findings, nil, checked) // moves the new notes to the end
	result := newResult(findings, superseded)
	result.Judged = checked
	for _, file := range skipped {
		result.Passed, result.Left = append(result.Passed, file.Name), append(result.Left, Left(file))
	}
	for _, m := range b.Inventory.Machines {
		for _, v := range m.VIPs {
			if v.Text != "" && unused[m.At.File] == "" {
				result.VIPs = append(result.VIPs, v.Text)
			}
		}
	}
	result.VIPs = model.Unique(result.VIPs)
	return result
}

// applyRules groups the machines into clusters and evaluates the rules. Each unused patch is evaluated alone, so that
// it can neither cause nor hide a finding in another file.
func applyRules(b *build.Builder, unused map[string]string) (superseded map[finding.Finding][]finding.Finding) {
	used := b.Inventory
	used.Machines = nil
	for _, m := range b.Inventory.Machines {
		if unused[m.At.File] == "" {
			used.Machines = append(used.Machines, m)
			continue
		}
		alone := &model.Inventory{Machines: []*model.Machine{m}}
		alone.GroupIntoClusters(b.Log, nil)
		rules.Evaluate(b.Log, b.Files, alone)
	}
	used.GroupIntoClusters(b.Log, b.Files.ListUnreadableFiles())
	return rules.Evaluate(b.Log, b.Files, &used)
}

// demoteUnusedFiles turns the findings in unused files into notes.
func demoteUnusedFiles(findings []finding.Finding, unused map[string]string) {
	for i, f := range findings {
		if generator := unused[f.File]; generator != "" {
			findings[i].Severity = finding.Note
			findings[i].What += text.Printable(" (" + path.Base(generator) + " does not reference this file)")
		}
	}
}

// checkNextRelease adds a note to each generator file that has keys that the next Talos release rejects, if lint
// has data for that release but does not link it. Users and bots often bump the version in such a file without reviewing the patches.
func checkNextRelease(b *build.Builder) {
	nextRelease := make(map[string]int) // by generator file
	for _, m := range b.Inventory.Machines {
		if schema.LinkedRelease <= m.Release && m.Release < schema.Prerelease && !m.KeepsOriginalLayout {
			nextRelease[m.GeneratorFile] = m.Release + 1
		}
	}
	isReported := make(map[tree.Position]bool)
	for _, f := range slices.Concat(b.Log.Findings, b.Log.Rejections) {
		isReported[f.Position()] = true
	}
	for _, s := range b.Files.Sources {
		release := nextRelease[s.Name]
		if release == 0 {
			continue
		}
		positions := slices.DeleteFunc(findRejectedByRelease(b, s, release), func(at tree.Position) bool { return isReported[at] })
		if len(positions) > 0 {
			at := s.FirstDocument().Get("talosVersion").Or(s.FirstDocument())
			b.Log.Report("release", at, finding.Note, "", "Talos 1.%d will reject %s in this file or its patches (run with --talos v1.%[1]d for details)",
				release, text.Count(len(positions), "key", "keys"))
		}
	}
}

// findRejectedByRelease reads a generator file for a Talos 1.x minor version, and returns the positions of the errors.
func findRejectedByRelease(b *build.Builder, s *input.Source, release int) (positions []tree.Position) {
	log, files := &finding.Log{Reserved: b.Log.Reserved}, *b.Files
	files.Log = log
	next := &build.Builder{Log: log, Files: &files, TargetVersion: fmt.Sprintf("v1.%d.0", release)}
	next.Read(s)
	validate.All(next)
	for _, m := range next.Inventory.Machines {
		rules.CheckTalosVersionSupport(nil, m, func(at *tree.Node, severity finding.Severity, _, _ string, _ ...any) {
			if severity == finding.Error {
				positions = append(positions, at.Position)
			}
		})
	}
	for _, f := range log.Rejections {
		positions = append(positions, f.Position())
	}
	return model.Unique(positions)
}
