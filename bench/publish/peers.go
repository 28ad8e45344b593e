package main

import "vertebra/bench/page"

// peerReport is the part of a report of bench/peers that the tables need. That program is a separate module.
type peerReport struct {
	Results, Shapes []peerResult
	Seconds         float64 // of each turn
}

type peerResult struct {
	System, Shape, Through string
	PerSecond              float64 `json:"ops_per_s"`
	P50                    float64 `json:"p50_us"`
	P99                    float64 `json:"p99_us"`
	CPU                    float64 `json:"server_cpu_us_per_op"`
	Batch                  float64 `json:"ops_per_batch"`
}

func (p peerResult) name() string {
	switch p.System {
	case "vertebra":
		return "Vertebra, tuned"
	case "vertebra-defaults":
		return "Vertebra, defaults"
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

func (r *results) peers() string {
	t := newTable("operation", "system", "batch", "operations/s", "p99 ms", "CPU µs", "throughput relative to etcd")
	var bars []page.Bar
	for _, run := range []struct{ file, title string }{
		{"read", "read, unary"}, {"read-stream", "read, streamed"},
		{"write", "write, unary"}, {"write-stream", "write, streamed"}, {"patch", "FHIR PATCH"},
		{"fhir-read", "FHIR read"},
	} {
		report := decode[peerReport](r, "peers-"+run.file)
		all := report.Results
		for _, p := range all {
			var batch, relative any = "-", "-"
			if p.Batch > 0 {
				batch = p.Batch
			}
			for _, etcd := range all {
				if etcd.System == "etcd" {
					relative = p.PerSecond / etcd.PerSecond
				}
			}
			t.row(run.title, p.name(), batch, p.PerSecond, p99Cell(p.P99/1000, p.PerSecond*report.Seconds), p.CPU, relative)
			bars = append(bars, page.Bar{Group: run.title, Name: p.name(), Value: p.PerSecond})
		}
	}
	r.charts["peers"] = page.BarChart("Operations per second; each group has its own scale", bars)
	return t.String()
}

// searches returns a table that compares Vertebra with SQL queries, and a table of all systems with an HTTP API.
func (r *results) searches() string {
	t := newTable("search", "path", "Vertebra p50, µs", "PostgreSQL p50, µs")
	all := decode[peerReport](r, "peers-trace").Shapes
	for _, ours := range all {
		for _, theirs := range all {
			if ours.System == "vertebra" && theirs.System == "postgres" && ours.Shape == theirs.Shape && ours.Through == theirs.Through {
				t.row(requestName(ours.Shape), ours.Through, ours.P50, theirs.P50)
			}
		}
	}
	overHTTP := newTable("search over HTTP", "system", "p50 µs", "CPU µs")
	for _, p := range all {
		if p.Through == "api" && p.System != "postgres" {
			overHTTP.row(requestName(p.Shape), p.name(), p.P50, p.CPU)
		}
	}
	return t.String() + "\n" + overHTTP.String()
}
