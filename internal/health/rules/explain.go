package rules

import (
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
)

// What says in a sentence what a symptom is.
func (d *Diagnosis) What(f *Symptom) string { return f.when() + d.say(f, f.what) }

// Do says what to do about a symptom by itself: commands to paste, and sentences.
func (d *Diagnosis) Do(f *Symptom) (do []string) {
	for _, step := range d.lines(f, slices.Concat(f.do, f.steps, f.next)) {
		do = append(do, step.Text())
	}
	return do
}

// Steps are what to do about a cause, also in case it cannot be fixed.
func (d *Diagnosis) Steps(cause *Symptom) []remedy.Step {
	steps := d.lines(cause, slices.Concat(cause.do, cause.steps, cause.next))
	for _, symptom := range cause.consequences {
		for _, step := range d.lines(symptom, symptom.next) {
			steps = addStep(steps, step)
		}
	}
	return steps
}

// Means says what a cause means, with the effects of what follows from it. usual is what any failure of its check means.
func (d *Diagnosis) Impact(cause *Symptom, usual string) string {
	var effects, warnings []string
	for _, symptom := range append(Symptoms{cause}, cause.consequences...) {
		if effect := d.say(symptom, symptom.effect); symptom != cause && effect != "" {
			effects = text.Add(effects, effect)
		}
		if symptom.blocks.warns != "" && len(symptom.blockedOn()) > 0 {
			warnings = text.Add(warnings, d.say(symptom, symptom.blocks.warns))
		}
	}
	means := d.say(cause, cause.means)
	if means == "" && cause.Grade != Note {
		means = usual
	}
	switch {
	case cause.impactMode == impactOnly, len(effects)+len(warnings) == 0:
		effects = []string{means}
	case cause.impactMode == impactAndEffects:
		effects = append([]string{means}, effects...)
	}
	return strings.Join(append(effects, warnings...), "; ")
}

// Explains are the other checks that fail because of a cause.
func (f *Symptom) Explains() []string {
	others := []string{}
	for _, symptom := range append(Symptoms{f}, f.consequences...) {
		for _, id := range []string{symptom.Check, symptom.alsoFails} {
			if id != "" && id != f.Check {
				others = text.Add(others, id)
			}
		}
	}
	return others
}

// WhyIll says what is wrong with a member of etcd, "" if nothing is known to be.
func (d *Diagnosis) WhyIll(m *analysis.Member) string {
	if f := d.troubleOf(m); f != nil {
		return d.What(f)
	}
	return ""
}

// WhyOutside says why a control-plane node has no member of etcd.
func (d *Diagnosis) WhyOutside(o analysis.Outsider) string {
	return d.What(&Symptom{symptomType: outsiderKinds[o.State], nodes: []string{o.Node.Name}, args: []string{"", o.Detail}})
}
