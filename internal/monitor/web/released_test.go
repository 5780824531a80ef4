package web

import (
	"flag"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

// Alerts and dashboards depend on the metrics of released versions. At a release, -update adds the new
// metrics.
func TestReleasedMetricsArePreserved(t *testing.T) {
	const file = "testdata/metrics.txt"
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	described := make(chan *prometheus.Desc)
	go func() { defer close(described); newMetrics(nil).Describe(described) }()
	parts, now := regexp.MustCompile(`fqName: "(\w+)".*variableLabels: (\{[^}]*\})`), []string{}
	for d := range described {
		now = append(now, strings.Join(parts.FindStringSubmatch(d.String())[1:], ""))
	}
	released := strings.Fields(string(data))
	if flag.Lookup("update").Value.String() == "true" { // defined by package golden
		released = slices.Compact(slices.Sorted(slices.Values(append(released, now...))))
		if err := os.WriteFile(file, []byte(strings.Join(released, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for _, metric := range released {
		if !slices.Contains(now, metric) {
			t.Errorf("there is no metric %s any more: keep it, and put what is better beside it", metric)
		}
	}
}
