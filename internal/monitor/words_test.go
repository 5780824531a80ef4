package monitor

import "testing"

func TestSentence(t *testing.T) {
	const vip = "10.5.0.50"
	for want, e := range map[string]Event{
		"watching 10.5.0.50, which is on cp-1":                            {Type: Watching, VIP: vip, NewOwner: "cp-1"},
		"10.5.0.50 does not answer: no node says that it has it":          {Type: Down, VIP: vip, OldOwner: "cp-1", Reason: "no node says that it has it"},
		"nothing is known about 10.5.0.50 for 5.1s: no way":               {Type: Gap, VIP: vip, Seconds: new(5.1), Reason: "no way"},
		"nothing is known for 3 hours: no monitor ran":                    {Type: Gap, Seconds: new(3.2 * 3600), Reason: "no monitor ran"},
		"nothing is known from now on: nobody answers":                    {Type: Gap, Reason: "nobody answers"},
		"10.5.0.50 was gone for 52.4s (52.3 - 52.5): so; cp-2 has it now": {Type: Outage, VIP: vip, Seconds: new(52.4), LowerSeconds: new(52.3), UpperSeconds: new(52.5), OldOwner: "cp-1", NewOwner: "cp-2", Reason: "so"},
		"10.5.0.50 was gone for under 0.11s: so":                          {Type: Outage, VIP: vip, Seconds: new(0.02), LowerSeconds: new(0.0), UpperSeconds: new(0.11), OldOwner: "cp-1", NewOwner: "cp-1", Reason: "so"},
		"16 of 60 connections to 10.5.0.50 were lost: so":                 {Type: Losses, VIP: vip, Seconds: new(60.0), Lost: 16, Connections: 60, Reason: "so"},
		"10.5.0.50 was gone for at least 9s: so":                          {Type: Outage, VIP: vip, Seconds: new(9.0), LowerSeconds: new(9.0), Reason: "so"},
		"10.5.0.50 is gone: no node has it":                               {Type: Outage, VIP: vip, Seconds: new(9.0), LowerSeconds: new(9.0), Cause: Released, Reason: "no node has it"},
		"10.5.0.50 was gone for an unknown time: so; cp-2 has it now":     {Type: Outage, VIP: vip, Seconds: new(0.0), LowerSeconds: new(0.0), OldOwner: "cp-1", NewOwner: "cp-2", Reason: "so"},
		"now known why 10.5.0.50 was gone: cp-1 crashed":                  {Type: Learned, VIP: vip, Seconds: new(9.0), OldOwner: "cp-1", NewOwner: "cp-2", Reason: "cp-1 crashed"},
	} {
		if got := e.Sentence(); got != want {
			t.Errorf("it says %q; want %q", got, want)
		}
	}
	if got := (Event{Type: Down, StartedAt: new(at(50))}).LengthBy(at(60)); got != "600s so far" {
		t.Errorf("an outage that goes on is %q long", got)
	}
}

func TestMessage(t *testing.T) {
	died := Event{Type: Outage, VIP: "10.5.0.50", Seconds: new(0.601), LowerSeconds: new(0.59), UpperSeconds: new(0.61), OldOwner: "cp-1", NewOwner: "cp-2", Cause: Silent, Reason: "cp-1 does not answer"}
	replaced, announced := died, died
	replaced.RevokedAfterSeconds = new(0.5)
	byAgent := died
	byAgent.MovedByAgentAfterSeconds = new(0.357)
	late := replaced
	late.UpperSeconds = nil
	announced.RevokedAfterSeconds, announced.Cause, announced.Reason = new(0.5), Revoked, "cp-1 is back"
	for want, e := range map[string]Event{
		`cp-1 does not answer, but the Kubernetes API works: fast failover moved 10.5.0.50 to cp-2 after 0.601s. Run "vipctl doctor" to see what to do about cp-1.`:         replaced,
		`cp-1 does not answer, but the Kubernetes API works: fast failover moved 10.5.0.50 to cp-2 after at least 0.59s. Run "vipctl doctor" to see what to do about cp-1.`: late,
		"10.5.0.50 was gone for 0.601s (0.59 - 0.61): cp-1 does not answer; cp-2 has it now":                                                                                died,
		"10.5.0.50 was gone for 0.601s (0.59 - 0.61): cp-1 is back; fast failover moved it to cp-2":                                                                         announced,
	} {
		if got := e.Message(); got != want {
			t.Errorf("it says %q; want %q", got, want)
		}
	}
	if got, want := byAgent.Message(), replaced.Message(); got != want {
		t.Errorf("if an agent moved the VIP, it says %q; want %q", got, want)
	}
}
