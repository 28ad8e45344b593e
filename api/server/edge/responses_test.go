package edge

import (
	"maps"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/api/server/audit"
)

// counts returns the values of a collector's counters, by the values of their labels.
func counts(t *testing.T, c prometheus.Collector) map[string]float64 {
	t.Helper()
	registry := prometheus.NewRegistry()
	registry.MustRegister(c)
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	values := map[string]float64{}
	for _, family := range families {
		for _, m := range family.GetMetric() {
			var labels []string
			for _, label := range m.GetLabel() {
				labels = append(labels, label.GetValue())
			}
			values[strings.Join(labels, " ")] = m.GetCounter().GetValue()
		}
	}
	return values
}

func TestEveryResponseCountsInASeriesThatBeganAtZero(t *testing.T) {
	for _, c := range []struct {
		x      *Exchange
		series string
	}{
		{&Exchange{}, "node 2xx"},
		{&Exchange{status: 304}, "node 3xx"},
		{&Exchange{failed: &Failure{Status: 429}}, "node 429"},
		{&Exchange{failed: &Failure{Status: 412}}, "node 4xx"},
		{&Exchange{failed: &Failure{Status: 503}}, "node 503"},
		{&Exchange{failed: &Failure{Status: 504}}, "node 5xx"},
		{&Exchange{detached: true, status: 200}, "provider 2xx"},
		{&Exchange{detached: true, status: 500}, "provider 5xx"},
		{&Exchange{detached: true, status: 999}, "provider 5xx"},
		{&Exchange{detached: true, failed: &Failure{Status: 502}}, "provider 5xx"},
		{&Exchange{detached: true, failed: &Failure{Status: 500, Fault: true}}, "node 500"},
		{&Exchange{detached: true, failed: &Failure{Status: 503, Cause: audit.ErrUnwritable}}, "node 503"},
	} {
		m := newMetrics()
		want := counts(t, m.responses)
		if _, exists := want[c.series]; !exists {
			t.Errorf("%s does not start at 0", c.series)
		}
		want[c.series] = 1
		m.begin(operation{"retrieval", "ForwardRequest", reads}).end(c.x)
		if got := counts(t, m.responses); !maps.Equal(got, want) {
			t.Errorf("status %d: got %v, want one in %s", c.x.httpStatus(), got, c.series)
		}
	}
	want := map[string]float64{"read": 0, "bounded": 0, "write": 0}
	if got := counts(t, newMetrics().shed); !maps.Equal(got, want) {
		t.Errorf("the shed requests start as %v", got)
	}
}
