package edge

import (
	"context"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/cluster/shard/readtrace"
)

// metrics counts requests by service, operation and status. Durations use the monotonic clock, because the sandbox can
// move the cluster's.
type metrics struct {
	requests      *prometheus.CounterVec
	responses     *responseCounter
	seconds       *prometheus.HistogramVec
	inFlight      *prometheus.GaugeVec
	limit         prometheus.Gauge
	coreWait      prometheus.Gauge
	shed          *prometheus.CounterVec
	limited       *prometheus.CounterVec
	responseBytes prometheus.Gauge
	reads, waited *prometheus.CounterVec
	// ofReads and ofSearches cache the counters of reads and waited.
	ofReads, ofSearches readCounters

	mu sync.RWMutex
	// of caches each operation's metrics, because a lookup by labels takes 1.5 µs.
	of map[operation]*operationMetrics
}

// operationMetrics holds the metrics of one operation.
type operationMetrics struct {
	inFlight prometheus.Gauge
	seconds  prometheus.Observer
	good     prometheus.Counter // responses with status 200
}

// readCounters counts one kind of read, and those that waited for another data centre.
type readCounters struct{ all, waited prometheus.Counter }

func newMetrics() *metrics {
	m := &metrics{
		of:        map[operation]*operationMetrics{},
		responses: newResponseCounter(),
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "vertebra_api_requests_total",
			Help: "Completed requests by HTTP status. gRPC requests count under the equivalent status."},
			[]string{"service", "operation", "status"}),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "vertebra_api_request_seconds",
			Help:    "Time from the arrival of a request to its response.",
			Buckets: []float64{.0001, .00025, .0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30}},
			[]string{"service", "operation"}),
		inFlight: prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "vertebra_api_requests_in_flight",
			Help: "Requests in progress."}, []string{"service"}),
		limit: prometheus.NewGauge(prometheus.GaugeOpts{Name: "vertebra_api_concurrency_limit_requests",
			Help: "Limit on concurrent reads. It falls while scheduling latency is high."}),
		coreWait: prometheus.NewGauge(prometheus.GaugeOpts{Name: "vertebra_api_core_wait_seconds",
			Help: "90th percentile of goroutine scheduling latency in the last interval."}),
		shed: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "vertebra_api_requests_shed_total",
			Help: "Requests rejected under overload, by class: write, read or bounded (a read that may be stale)."}, []string{"class"}),
		limited: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "vertebra_api_requests_limited_total",
			Help: "Requests rejected by a rate limit, by kind of limit."}, []string{"limit"}),
		responseBytes: prometheus.NewGauge(prometheus.GaugeOpts{Name: "vertebra_api_answer_bytes",
			Help: "Bytes of responses in memory that clients have not yet read."}),
		reads: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "vertebra_api_reads_total",
			Help: "Requests that read stored records and wrote none, by kind: read or search."}, []string{"kind"}),
		waited: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "vertebra_api_reads_waited_total",
			Help: "Reads and searches that waited for another data centre, by kind."}, []string{"kind"}),
	}
	// rate() misses the first increase of a new series.
	for _, c := range [...]class{classRead, classBounded, classWrite} {
		m.shed.WithLabelValues(c.String())
	}
	m.ofReads = readCounters{m.reads.WithLabelValues("read"), m.waited.WithLabelValues("read")}
	m.ofSearches = readCounters{m.reads.WithLabelValues("search"), m.waited.WithLabelValues("search")}
	return m
}

// adjusted records an adjustment of the gate.
func (m *metrics) adjusted(limit int, wait time.Duration) {
	m.limit.Set(float64(limit))
	m.coreWait.Set(wait.Seconds())
}

// measurement is a request in progress.
type measurement struct {
	metrics *metrics
	op      operation
	of      *operationMetrics
	began   time.Time
	// trace is nil unless the measurement comes from beginTraced.
	trace *readtrace.Trace
	// streams is set for an upload, a download or a relayed request.
	streams bool
}

// begin records the start of a request.
func (m *metrics) begin(op operation) measurement {
	of := m.operation(op)
	of.inFlight.Inc()
	return measurement{metrics: m, op: op, of: of, began: time.Now()}
}

// beginTraced is like begin, and returns the context in which to serve the request, which records its waits.
func (m *metrics) beginTraced(ctx context.Context, op operation) (context.Context, measurement) {
	measured := m.begin(op)
	if op.name == identifyOperation { // a batch's operations are counted instead
		return ctx, measured
	}
	measured.trace = readtrace.New(ctx)
	if op.effect == writes {
		measured.trace.Note(readtrace.Wrote)
	}
	return measured.trace, measured
}

// end records the end of the request, and returns its duration.
func (m measurement) end(x *Exchange) time.Duration {
	took := time.Since(m.began)
	m.of.inFlight.Dec()
	m.of.seconds.Observe(took.Seconds())
	m.metrics.countRead(m.trace)
	m.metrics.responses.count(x)
	if status := x.httpStatus(); status != http.StatusOK {
		m.metrics.requests.WithLabelValues(m.op.service, m.op.name, strconv.Itoa(status)).Inc()
		return took
	}
	m.of.good.Inc()
	return took
}

// countRead counts a request once, if it has read from the cluster and written nothing.
func (m *metrics) countRead(trace *readtrace.Trace) {
	if !trace.Has(readtrace.Viewed|readtrace.Searched|readtrace.Waited) || trace.Has(readtrace.Wrote) {
		return
	}
	counters := m.ofReads
	if trace.Has(readtrace.Searched) {
		counters = m.ofSearches
	}
	counters.all.Inc()
	if trace.Has(readtrace.Waited) {
		counters.waited.Inc()
	}
}

func (m *metrics) operation(op operation) *operationMetrics {
	m.mu.RLock()
	of := m.of[op]
	m.mu.RUnlock()
	if of != nil {
		return of
	}
	of = &operationMetrics{
		inFlight: m.inFlight.WithLabelValues(op.service),
		seconds:  m.seconds.WithLabelValues(op.service, op.name),
		good:     m.requests.WithLabelValues(op.service, op.name, strconv.Itoa(http.StatusOK)),
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.of[op] = of
	return of
}

// httpStatus returns the status of the response.
func (x *Exchange) httpStatus() int {
	switch {
	case x.failed != nil:
		return x.failed.Status
	case x.status != 0:
		return x.status
	}
	return http.StatusOK
}
