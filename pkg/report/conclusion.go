package report

import (
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/downtime"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/chaos"
)

// conclusion tells the reader whether the result of a run of drills is normal, and what to do.
type conclusion struct {
	// failure completes the headline if the downtime alone does not explain the result.
	failure string
	// answer is for the HTML and Markdown reports, whose readers may never have used vipctl.
	answer string
	// advice omits the fix for a certificate, which applies to any finding.
	advice string
	// briefAnswer is for the terminal. It is empty if a failure message or an explanation already gives the answer.
	briefAnswer string
}

// conclude returns the zero value for a roll, and if no node was disrupted.
func (r *DrillReport) conclude() conclusion {
	if r.Roll != nil {
		return conclusion{}
	}
	renderer := remedy.Renderer{Context: r.Context}
	investigate := "To investigate, run: " + renderer.Command("vipctl doctor --since 1h")
	switch r.finding() {
	case findingNormal:
		return r.concludeNormal()
	case findingNoPrediction:
		const answer = "There is no expected downtime to compare with."
		return conclusion{answer: "Unknown. " + answer, briefAnswer: answer, advice: "Decide whether your clients can tolerate this downtime."}
	case findingImprecise:
		const answer = "The measurement cannot rule out a longer downtime than expected."
		return conclusion{answer: "Unknown. " + answer, briefAnswer: answer, advice: "For a precise result, repeat the test from an idle machine."}
	case findingFurtherOutages:
		const answer = "The Kubernetes API was down more than once in one drill."
		return conclusion{answer: "No. " + answer, briefAnswer: answer, advice: investigate}
	case findingSlow, findingFarTooSlow:
		return conclusion{answer: "No.", advice: investigate}
	case findingIncomplete:
		return conclusion{answer: "Unknown. The test ended early.", advice: "Repeat the test."}
	case findingLimitTooStrict:
		return r.concludeLimitTooStrict()
	case findingInconclusive:
		return conclusion{
			answer: "Unknown. The test could not show whether the failover works as it should.",
			advice: "Do not rely on this result. Repeat the test.",
		}
	case findingFailed:
		return conclusion{answer: "No. The failover did not meet the requirements of the test.", advice: investigate}
	case findingSplitBrain:
		return conclusion{
			failure: "Two nodes owned the VIP at once.", answer: "No. Clients can lose their connections while two nodes use one address.",
			advice: "Check now that only one node owns the VIP: " + renderer.Command("vipctl owner"),
		}
	case findingNotRecovered:
		return conclusion{
			failure: "The cluster did not recover.", answer: "No. The cluster was still degraded when the test ended.",
			advice: "Restore the cluster now, and disrupt no other node until then.",
		}
	default:
		return conclusion{}
	}
}

const (
	agentGuide = repository + "/blob/main/docs/failover.md"
	// agentAdvice must end its line, because punctuation would become part of the link.
	agentAdvice = "The vipctl agent cuts the downtime after a crash to about 1s, but is untested on real machines: " + agentGuide
)

func (r *DrillReport) concludeNormal() conclusion {
	c := conclusion{answer: "Yes. This downtime is normal for Talos.", briefAnswer: "This is normal."}
	if r.certificateAdvice() == "" {
		c.advice = "No fix is needed."
	}
	if slices.ContainsFunc(r.Drills, func(d Drill) bool { return d.downtimeRating() == downtime.WithinMargin }) {
		const reason = " The excess over the expected downtime is within the margin of error."
		c.answer, c.briefAnswer = c.answer+reason, c.briefAnswer+reason
	}
	if slices.ContainsFunc(r.Drills, Drill.wouldBenefitFromAgents) {
		c.advice = paragraph(c.advice, agentAdvice)
	} else if !slices.ContainsFunc(r.Drills, Drill.isCrash) {
		c.advice = paragraph(c.advice, "A crash was not tested, and can cause a longer downtime.")
	}
	return c
}

func (r *DrillReport) concludeLimitTooStrict() conclusion {
	missed := mostSevere(r.Drills)
	c := conclusion{
		failure:     "The limit in " + missed.Mode + " mode was " + formatSeconds(missed.ObjectiveSeconds) + ".",
		answer:      "Yes. This downtime is normal for Talos, and the cluster recovered. But it exceeds the limit that was set for this test.",
		briefAnswer: "This is normal for Talos.",
		advice:      "Raise the limit, because Talos is not expected to meet it reliably.",
	}
	if slices.ContainsFunc(r.Drills, func(d Drill) bool { return d.hasMissedObjective() && d.wouldBenefitFromAgents() }) {
		c.advice = "Raise the limit, or enable fast failover. " + agentAdvice
	} else if r.certificateAdvice() != "" {
		c.advice = "If fixing the certificate is not enough, raise the limit."
	}
	return c
}

// explainPass states what a pass claims. It returns "" if no drill passed.
func (r *DrillReport) explainPass() string {
	var limits []string
	hasPassed := false
	for _, d := range r.Drills {
		if d.Result != chaos.ResultPass || !d.faultInjected() {
			continue
		}
		hasPassed = true
		if d.ObjectiveSeconds > 0 {
			limits = text.AppendUnique(limits, formatSeconds(d.ObjectiveSeconds)+" in "+d.Mode+" mode")
		}
	}
	switch {
	case !hasPassed || r.Roll != nil:
		return ""
	case !slices.ContainsFunc(r.Drills, func(d Drill) bool { return d.ObjectiveSeconds > 0 }):
		return "PASS means that the cluster recovered. No time limit was set."
	case len(limits) == 0: // only the drills that did not pass had a limit
		return "PASS means that the cluster recovered, and that the downtime exceeded no limit."
	default:
		return "PASS means that the cluster recovered, and that the downtime met the limit of " + text.List(limits) + "."
	}
}

// joinSentences returns one line with the sentences that are not empty, or no lines if all are empty.
func joinSentences(sentences ...string) []string { return optionalLine("", paragraph(sentences...)) }

func paragraph(sentences ...string) string {
	return strings.Join(slices.DeleteFunc(sentences, isEmpty), " ")
}
