package outcome

import (
	"sync"
	"time"
)

// Recorder counts what clients see while a run goes on. It is safe for concurrent use.
type Recorder struct {
	began time.Time

	mu       sync.Mutex
	counters []*Counter
}

// NewRecorder returns one whose timeline begins at a moment.
func NewRecorder(began time.Time) *Recorder { return &Recorder{began: began} }

// Counter returns the counter of an operation of clients in a data centre: the same one
// for the same names.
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

// Begin forgets what was counted since the last phase, so that a phase begins. The
// timeline keeps it.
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

// Since is a moment in seconds of the timeline.
func (r *Recorder) Since(t time.Time) float64 { return t.Sub(r.began).Seconds() }

// Series returns the timeline up to a moment.
func (r *Recorder) Series(until time.Time) (series []Series) {
	for _, c := range r.all() {
		series = append(series, c.seriesUntil(until))
	}
	return series
}

// Lately returns the right answers of the last whole second, the highest p99 among its operations in microseconds, and all that
// have failed since the start. Unlike Series it may be called while clients count.
func (r *Recorder) Lately(now time.Time) (answered int64, p99 float64, failed int64) {
	for _, c := range r.all() {
		c.mu.Lock()
		c.roll(now)
		if whole := len(c.series.Count) - 2; whole >= 0 {
			answered, p99 = answered+c.series.Count[whole], max(p99, c.series.P99[whole])
		}
		for _, n := range c.series.Errors {
			failed += n
		}
		c.mu.Unlock()
	}
	return answered, p99, failed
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
	latency, age          Histogram
	right, tooMany, stale int64
	errors                map[string]int64
}

func newCounts() counts {
	return counts{latency: NewHistogram(), age: NewHistogram(), errors: map[string]int64{}}
}

// Right counts a call that was answered rightly at a moment: one latency, and as many
// right answers as the call carried operations.
func (c *Counter) Right(at time.Time, took time.Duration, operations int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.roll(at)
	c.phase.right += operations
	c.phase.latency.Record(took)
	c.second.Record(took)
	c.series.Count[len(c.series.Count)-1] += operations
}

// Beside counts the right answers of a call that had wrong ones, too. Its latency says nothing: a refusal is quick.
func (c *Counter) Beside(at time.Time, operations int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.roll(at)
	c.phase.right += operations
	c.series.Count[len(c.series.Count)-1] += operations
}

// Wrong counts operations that were answered wrongly, or not, by kind.
func (c *Counter) Wrong(at time.Time, kind string, operations int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.roll(at)
	c.phase.errors[kind] += operations
	c.series.Errors[len(c.series.Errors)-1] += operations
}

// TooMany counts a right answer that said only that too many people match.
func (c *Counter) TooMany() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.phase.tooMany++
}

// Age counts how old an answer said it was, and whether it was older than it may be.
func (c *Counter) Age(age time.Duration, tooOld bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.phase.age.Record(age)
	if tooOld {
		c.phase.stale++
	}
}

// roll closes the seconds that are over. What comes late counts in the current one: the
// list of seconds only grows. The lock is held.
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

// take returns what was counted in a phase and begins another.
func (c *Counter) take() Operation {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.phase
	c.phase = newCounts()
	o := Operation{Name: c.name, Kind: c.kind, DataCentre: c.dataCentre, Count: p.right, TooMany: p.tooMany, Errors: p.errors, Latency: p.latency, Stale: p.stale}
	if p.age.Count() > 0 {
		o.Age = &p.age
	}
	return o
}

// seriesUntil returns the timeline, which is not counted on from then.
func (c *Counter) seriesUntil(until time.Time) Series {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.roll(until)
	c.close()
	return c.series
}
