package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"vertebra/bench/page"
)

// centresReport is the outcome of a comparison across data centres.
type centresReport struct {
	Systems     []centresResult `json:"systems"`
	Records     int             `json:"records"`
	Links       string          `json:"links"`
	LossSeconds float64         `json:"loss_seconds"`
	CPUs        int             `json:"cpus"`
	Started     time.Time       `json:"started"`
}

// centresResult holds the measurements of one system.
type centresResult struct {
	System        string `json:"system"`
	Configuration string `json:"configuration"`
	// Linearizable is the guarantee of reads in that configuration. The run checks only that none is stale.
	Linearizable bool `json:"linearizable"`
	// If set, Error says why some or all measurements are missing.
	Error string `json:"error,omitempty"`
	// Offered, Seconds, Leaders and Latencies describe the open loop.
	Offered   float64   `json:"offered_per_s"`
	Seconds   float64   `json:"seconds"`
	Leaders   string    `json:"leaders"`
	Latencies []latency `json:"latencies"`
	Losses    []loss    `json:"losses"`
}

// latency summarises one kind of request in one data centre.
type latency struct {
	Kind     requestKind `json:"kind"`
	Centre   string      `json:"centre"`
	Requests int64       `json:"requests"`
	P50      float64     `json:"p50_ms"`
	P99      float64     `json:"p99_ms"`
	Failures failures    `json:"failures,omitempty"`
}

// loss is the effect of a lost data centre or link on the clients in one data centre.
type loss struct {
	Lost string `json:"lost"`
	// Leaders says where the leaders were before the loss.
	Leaders string `json:"leaders"`
	Centre  string `json:"centre"`
	Reads   pause  `json:"reads"`
	Writes  pause  `json:"writes"`
	// UnchangedReads omits the patients who were written around the loss. A linearizable read may have to wait for such
	// a write, so Reads depends on whether one happens to meet it.
	UnchangedReads pause `json:"unchanged_reads"`
	// ChangedReads has only those patients.
	ChangedReads pause `json:"changed_reads"`
}

// pause is the interruption of one kind of request. Seconds is valid only if Resumed is set.
type pause struct {
	Resumed  bool     `json:"resumed"`
	Seconds  float64  `json:"seconds"`
	Requests int      `json:"requests"`
	Failures failures `json:"failures,omitempty"`
}

// minTailRequests is the number of requests that a published p99 needs, as in the rest of the manual.
const minTailRequests = 1000

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1000 }

// markdown returns the method, the tables and the reasons for any failures.
func (r centresReport) markdown() string {
	sections := []string{r.method(), r.loadTable(), r.latencyTable()}
	if r.LossSeconds > 0 {
		sections = append(sections, r.lossMethod(), r.lossTable())
	}
	if problems := r.problems(); problems != "" {
		sections = append(sections, problems)
	}
	return strings.Join(sections, "\n")
}

func (r centresReport) method() string {
	text := fmt.Sprintf(`Each system has one member in each data centre, and runs alone on %d cores with its clients.
The one-way delays are: %s.
Every data centre sends %d%% reads, %d%% exact searches and %d%% writes of whole records, for the same %d patients.
Reads are checked for staleness. A failed request counts as %g s, and a p99 needs %d requests.

`, r.CPUs, r.Links, 100-searchPercent-writePercent, searchPercent, writePercent, r.Records,
		requestTimeout.Seconds(), minTailRequests)
	for _, s := range r.Systems {
		text += fmt.Sprintf("- **%s.**\n  %s\n", s.System, strings.ReplaceAll(s.Configuration, "\n", "\n  "))
	}
	return text
}

func (r centresReport) loadTable() string {
	text := tableHead("system", "leaders", "offered/s", "seconds")
	for _, s := range r.Systems {
		if len(s.Latencies) > 0 {
			text += tableRow(s.System, s.Leaders, s.Offered, s.Seconds)
		}
	}
	return text
}

// latencyTable puts the systems next to each other, for each kind of request and data centre.
func (r centresReport) latencyTable() string {
	text := tableHead("request", "client in", "system", "requests", "p50 ms", "p99 ms", "failed")
	for _, kind := range []requestKind{kindRead, kindSearch, kindWrite} {
		for centre := range voters {
			for _, s := range r.Systems {
				text += s.latencyRow(kind, centreName(centre))
			}
		}
	}
	return text
}

// latencyRow returns "" if the system had no such requests.
func (s centresResult) latencyRow(kind requestKind, centre string) string {
	i := slices.IndexFunc(s.Latencies, func(l latency) bool { return l.Kind == kind && l.Centre == centre })
	if i < 0 {
		return ""
	}
	l := s.Latencies[i]
	var p99 any = "-"
	if l.Requests >= minTailRequests {
		p99 = l.P99
	}
	return tableRow(kind, centre, s.System, l.Requests, l.P50, p99, l.Failures.total())
}

func (r centresReport) lossMethod() string {
	return fmt.Sprintf(`A data centre is then lost for %g s, and no operator acts.
Its server is frozen, so it falls silent and resets no connection. The loss dc1-dc3 stalls only that link.
Each of the others sends a read every %g ms and a write every %g ms, with a timeout of %g s. A pause is the longest that
a request took from its planned arrival, or the time from the first failed request until requests succeed again.
`, r.LossSeconds, milliseconds(readInterval), milliseconds(writeInterval), probeTimeout.Seconds())
}

func (r centresReport) lossTable() string {
	text := tableHead("system", "leaders", "lost", "client in", "read pause, ms", "write pause, ms",
		"failed reads", "failed writes", "stale reads", "read pause of unchanged patients, ms", "of the others, ms")
	for _, s := range r.Systems {
		for _, l := range s.Losses {
			text += tableRow(s.System, l.Leaders, l.Lost, l.Centre, l.Reads.cell(), l.Writes.cell(),
				l.Reads.Failures.total(), l.Writes.Failures.total(), l.Reads.Failures[errStale.Error()],
				l.UnchangedReads.cell(), l.ChangedReads.cell())
		}
	}
	return text
}

func (p pause) cell() any {
	if !p.Resumed {
		return "did not resume"
	}
	return p.Seconds * 1000
}

// problems lists the systems that were not fully measured, and why requests failed while no data centre was lost.
func (r centresReport) problems() (text string) {
	for _, s := range r.Systems {
		if s.Error != "" {
			text += fmt.Sprintf("- %s was not fully measured: %s\n", s.System, s.Error)
		}
		for _, l := range s.Latencies {
			text += l.Failures.lines(fmt.Sprintf("%s, %s in %s", s.System, l.Kind, l.Centre))
		}
	}
	return text
}

func (f failures) lines(where string) (text string) {
	for _, reason := range slices.Sorted(maps.Keys(f)) {
		text += fmt.Sprintf("- %s: %d failed: %s\n", where, f[reason], reason)
	}
	return text
}

func tableHead(headings ...any) string {
	return tableRow(headings...) + strings.Repeat("|---", len(headings)) + "|\n"
}

func tableRow(cells ...any) (text string) {
	for _, cell := range cells {
		if figure, ok := cell.(float64); ok {
			cell = page.Figure(figure)
		}
		text += fmt.Sprintf("| %v ", cell)
	}
	return text + "|\n"
}
