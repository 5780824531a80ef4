package lint

import "testing"

func TestUnknownEtcdFlags(t *testing.T) {
	for _, tt := range []struct{ talos, args, want, wantFix string }{
		{args: "election-timout: '1000'", want: "error: etcd-flags", wantFix: "election-timeout"},
		{talos: "v1.13.0", args: "log_level: [debug]", want: "error: etcd-flags", wantFix: "log-level"},
		{talos: "v1.15.0", args: "election-timout: '1000'", want: "warning: etcd-flags", wantFix: "election-timeout"},
		{args: "flag-of-the-future: 'true'", want: "warning: etcd-flags"},
		{args: "log-level: debug, v2-deprecation: write-only, listen-metrics-urls: 'http://0.0.0.0:2381'"},
		{args: "election-timout: ''"},
		{args: "'${FLAG}': '1'"},
	} {
		config := controlPlane("cp-1", 2) + "  etcd: {extraArgs: {" + tt.args + "}}\n"
		var got, fix string
		for _, f := range LintFor(tt.talos, []File{{Name: "cp.yaml", Data: []byte(config)}}, nil, nil).Findings {
			if f.ID == "etcd-flags" {
				got, fix = got+string(f.Severity)+": "+f.ID, f.Instead
			}
		}
		if got != tt.want || fix != tt.wantFix {
			t.Errorf("%s on Talos %q: got %q with the fix %q; want %q with %q", tt.args, tt.talos, got, fix, tt.want, tt.wantFix)
		}
	}
}

func TestNDISCNotifyValue(t *testing.T) {
	const note = "note: ipv6-notice"
	for value, want := range map[string]string{"1": "", "${NOTIFY}": "", "0": note, "true": note, "": note} {
		config := "machine: {type: controlplane, ca: {crt: ''}, features: {kubePrism: {enabled: true}}, " +
			"sysctls: {net.ipv6.conf.all.ndisc_notify: '" + value + "'}}\n" +
			"cluster: {controlPlane: {endpoint: 'https://lab:6443'}}\n" +
			documentHeader + "Layer2VIPConfig\nname: fd00::50\nlink: eth0\n"
		if got := summarizeFindings(Lint([]File{{Name: "cp.yaml", Data: []byte(config)}}, nil, nil)); got != want {
			t.Errorf("ndisc_notify = %q: got %q; want %q", value, got, want)
		}
	}
}
