package edge

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"vertebra/api/fhir"
	"vertebra/cluster/shard/readtrace"
	"vertebra/cluster/slowlog"
)

// bandFloors divides requests by duration, so that the many quick ones do not hide the causes of the slowest. Requests
// below the first floor are not counted.
var bandFloors = [...]time.Duration{
	time.Millisecond, 5 * time.Millisecond, 25 * time.Millisecond, 100 * time.Millisecond,
}

// waitReporter passes the waits of finished requests to the metrics, the spans and the slow log. It adds nothing to a
// response, because a wait for a conflict reveals that another client is writing to the patient.
type waitReporter struct {
	slow                    *slowlog.Log // may be nil
	requests, seconds       *prometheus.CounterVec
	reads, searches, writes bandCounters
}

// bandCounters holds the counters of one kind of request, parallel to bandFloors.
type bandCounters [len(bandFloors)]struct {
	requests prometheus.Counter
	seconds  [readtrace.Causes]prometheus.Counter
}

func newWaitReporter(slow *slowlog.Log) *waitReporter {
	w := &waitReporter{
		slow: slow,
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "vertebra_api_timed_requests_total",
			Help: "Reads, searches and writes of at least 1 ms, in bands of duration that begin at from_ms.",
		}, []string{"kind", "from_ms"}),
		seconds: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "vertebra_api_wait_seconds_total",
			Help: "Duration of the requests in vertebra_api_timed_requests_total, by the cause for which they waited.",
		}, []string{"kind", "from_ms", "cause"}),
	}
	w.reads, w.searches, w.writes = w.countersOf("read"), w.countersOf("search"), w.countersOf("write")
	return w
}

// countersOf creates all the series of a kind, because rate() misses the first increase of a new one.
func (w *waitReporter) countersOf(kind string) (bands bandCounters) {
	for i, floor := range bandFloors {
		from := strconv.FormatInt(floor.Milliseconds(), 10)
		bands[i].requests = w.requests.WithLabelValues(kind, from)
		for c := range readtrace.Causes {
			bands[i].seconds[c] = w.seconds.WithLabelValues(kind, from, c.String())
		}
	}
	return bands
}

// report reports a request that has ended. span may be nil.
func (w *waitReporter) report(m measurement, x *Exchange, span trace.Span, took time.Duration) {
	sampled := span != nil && span.IsRecording()
	if m.trace == nil || took < bandFloors[0] && !sampled && !w.slow.IsSlow(took) {
		return
	}
	times := m.trace.Breakdown(took)
	if sampled {
		describeWaits(span, x, &times)
	}
	delay := took
	switch {
	case m.streams: // its size and its client determine all other times
		delay = times.Of(readtrace.Admission, readtrace.Election, readtrace.Disk, readtrace.AuditLog)
	case m.trace.Has(readtrace.Wrote):
		w.writes.add(&times, took)
		if w.slow.IsSlow(took) {
			delay -= w.slow.UsualTime(&times)
		}
	case m.trace.Has(readtrace.Searched):
		w.searches.add(&times, took)
	default:
		w.reads.add(&times, took)
	}
	if w.slow.IsSlow(delay) {
		r := slowlog.Request{ID: x.loggedID(), Service: m.op.service, Operation: m.op.name, Status: x.httpStatus()}
		r.SetTimes(&times)
		w.slow.Add(r)
	}
}

func (b *bandCounters) add(times *readtrace.Breakdown, took time.Duration) {
	i := len(bandFloors) - 1
	for i >= 0 && took < bandFloors[i] {
		i--
	}
	if i < 0 {
		return
	}
	b[i].requests.Inc()
	for c := range readtrace.Causes {
		if d := times.Of(c); d > 0 {
			b[i].seconds[c].Add(d.Seconds())
		}
	}
}

// describeWaits adds a request's ID and waits to its span.
func describeWaits(span trace.Span, x *Exchange, times *readtrace.Breakdown) {
	if id := x.loggedID(); id != "" {
		span.SetAttributes(attribute.String("vertebra.request_id", id))
	}
	for c := range readtrace.Causes {
		if took := slowlog.MillisOf(times.Of(c)); took > 0 {
			span.SetAttributes(attribute.Float64("vertebra.wait."+c.String()+"_ms", float64(took)))
		}
	}
}

// loggedID returns the request ID in lower case, or "" unless it is a UUID. Any other text might identify a patient.
func (x *Exchange) loggedID() string {
	id := cmp.Or(x.auditRequestID, x.root().header(headerRequestID))
	if !fhir.IsUUID(id) {
		return ""
	}
	return strings.Clone(strings.ToLower(id)) // the original may share the memory of a whole message
}
