package faults

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	measured "vertebra/bench/outcome"
)

// Latency summarises request latencies, in milliseconds.
type Latency struct {
	Count int64   `json:"count"`
	P50   float64 `json:"p50"`
	P99   float64 `json:"p99"`
	Max   float64 `json:"max"`
}

func latencyOf(h measured.Histogram) Latency {
	return Latency{Count: h.Count(), P50: milliseconds(h.At(50)), P99: milliseconds(h.At(99)), Max: milliseconds(h.Max())}
}

func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// Phase holds the clients' statistics for one phase of a scenario. Latencies include retries.
type Phase struct {
	Name     string  `json:"name"`
	Seconds  float64 `json:"seconds"`
	Reads    Latency `json:"reads"`
	Writes   Latency `json:"writes"`
	Searches Latency `json:"searches"`
	// Retried counts retries, and Failed the requests without a correct response in time, both by reason.
	Retried map[string]int64 `json:"retried"`
	Failed  map[string]int64 `json:"failed"`
}

// Retries returns the total number of retries.
func (p Phase) Retries() int64 { return sum(p.Retried) }

// Failures returns the total number of failed requests.
func (p Phase) Failures() int64 { return sum(p.Failed) }

func sum(counts map[string]int64) (total int64) {
	for _, n := range counts {
		total += n
	}
	return total
}

// phase collects the statistics of a [Phase]. It is safe for concurrent use.
type phase struct {
	name  string
	began time.Time

	mu                      sync.Mutex
	reads, writes, searches measured.Histogram
	retried, failed         map[string]int64
	ended                   time.Time
}

func newPhase(name string) *phase {
	return &phase{name: name, began: time.Now(), retried: map[string]int64{}, failed: map[string]int64{},
		reads: measured.NewHistogram(), writes: measured.NewHistogram(), searches: measured.NewHistogram()}
}

func (p *phase) took(k kind, d time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch k {
	case kindWrite:
		p.writes.Record(d)
	case kindSearch:
		p.searches.Record(d)
	default:
		p.reads.Record(d)
	}
}

func (p *phase) retry(reason string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.retried[reason]++
}

func (p *phase) fail(reason string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failed[reason]++
}

func (p *phase) end() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ended = time.Now()
}

// seen returns the statistics of a phase that has ended.
func (p *phase) seen() Phase {
	p.mu.Lock()
	defer p.mu.Unlock()
	return Phase{
		Name: p.name, Seconds: p.ended.Sub(p.began).Seconds(), Retried: maps.Clone(p.retried), Failed: maps.Clone(p.failed),
		Reads: latencyOf(p.reads), Writes: latencyOf(p.writes), Searches: latencyOf(p.searches),
	}
}

// Phases lists the phases of a scenario in order.
type Phases []Phase

// Wrong implements Seen.
func (phases Phases) Wrong() string {
	failed := int64(0)
	for _, p := range phases {
		failed += p.Failures()
	}
	if failed == 0 {
		return ""
	}
	return fmt.Sprintf("%d requests failed", failed)
}

// WriteText writes a row for each phase, followed by its retries and failures. The last column is the p99 read latency
// relative to the first phase.
func (phases Phases) WriteText(w io.Writer) error {
	var b strings.Builder
	fmt.Fprintf(&b, "%-32s %7s | %7s %7s %7s %8s | %7s %7s %7s %8s | %8s %7s %7s | %7s %6s %8s\n", "", "seconds",
		"reads", "p50 ms", "p99 ms", "max ms", "writes", "p50 ms", "p99 ms", "max ms", "searches", "p50 ms", "p99 ms", "retries", "FAILED", "read p99")
	for _, p := range phases {
		fmt.Fprintf(&b, "%-32s %7.1f | %7d %7.1f %7.1f %8.1f | %7d %7.1f %7.1f %8.1f | %8d %7.1f %7.1f | %7d %6d %7.1fx\n", p.Name, p.Seconds,
			p.Reads.Count, p.Reads.P50, p.Reads.P99, p.Reads.Max, p.Writes.Count, p.Writes.P50, p.Writes.P99, p.Writes.Max,
			p.Searches.Count, p.Searches.P50, p.Searches.P99, p.Retries(), p.Failures(), ratio(p.Reads.P99, phases[0].Reads.P99))
		writeReasons(&b, "  retried", p.Retried)
		writeReasons(&b, "  FAILED", p.Failed)
	}
	_, err := io.WriteString(w, b.String())
	return err
}

func writeReasons(b *strings.Builder, what string, counts map[string]int64) {
	for _, reason := range slices.Sorted(maps.Keys(counts)) {
		fmt.Fprintf(b, "%s %d: %s\n", what, counts[reason], reason)
	}
}

// ratio returns a/b, or 0 if b is 0.
func ratio(a, b float64) float64 {
	if b == 0 {
		return 0
	}
	return a / b
}
