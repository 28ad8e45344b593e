package outcome

import (
	"sync"
	"time"
)

// Recorder collects the results of operations during a run. It is safe for concurrent use.
type Recorder struct {
	began time.Time

	mu       sync.Mutex
	counters []*Counter
}

// NewRecorder returns a recorder whose timeline starts at began.
func NewRecorder(began time.Time) *Recorder { return &Recorder{began: began} }

// Counter returns the counter for an operation and data centre, creating it if necessary.
func (r *Recorder) Counter(name string, kind Kind, dataCentre string) *Counter {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range r.counters {
		if c.name == name && c.dataCentre == dataCentre {
			return c
		}
	}
	c := &Counter{name: name, kind: kind, dataCentre: dataCentre, began: r.began,
		phase: newCounts(), second: NewHistogram(), series: Series{Name: name, Kind: kind, DataCentre: dataCentre}}
	r.counters = append(r.counters, c)
	return c
}

func (r *Recorder) all() []*Counter {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.counters[:len(r.counters):len(r.counters)]
}

// Begin starts a phase by resetting the counts. The timeline is unaffected.
func (r *Recorder) Begin() {
	for _, c := range r.all() {
		c.take()
	}
}

// End ends the phase that Begin began and returns its operations, in the order in which
// they were first counted.
func (r *Recorder) End() (operations []Operation) {
	for _, c := range r.all() {
		operations = append(operations, c.take())
	}
	return operations
}

// Since returns the offset of t on the timeline, in seconds.
func (r *Recorder) Since(t time.Time) float64 { return t.Sub(r.began).Seconds() }

// Series returns the timeline up to a moment.
func (r *Recorder) Series(until time.Time) (series []Series) {
	for _, c := range r.all() {
		series = append(series, c.seriesUntil(until))
	}
	return series
}

// Progress returns the successes and highest latency, in microseconds, of the last full second, and all failures so
// far. Unlike Series, it may be called while clients are running.
func (r *Recorder) Progress(now time.Time) (succeeded int64, slowest float64, failed int64) {
	for _, c := range r.all() {
		c.mu.Lock()
		c.roll(now)
		if whole := len(c.series.Count) - 2; whole >= 0 {
			succeeded, slowest = succeeded+c.series.Count[whole], max(slowest, c.series.Max[whole])
		}
		for _, n := range c.series.Errors {
			failed += n
		}
		c.mu.Unlock()
	}
	return succeeded, slowest, failed
}

// Counter counts one operation. It is safe for concurrent use.
type Counter struct {
	name       string
	kind       Kind
	dataCentre string
	began      time.Time

	mu    sync.Mutex
	phase counts
	// second is of the timeline's current second.
	second Histogram
	series Series
}

// counts are those of one phase.
type counts struct {
	latency, age                   Histogram
	right, tooMany, stale, retries int64
	errors                         map[string]int64
}

func newCounts() counts {
	return counts{latency: NewHistogram(), age: NewHistogram(), errors: map[string]int64{}}
}

// Success records a successful request that carried the given number of operations.
func (c *Counter) Success(at time.Time, took time.Duration, operations int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.roll(at)
	c.phase.right += operations
	c.phase.latency.Record(took)
	c.second.Record(took)
	c.series.Count[len(c.series.Count)-1] += operations
}

// PartialSuccess counts the successes of a partly failed batch. It records no latency, because errors are fast.
func (c *Counter) PartialSuccess(at time.Time, operations int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.roll(at)
	c.phase.right += operations
	c.series.Count[len(c.series.Count)-1] += operations
}

// Failure counts failed operations by kind.
func (c *Counter) Failure(at time.Time, kind string, operations int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.roll(at)
	c.phase.errors[kind] += operations
	second := len(c.series.Errors) - 1
	c.series.Errors[second] += operations
	if isIncorrect(c.name, kind) {
		c.series.Incorrect = append(c.series.Incorrect, make([]int64, second+1-len(c.series.Incorrect))...)
		c.series.Incorrect[second] += operations
	}
}

// CountTooManyMatches counts a TOO_MANY_MATCHES response.
func (c *Counter) CountTooManyMatches() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.phase.tooMany++
}

// Retry counts repeated attempts.
func (c *Counter) Retry(attempts int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.phase.retries += attempts
}

// Age records a response's age and whether it exceeded the allowed staleness.
func (c *Counter) Age(age time.Duration, tooOld bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.phase.age.Record(age)
	if tooOld {
		c.phase.stale++
	}
}

// roll advances the timeline to at. Late results count in the current second. The caller holds c.mu.
func (c *Counter) roll(at time.Time) {
	second := int(at.Sub(c.began) / time.Second)
	for s := &c.series; len(s.Count) <= second || len(s.Count) == 0; {
		c.close()
		s.Count, s.Errors = append(s.Count, 0), append(s.Errors, 0)
		s.P50, s.P99, s.Max = append(s.P50, 0), append(s.P99, 0), append(s.Max, 0)
	}
}

// close enters the current second's latencies. The lock is held.
func (c *Counter) close() {
	last := len(c.series.Count) - 1
	if last < 0 || c.second.Count() == 0 {
		return
	}
	micros := func(d time.Duration) float64 { return float64(d) / float64(time.Microsecond) }
	c.series.P50[last], c.series.P99[last], c.series.Max[last] = micros(c.second.At(50)), micros(c.second.At(99)), micros(c.second.Max())
	c.second.Reset()
}

// take returns and resets the phase's counts.
func (c *Counter) take() Operation {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.phase
	c.phase = newCounts()
	o := Operation{
		Name: c.name, Kind: c.kind, DataCentre: c.dataCentre, Count: p.right, TooMany: p.tooMany, Errors: p.errors,
		Retries: p.retries, Latency: p.latency, Stale: p.stale,
	}
	if p.age.Count() > 0 {
		o.Age = &p.age
	}
	return o
}

// seriesUntil returns the timeline. Nothing may be recorded afterwards.
func (c *Counter) seriesUntil(until time.Time) Series {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.roll(until)
	c.close()
	return c.series
}
