package edge

import (
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// metrics counts requests by service, operation and status. Durations use the monotonic clock, because the sandbox can
// move the cluster's.
type metrics struct {
	requests      *prometheus.CounterVec
	seconds       *prometheus.HistogramVec
	inFlight      *prometheus.GaugeVec
	limit         prometheus.Gauge
	coreWait      prometheus.Gauge
	shed          *prometheus.CounterVec
	limited       *prometheus.CounterVec
	responseBytes prometheus.Gauge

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

func newMetrics() *metrics {
	return &metrics{
		of: map[operation]*operationMetrics{},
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
			Help: "Limit on concurrent requests. It falls while scheduling latency is high."}),
		coreWait: prometheus.NewGauge(prometheus.GaugeOpts{Name: "vertebra_api_core_wait_seconds",
			Help: "90th percentile of goroutine scheduling latency in the last interval."}),
		shed: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "vertebra_api_requests_shed_total",
			Help: "Requests rejected under overload, by class: write, read or bounded (a read that may be stale)."}, []string{"class"}),
		limited: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "vertebra_api_requests_limited_total",
			Help: "Requests rejected by a rate limit, by kind of limit."}, []string{"limit"}),
		responseBytes: prometheus.NewGauge(prometheus.GaugeOpts{Name: "vertebra_api_answer_bytes",
			Help: "Bytes of responses in memory that clients have not yet read."}),
	}
}

// adjusted records an adjustment of the gate.
func (m *metrics) adjusted(limit int, wait time.Duration) {
	m.limit.Set(float64(limit))
	m.coreWait.Set(wait.Seconds())
}

// begin records the start of a request, and returns the function that records its end.
func (m *metrics) begin(op operation) func(*Exchange) {
	of := m.operation(op)
	of.inFlight.Inc()
	began := time.Now()
	return func(x *Exchange) {
		of.inFlight.Dec()
		of.seconds.Observe(time.Since(began).Seconds())
		if status := x.httpStatus(); status != http.StatusOK {
			m.requests.WithLabelValues(op.service, op.name, strconv.Itoa(status)).Inc()
			return
		}
		of.good.Inc()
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
