package bench

import (
	"strings"
	"time"

	"vertebra/bench/meter"
	"vertebra/bench/outcome"
)

// Latency is a distribution of latencies in microseconds.
type Latency struct {
	P50  float64 `json:"p50"`
	P90  float64 `json:"p90"`
	P99  float64 `json:"p99"`
	P999 float64 `json:"p99.9"`
	Max  float64 `json:"max"`
	Mean float64 `json:"mean"`
}

// Result holds the measurements of one workload.
type Result struct {
	Workload    string   `json:"workload"`
	Description string   `json:"says"`
	Client      Protocol `json:"client"`
	Clients     int      `json:"clients"`
	// Batch is the number of operations per request. Latencies are per request.
	Batch int `json:"batch"`
	// Operations counts correct responses, one per patient. TooMany counts the TOO_MANY_MATCHES among them.
	Operations   int64   `json:"operations"`
	Seconds      float64 `json:"seconds"`
	OpsPerSecond float64 `json:"ops_per_s"`
	TooMany      int64   `json:"too_many"`
	// Faults counts failures by kind.
	Faults  map[string]int64 `json:"faults,omitempty"`
	Latency Latency          `json:"latency_us"`
	// CPUPerOperation is the node's CPU time per correct response in microseconds, and NodeMemory its final resident
	// size. They are zero if unknown.
	CPUPerOperation float64 `json:"node_cpu_us_per_op,omitempty"`
	NodeMemory      int64   `json:"node_memory_bytes,omitempty"`
	// Histogram is the latencies in nanoseconds, as HdrHistogram V2, compressed, base64.
	Histogram string `json:"histogram"`
}

// Wrong returns the number of failed operations.
func (r Result) Wrong() int64 { return outcome.Operation{Errors: r.Faults}.Wrong() }

func newResult(w Workload, clients int, seen outcome.Operation, elapsed time.Duration, before, after meter.Usage) (Result, error) {
	text, err := seen.Latency.Text()
	if err != nil {
		return Result{}, err
	}
	l := seen.Latency
	r := Result{
		Workload: w.Name, Description: w.Description, Client: w.Protocol, Clients: clients, Batch: w.Batch,
		Operations: seen.Count, Seconds: elapsed.Seconds(), OpsPerSecond: float64(seen.Count) / elapsed.Seconds(),
		TooMany: seen.TooMany, Faults: map[string]int64{}, NodeMemory: after.Memory, Histogram: text,
		Latency: Latency{P50: microseconds(l.At(50)), P90: microseconds(l.At(90)), P99: microseconds(l.At(99)), P999: microseconds(l.At(99.9)),
			Max: microseconds(l.Max()), Mean: microseconds(l.Mean())},
	}
	for kind, n := range seen.Errors {
		if status, ok := strings.CutPrefix(kind, httpFault); ok {
			kind = httpFault + status[:len("200")] // drop the service's error code
		}
		r.Faults[kind] += n
	}
	if used := after.CPU - before.CPU; used > 0 && seen.Count > 0 {
		r.CPUPerOperation = microseconds(used) / float64(seen.Count)
	}
	return r, nil
}

func microseconds(d time.Duration) float64 { return float64(d) / float64(time.Microsecond) }
