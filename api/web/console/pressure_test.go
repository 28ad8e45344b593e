package console

import (
	"regexp"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/cluster/placement"
)

func TestPageShowsPressure(t *testing.T) {
	registry := prometheus.NewRegistry()
	for _, m := range []gauge{
		{"vertebra_api_requests_shed_total", map[string]string{"class": "write"}, 412},
		{"vertebra_storage_write_stalls_total", nil, 73},
		{"vertebra_background_backlog_seconds", map[string]string{"kind": "batch_trace"}, 0.25},
	} {
		opts := prometheus.CounterOpts{Name: m.name, ConstLabels: m.labels}
		registry.MustRegister(prometheus.NewCounterFunc(opts, func() float64 { return m.value }))
	}
	status := statusOf(t, 2, 0)
	status.AddBacklogs(placement.Backlog{Kind: "quality", Items: 90_000_000, PerSecond: 5000, SecondsLeft: 18_000})
	status.AddBacklogs(placement.Backlog{Kind: placement.CopyBacklog, Items: 12, Percent: 40, SecondsLeft: 7200})
	status.AddBacklogs(placement.Backlog{Kind: placement.IndexBacklog, Items: 1, Percent: 5})
	c := consoleOf(status)
	c.config.Metrics = registry
	text := regexp.MustCompile(`(<[^>]*>|[\s\pZ])+`).ReplaceAllString(pageOf(t, c, Path), " ")
	for _, want := range []string{
		"Rejected writes 412", "Rejected reads 0", "Write stalls 73", "Batch trace 250 ms", "quality 90,000,000 5,000 5h0m0s",
		"Copies: 12 replicas to copy, 40% done, about 2h0m0s left", "Search indexes: 1 replica to index, 5% done",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("the page lacks %q", want)
		}
	}
}
