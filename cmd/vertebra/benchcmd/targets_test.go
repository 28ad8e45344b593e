package benchcmd

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/bench/outcome"
	"vertebra/cmd/vertebra/cli"
)

func TestCheckTargets(t *testing.T) {
	phase := func(name string, kind outcome.Kind, count int, latency time.Duration) outcome.Phase {
		latencies := outcome.HistogramOf(slices.Repeat([]time.Duration{latency}, count))
		return outcome.Phase{Name: name, Operations: []outcome.Operation{{Kind: kind, Count: int64(count), Latency: latencies}}}
	}
	fast, slow := phase("1/s", outcome.KindRead, 1000, time.Millisecond), phase("2/s", outcome.KindSearch, 2, time.Second)
	for name, c := range map[string]struct {
		settings runSettings
		phases   []outcome.Phase
		fails    bool
		want     string
	}{
		"not checked":   {runSettings{hasTarget: true}, []outcome.Phase{slow}, false, "--check-targets"},
		"a search":      {runSettings{CheckTargets: true, Search: true}, []outcome.Phase{slow}, false, ""},
		"one slow turn": {runSettings{CheckTargets: true}, []outcome.Phase{fast, slow}, false, "the run met"},
		"one slow step": {runSettings{CheckTargets: true, Steps: []string{"1", "2"}}, []outcome.Phase{fast, slow}, true, "2/s missed"},
		"slow writes":   {runSettings{CheckTargets: true}, []outcome.Phase{fast, phase("", outcome.KindWrite, 2, time.Second)}, true, "p99 of writes"},
		"no requests":   {runSettings{CheckTargets: true}, nil, true, "no request"},
	} {
		c.settings.Reads, c.settings.Writes = 10*time.Millisecond, 50*time.Millisecond
		var notes strings.Builder
		err := c.settings.checkTargets(&notes, c.phases)
		status, failed := errors.AsType[*cli.StatusError](err)
		if failed && status.Status != cli.ExitFindings {
			t.Errorf("%s: status %d", name, status.Status)
		}
		if got := fmt.Sprint(&notes, err); failed != c.fails || !strings.Contains(got, c.want) {
			t.Errorf("%s: %s", name, got)
		}
	}
}
