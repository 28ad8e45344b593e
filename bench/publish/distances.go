package main

import (
	"errors"
	"fmt"
	"slices"

	"vertebra/bench/page"
)

// centres names the data centres of every benchmark that has three.
var centres = []string{"dc1", "dc2", "dc3"}

// distanceReport is the part of the report of `bench/peers centres` that the tables need.
type distanceReport struct{ Systems []distantSystem }

type distantSystem struct {
	System, Error, Leaders string
	Offered                float64 `json:"offered_per_s"`
	Latencies              []distantLatency
	Losses                 []loss
}

type distantLatency struct {
	Kind, Centre string
	Requests     int64
	P50          float64 `json:"p50_ms"`
	P99          float64 `json:"p99_ms"`
	Failures     map[string]int64
}

// loss is the effect of a lost data centre on the clients in one of the others.
type loss struct {
	Lost          string
	Reads, Writes pause
}

type pause struct {
	Resumed bool
	Seconds float64
}

// distantSystems returns the systems of the comparison across data centres, all of which must have been measured.
func (r *results) distantSystems() []distantSystem {
	systems := decode[distanceReport](r, "distances").Systems
	for _, s := range systems {
		if s.Error != "" {
			r.err = errors.Join(r.err, fmt.Errorf("%s was not fully measured: %s", s.System, s.Error))
		}
	}
	return systems
}

func systemHeadings(systems []distantSystem, first ...any) []any {
	for _, s := range systems {
		first = append(first, s.System)
	}
	return first
}

// distances returns the p50 and p99 of each kind of request in each data centre, with a column for each system.
func (r *results) distances() string {
	systems := r.distantSystems()
	t := newTable(systemHeadings(systems, "p50 / p99, ms", "client in")...)
	var bars []page.Bar
	for _, kind := range []string{"read", "exact search", "write"} {
		for _, centre := range centres {
			cells := []any{kind, centre}
			for _, s := range systems {
				i := slices.IndexFunc(s.Latencies, func(l distantLatency) bool { return l.Kind == kind && l.Centre == centre })
				if i < 0 {
					cells = append(cells, "not offered")
					continue
				}
				l := s.Latencies[i]
				r.check(fmt.Sprintf("%s, %s in %s", s.System, kind, centre), l.Requests, sum(l.Failures))
				cells = append(cells, percentiles(l.P50, l.P99))
				if kind == "read" {
					bars = append(bars, page.Bar{Group: "Client in " + centre, Name: s.System, Value: l.P99})
				}
			}
			t.row(cells...)
		}
	}
	offered := []any{"requests offered/s", "all"}
	for _, s := range systems {
		offered = append(offered, s.Offered)
	}
	t.row(offered...)
	r.charts["data-centres"] = page.BarChart("The p99 of reads in milliseconds; each group has its own scale", bars)
	return t.String()
}

// pauses returns the longest pause that any client sees after the loss of a data centre.
func (r *results) pauses() string {
	systems := r.distantSystems()
	t := newTable(systemHeadings(systems, "data centre lost", "pause of")...)
	for _, lost := range []struct{ centre, title string }{{"dc3", "dc3, the farthest"}, {"dc1", "dc1, with the leaders"}} {
		reads, writes := []any{lost.title, "reads"}, []any{lost.title, "writes"}
		for _, s := range systems {
			var ofReads, ofWrites []pause
			for _, l := range s.Losses {
				if l.Lost == lost.centre {
					ofReads = append(ofReads, l.Reads)
					ofWrites = append(ofWrites, l.Writes)
				}
			}
			if len(ofReads) == 0 {
				r.err = errors.Join(r.err, fmt.Errorf("%s did not lose %s", s.System, lost.centre))
			}
			reads = append(reads, longestPause(ofReads))
			writes = append(writes, longestPause(ofWrites))
		}
		t.row(reads...)
		t.row(writes...)
	}
	return t.String()
}

func longestPause(pauses []pause) string {
	longest := 0.0
	for _, p := range pauses {
		if !p.Resumed {
			return "did not resume"
		}
		longest = max(longest, p.Seconds)
	}
	return page.Figure(longest) + " s"
}

func sum(counts map[string]int64) (all int64) {
	for _, n := range counts {
		all += n
	}
	return all
}
