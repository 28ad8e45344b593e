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

// LatencyOf summarises a histogram.
func LatencyOf(h measured.Histogram) Latency {
	return Latency{Count: h.Count(), P50: Milliseconds(h.At(50)), P99: Milliseconds(h.At(99)), Max: Milliseconds(h.Max())}
}

// Median formats P50, or returns a dash if it rests on too few requests.
func (l Latency) Median() string { return l.format(l.P50, 50) }

// Tail is like Median for P99.
func (l Latency) Tail() string { return l.format(l.P99, 99) }

// MedianRatio is like TailRatio for P50.
func (l Latency) MedianRatio(baseline Latency) string {
	if !measured.Supports(min(l.Count, baseline.Count), 50) {
		return "-"
	}
	return fmt.Sprintf("%.1f", Ratio(l.P50, baseline.P50))
}

// TailRatio formats P99 as a multiple of the baseline's, or returns a dash if either rests on too few requests.
func (l Latency) TailRatio(baseline Latency) string {
	if !measured.Supports(min(l.Count, baseline.Count), 99) {
		return "-"
	}
	return fmt.Sprintf("%.1fx", Ratio(l.P99, baseline.P99))
}

// CompareTails describes the p99 latency before and during some work.
func CompareTails(before, during Latency) string {
	return fmt.Sprintf("%s ms before, %s ms during (%s)", before.Tail(), during.Tail(), during.TailRatio(before))
}

func (l Latency) format(ms, percentile float64) string {
	if !measured.Supports(l.Count, percentile) {
		return "-"
	}
	return fmt.Sprintf("%.2f", ms)
}

// Milliseconds converts d to fractional milliseconds.
func Milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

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
func (p Phase) Retries() int64 { return Sum(p.Retried) }

// Failures returns the total number of failed requests.
func (p Phase) Failures() int64 { return Sum(p.Failed) }

// Sum returns the total of counts.
func Sum(counts map[string]int64) (total int64) {
	for _, n := range counts {
		total += n
	}
	return total
}

// PhaseRecorder collects the statistics of a [Phase]. It is safe for concurrent use.
type PhaseRecorder struct {
	name  string
	began time.Time

	mu                      sync.Mutex
	reads, writes, searches measured.Histogram
	retried, failed         map[string]int64
	ended                   time.Time
}

// NewPhaseRecorder starts recording a phase.
func NewPhaseRecorder(name string) *PhaseRecorder {
	return &PhaseRecorder{name: name, began: time.Now(), retried: map[string]int64{}, failed: map[string]int64{},
		reads: measured.NewHistogram(), writes: measured.NewHistogram(), searches: measured.NewHistogram()}
}

// Record records the latency of a successful request.
func (p *PhaseRecorder) Record(k kind, d time.Duration) {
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

func (p *PhaseRecorder) retry(reason string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.retried[reason]++
}

// Fail counts a failed request.
func (p *PhaseRecorder) Fail(reason string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failed[reason]++
}

// End marks the end of the phase.
func (p *PhaseRecorder) End() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ended = time.Now()
}

// Summary returns the statistics of a phase that has ended.
func (p *PhaseRecorder) Summary() Phase {
	p.mu.Lock()
	defer p.mu.Unlock()
	return Phase{
		Name: p.name, Seconds: p.ended.Sub(p.began).Seconds(), Retried: maps.Clone(p.retried), Failed: maps.Clone(p.failed),
		Reads: LatencyOf(p.reads), Writes: LatencyOf(p.writes), Searches: LatencyOf(p.searches),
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
		fmt.Fprintf(&b, "%-32s %7.1f | %7d %7s %7s %8.1f | %7d %7s %7s %8.1f | %8d %7s %7s | %7d %6d %8s\n", p.Name, p.Seconds,
			p.Reads.Count, p.Reads.Median(), p.Reads.Tail(), p.Reads.Max,
			p.Writes.Count, p.Writes.Median(), p.Writes.Tail(), p.Writes.Max,
			p.Searches.Count, p.Searches.Median(), p.Searches.Tail(), p.Retries(), p.Failures(),
			p.Reads.TailRatio(phases[0].Reads))
		WriteReasons(&b, "  retried", p.Retried)
		WriteReasons(&b, "  FAILED", p.Failed)
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// WriteReasons writes one line per reason, with its count.
func WriteReasons(b *strings.Builder, what string, counts map[string]int64) {
	for _, reason := range slices.Sorted(maps.Keys(counts)) {
		fmt.Fprintf(b, "%s %d: %s\n", what, counts[reason], reason)
	}
}

// Ratio returns a/b, or 0 if b is 0.
func Ratio(a, b float64) float64 {
	if b == 0 {
		return 0
	}
	return a / b
}
