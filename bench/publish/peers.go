package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"vertebra/bench/page"
)

// The names that bench/peers gives to Vertebra with the settings of its flags, and with its default settings.
const tuned, defaults = "vertebra", "vertebra-defaults"

// peerReport is the part of a report of bench/peers that the tables need. That program is a separate module.
type peerReport struct {
	Results []peerResult
	Seconds float64 // of each turn
}

type peerResult struct {
	System    string
	PerSecond float64 `json:"ops_per_s"`
	P99       float64 `json:"p99_us"`
	Batch     float64 `json:"ops_per_batch"`
}

func (p peerResult) name() string {
	switch p.System {
	case tuned, defaults:
		return "Vertebra"
	case "postgres":
		return "PostgreSQL"
	case "postgres-http":
		return "PostgreSQL behind HTTP, synced log"
	case "postgres-http-async":
		return "PostgreSQL behind HTTP, async log"
	case "floor":
		return "HTTP floor"
	}
	return p.System
}

// patchNames overrides the names in the comparison of PATCHes, where every system syncs and etcd does less work.
var patchNames = map[string]string{"postgres-http": "PostgreSQL behind HTTP", "etcd": "etcd, opaque bytes"}

// peers compares Vertebra's default settings with each other system.
func (r *results) peers() string {
	t := newTable("operation", "system", "operations/s", "p99 ms", "Vertebra's throughput / this")
	var bars []page.Bar
	for _, run := range []struct{ file, title string }{
		{"fhir-read", "FHIR read"}, {"read", "read"}, {"read-stream", "batched read"},
		{"patch", "FHIR PATCH"},
	} {
		report := decode[peerReport](r, "peers-"+run.file)
		all := slices.DeleteFunc(report.Results, func(p peerResult) bool { return p.System == tuned })
		ours := slices.IndexFunc(all, func(p peerResult) bool { return p.System == defaults })
		if ours < 0 {
			r.err = errors.Join(r.err, fmt.Errorf("peers-%s.json lacks Vertebra's default settings", run.file))
			continue
		}
		for _, p := range all {
			name := p.name()
			if run.file == "patch" {
				name = cmp.Or(patchNames[p.System], name)
			}
			r.check(run.title+" of "+name, int64(p.PerSecond*report.Seconds), 0)
			t.row(run.title, name, p.PerSecond, p.P99/1000, all[ours].PerSecond/p.PerSecond)
			bars = append(bars, page.Bar{Group: run.title, Name: name, Value: p.PerSecond})
		}
	}
	r.charts["peers"] = page.BarChart("Operations per second; each group has its own scale", bars)
	return t.String()
}

// writes compares single and batched writes, with few and with many clients. Vertebra is first in each report.
func (r *results) writes() string {
	t := newTable("writes", "clients", "system", "writes/s", "p99 ms", "mean batch", "Vertebra's throughput / this")
	for _, client := range []struct{ kind, title string }{{"unary", "single"}, {"stream", "batched"}} {
		for _, clients := range []int{64, 512} {
			file := fmt.Sprintf("peers-write-%s-%d", client.kind, clients)
			report := decode[peerReport](r, file)
			for _, p := range report.Results {
				r.check(file+" of "+p.name(), int64(p.PerSecond*report.Seconds), 0)
				ratio := report.Results[0].PerSecond / p.PerSecond
				t.row(client.title, clients, p.name(), p.PerSecond, p.P99/1000, max(p.Batch, 1), ratio)
			}
		}
	}
	return t.String()
}
