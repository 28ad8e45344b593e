package page

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"vertebra/bench/outcome"
)

// result summarises a whole run. Rates are per second, and latencies in milliseconds.
type result struct {
	Offered, Answered, P50, P99, CPU string
	// Failed excludes the incorrect responses and the unsent operations.
	Failed, Incorrect, Unsent int64
	// Retries counts repeated attempts.
	Retries int64
}

// closedLoop is shown instead of an offered rate.
const closedLoop = "closed loop"

func resultOf(r outcome.Run) result {
	rates, latency := 0.0, outcome.NewHistogram()
	for _, p := range r.Phases {
		rates += p.Rate
		latency.Add(p.Latency())
	}
	whole := r.Whole()
	rate := func(n int64) string { return number(roughly(float64(n) / max(whole.Seconds, 1e-9))) }
	all := result{
		Offered: closedLoop, Answered: rate(whole.Successes()), CPU: costText(r.Phases),
		P50: percentile(latency, 50), P99: percentile(latency, 99), Retries: whole.Retries(),
		Failed: whole.Wrong() - whole.Incorrect(), Incorrect: whole.Incorrect(), Unsent: whole.Unsent,
	}
	if rates > 0 { // count arrivals, since the configured rate may be a daily peak
		all.Offered = rate(whole.Successes() + whole.Wrong() + whole.Unsent)
	}
	return all
}

// String is the result in one line.
func (r result) String() string {
	offered := "of " + r.Offered + "/s offered"
	if r.Offered == closedLoop {
		offered = "in a " + closedLoop
	}
	return fmt.Sprintf("%s/s completed %s, p50 %s ms, p99 %s ms, server CPU %s, %s, %d failed, %d incorrect, %d unsent",
		r.Answered, offered, r.P50, r.P99, r.CPU, counted(int(r.Retries), "retry"), r.Failed, r.Incorrect, r.Unsent)
}

const waitsLabel = "reads and searches that waited for another data centre"

// causeFacts returns labels and texts that say what the servers' reads waited for. The slowest reads come first.
func causeFacts(r outcome.Run) (facts [][2]string) {
	times, below := r.ReadTimes(), "or more"
	for _, from := range slices.Backward(slices.Sorted(maps.Keys(times))) {
		label := fmt.Sprintf("reads and searches of %d ms %s in the server", from, below)
		facts = append(facts, [2]string{label, causesText(times[from])})
		below = fmt.Sprintf("to %d ms", from)
	}
	return facts
}

// causesText formats the size of a band, and the causes of at least 1% of its time.
func causesText(band *outcome.ReadBand) string {
	var total float64
	for _, seconds := range band.Seconds {
		total += seconds
	}
	causes := slices.SortedFunc(maps.Keys(band.Seconds), func(a, b string) int {
		return cmp.Or(cmp.Compare(band.Seconds[b], band.Seconds[a]), cmp.Compare(a, b))
	})
	var parts []string
	for _, cause := range causes {
		if percent := 100 * band.Seconds[cause] / total; percent >= 1 {
			parts = append(parts, fmt.Sprintf("%s %.0f%%", cause, percent))
		}
	}
	return number(float64(band.Reads)) + " (" + strings.Join(parts, ", ") + ")"
}

// waitsText formats the share of the reads that waited for another data centre, or returns "" if no server counted any.
func waitsText(r outcome.Run) string {
	total, byCentre := r.Waits()
	if total.Reads == 0 {
		return ""
	}
	percent := func(w outcome.Waits) string { return fmt.Sprintf("%.2f%%", *w.Share()*100) }
	text := percent(total) + " of " + number(float64(total.Reads))
	if len(byCentre) == 1 {
		return text
	}
	var parts []string
	for _, centre := range slices.Sorted(maps.Keys(byCentre)) {
		parts = append(parts, centre+" "+percent(byCentre[centre]))
	}
	return text + " (" + strings.Join(parts, ", ") + ")"
}

// roughly rounds a rate, and keeps a rare operation from looking like none.
func roughly(rate float64) float64 {
	if rate < 10 {
		return math.Round(rate*100) / 100
	}
	return math.Round(rate)
}
