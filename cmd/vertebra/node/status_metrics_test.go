package node

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/cluster/placement"
)

// scriptedStatus is the status source of the node n1. It takes a given time, and counts its probes.
type scriptedStatus struct {
	mu     sync.Mutex
	leader string
	delay  time.Duration
	risk   placement.Kind
	narrow bool
	probes int
}

func (s *scriptedStatus) set(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

func (s *scriptedStatus) Status(ctx context.Context) (placement.Status, error) {
	status, err := s.StatusWithoutProbes(ctx)
	s.set(func() {
		s.probes++
		if s.narrow {
			status.AddProblems(placement.Problem{Severity: placement.Risk, Kind: placement.KindLinkNarrow})
		}
	})
	return status, err
}

func (s *scriptedStatus) StatusWithoutProbes(ctx context.Context) (placement.Status, error) {
	s.mu.Lock()
	status, delay := placement.Status{From: "n1", Shards: []placement.ShardStatus{{Leader: s.leader}}}, s.delay
	if s.risk != "" {
		status.AddProblems(placement.Problem{Severity: placement.Risk, Kind: s.risk})
	}
	s.mu.Unlock()
	select {
	case <-time.After(delay):
	case <-ctx.Done():
	}
	return status, nil
}

// scrapeAfter waits, and returns the kinds of problem that a collector then exports.
func scrapeAfter(t *testing.T, c *statusCollector, wait time.Duration) string {
	t.Helper()
	<-time.After(wait)
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(c)
	began := time.Now()
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	if took := time.Since(began); took > firstStatusWait {
		t.Errorf("the scrape took %v", took)
	}
	var kinds []string
	for _, family := range families {
		for _, m := range family.GetMetric() {
			if family.GetName() == "vertebra_cluster_problems" && m.GetGauge().GetValue() > 0 {
				kinds = append(kinds, m.GetLabel()[0].GetValue())
			}
		}
	}
	slices.Sort(kinds)
	return strings.Join(kinds, " ")
}

func TestASlowStatusNeitherDelaysAScrapeNorPassesForHealth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := &scriptedStatus{leader: "n2"}
		c := newStatusCollector(source)
		for i, step := range []struct {
			wait, delay time.Duration
			risk        placement.Kind
			want        string
		}{
			{0, 0, "", ""},
			{time.Minute, 0, placement.KindClock, "clock"},
			{time.Minute, 3 * time.Second, placement.KindNodeDown, "clock"},
			{time.Minute, 0, "", ""},
			{time.Minute, 3 * time.Second, placement.KindNodeDown, ""},
			{time.Minute, time.Hour, "", "node_down"},
			{time.Minute, time.Hour, "", "node_down"}, // the status that timed out is discarded
			{statusLife, time.Hour, "", "cluster_unknown"},
		} {
			<-time.After(step.wait)
			source.set(func() { source.delay, source.risk = step.delay, step.risk })
			if got := scrapeAfter(t, c, 0); got != step.want {
				t.Errorf("step %d: got %q, want %q", i, got, step.want)
			}
		}
		began := time.Now()
		c.stop()
		if took := time.Since(began); took > 0 {
			t.Errorf("stopping waited %v for the status", took)
		}
	})
}

func TestOnlyTheLeaderProbesLinksForScrapes(t *testing.T) {
	for _, c := range []struct {
		leader string
		narrow bool
		// want is the number of probes, and of scrapes that report the link, among ten scrapes that are 10 s apart.
		want string
	}{
		{"n2", true, "0 0"},
		{"n1", false, "3 0"},
		{"n1", true, "8 8"},
	} {
		synctest.Test(t, func(t *testing.T) {
			source := &scriptedStatus{leader: c.leader, narrow: c.narrow}
			collector, reports := newStatusCollector(source), 0
			for range 10 {
				if scrapeAfter(t, collector, 10*time.Second) == string(placement.KindLinkNarrow) {
					reports++
				}
			}
			collector.stop()
			if got := fmt.Sprint(source.probes, reports); got != c.want {
				t.Errorf("%+v: got %s", c, got)
			}
		})
	}
}
