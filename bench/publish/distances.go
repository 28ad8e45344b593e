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
	System, Error string
	Linearizable  bool
	Offered       float64 `json:"offered_per_s"`
	Latencies     []distantLatency
	Losses        []loss
}

type distantLatency struct {
	Kind, Centre string
	Requests     int64
	P50          float64 `json:"p50_ms"`
	P99          float64 `json:"p99_ms"`
	Failures     map[string]int64
}

// loss is the effect of a lost data centre or link on the clients in one data centre.
type loss struct {
	Lost, Centre  string
	Reads, Writes pause
	// The reads of the patients who were not written around the loss, and of those who were.
	UnchangedReads pause `json:"unchanged_reads"`
	ChangedReads   pause `json:"changed_reads"`
}

type pause struct {
	Resumed  bool
	Seconds  float64
	Failures map[string]int64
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

// systemCells returns a row with the given titles, and then a cell for each system.
func systemCells(systems []distantSystem, cell func(distantSystem) string, titles ...any) []any {
	for _, s := range systems {
		titles = append(titles, cell(s))
	}
	return titles
}

func (s distantSystem) name() string { return s.System }

func (s distantSystem) linearizable() string {
	if s.Linearizable {
		return "yes"
	}
	return "no"
}

// isBare reports whether a system is the standbys without a handler, whose reads do less work than the others'.
func (s distantSystem) isBare() bool { return s.System == "PostgreSQL, standbys" }

// headline returns the table that the README shares with the page. The tables distances and pauses omit its figures.
func (r *results) headline() string {
	return r.mainFigures(slices.DeleteFunc(r.distantSystems(), distantSystem.isBare))
}

// bare returns the same figures for the system that the headline omits.
func (r *results) bare() string {
	return r.mainFigures(slices.DeleteFunc(r.distantSystems(), func(s distantSystem) bool { return !s.isBare() }))
}

func (r *results) mainFigures(systems []distantSystem) string {
	t := newTable(systemCells(systems, distantSystem.name, "times in ms")...)
	t.row(systemCells(systems, r.latencyCell("read", "dc3"), "read in the farthest data centre, p50 / p99")...)
	longestReads := func(title, lost string, clients ...string) {
		t.row(systemCells(systems, r.pauseCell("unchanged read", lost, clients...), title)...)
		t.row(systemCells(systems, r.pauseCell("changed read", lost, clients...), "the same, if the read may meet a write")...)
	}
	longestReads("longest read of an unchanged patient there when its link to the leaders is cut", "dc1-dc3", "dc3")
	longestReads("longest read of an unchanged patient when the leaders' data centre is lost", "dc1", "dc2", "dc3")
	t.row(systemCells(systems, r.latencyCell("write", "dc3"), "write in the farthest data centre, p50")...)
	t.row(systemCells(systems, r.pauseCell("write", "dc1", "dc2", "dc3"),
		"longest write when the leaders' data centre is lost")...)
	t.row(systemCells(systems, distantSystem.linearizable, "reads are linearizable")...)
	return t.String()
}

// distances returns the other latencies of each kind of request in each data centre.
func (r *results) distances() string {
	systems := r.distantSystems()
	t := newTable(systemCells(systems, distantSystem.name, "times in ms")...)
	rows := func(kind, figures string, centres []string) {
		for _, centre := range centres {
			t.row(systemCells(systems, r.latencyCell(kind, centre), kind+" in "+centre+", "+figures)...)
		}
	}
	rows("read", "p50 / p99", centres[:2])
	rows("exact search", "p50", centres)
	rows("write", "p50", centres[:2])
	t.row(systemCells(systems, func(s distantSystem) string { return page.Figure(s.Offered) }, "requests offered/s")...)
	return t.String()
}

// pauses returns the other waits after the loss of a data centre or a link.
func (r *results) pauses() string {
	systems := r.distantSystems()
	t := newTable(systemCells(systems, distantSystem.name, "lost", "longest, ms")...)
	t.row(systemCells(systems, r.pauseCell("read", "dc3", "dc1", "dc2"), "dc3, the farthest", "read")...)
	t.row(systemCells(systems, r.pauseCell("write", "dc3", "dc1", "dc2"), "dc3, the farthest", "write")...)
	t.row(systemCells(systems, r.pauseCell("write", "dc1-dc3", "dc3"), "the link between them", "write in dc3")...)
	return t.String()
}

// latencyCell formats a system's latency in a data centre. At a low load, only reads are numerous enough for a p99.
func (r *results) latencyCell(kind, centre string) func(distantSystem) string {
	return func(s distantSystem) string {
		i := slices.IndexFunc(s.Latencies, func(l distantLatency) bool { return l.Kind == kind && l.Centre == centre })
		if i < 0 {
			return "not offered"
		}
		l, what := s.Latencies[i], fmt.Sprintf("%s, %s in %s", s.System, kind, centre)
		if kind != "read" {
			r.check(what, minTailRequests, sum(l.Failures))
			return page.Figure(l.P50)
		}
		r.check(what, l.Requests, sum(l.Failures))
		return percentiles(l.P50, l.P99)
	}
}

// pauseCell formats a system's longest read or write in the clients' data centres after a loss, with any failures.
func (r *results) pauseCell(kind, lost string, clients ...string) func(distantSystem) string {
	return func(s distantSystem) string {
		var waits []float64
		var failed int64
		for _, l := range s.Losses {
			if l.Lost != lost || !slices.Contains(clients, l.Centre) {
				continue
			}
			p := map[string]pause{
				"read": l.Reads, "unchanged read": l.UnchangedReads, "changed read": l.ChangedReads, "write": l.Writes,
			}[kind]
			if !p.Resumed {
				return "did not resume"
			}
			waits, failed = append(waits, p.Seconds*1000), failed+sum(p.Failures)
		}
		if len(waits) != len(clients) {
			r.err = errors.Join(r.err, fmt.Errorf("%s was not measured in %v without %s", s.System, clients, lost))
			return ""
		}
		if failed > 0 {
			return fmt.Sprintf("%s (%d failed)", page.Figure(slices.Max(waits)), failed)
		}
		return page.Figure(slices.Max(waits))
	}
}

func sum(counts map[string]int64) (all int64) {
	for _, n := range counts {
		all += n
	}
	return all
}
