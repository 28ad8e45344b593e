package console

import (
	"context"
	"encoding/json"
	"math"
	"strings"
	"testing"
	"time"
)

// summaryOfReads returns the summary of a node that has served reads for one sample. The slow ones took over 10 ms,
// waited for another data centre and failed.
func summaryOfReads(fast, slow float64) json.RawMessage {
	var c Console
	start, all := time.Unix(1, 0), fast+slow
	c.meter.add(sample{at: start})
	c.meter.add(sample{start.Add(sampleEvery), map[string]tally{
		"people/Read":  {calls: all, failed: slow, within: map[float64]float64{0.01: fast, 0.11: all, math.Inf(1): all}},
		"people/Patch": {calls: 50, within: map[float64]float64{0.01: 0, 0.11: 0, math.Inf(1): 50}},
	}, waits{all, slow}})
	return c.Summary()
}

func TestTrafficIsAddedUpByDataCentre(t *testing.T) {
	s := statusOf(t, 2, 0)
	s.Nodes[1].DataCentre = s.Nodes[0].DataCentre
	c := consoleOf(s)
	c.config.Summaries = func(context.Context) map[string]json.RawMessage {
		return map[string]json.RawMessage{"n1": summaryOfReads(900, 0), "n2": summaryOfReads(80, 20)}
	}
	page := pageOf(t, c, Path)
	for _, want := range []string{
		"20 of 1,100 at the reporting nodes", `"Per second">220<`, `"Read p99">60 ms<`, `"Waited">2.00 %<`,
		`class="read" d="M100.0 0L98.3 100L`, `class="failures" d="M100.0 98L`, "0 of 1 node", "No figures from n3.",
	} {
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %q", want)
		}
	}
}
