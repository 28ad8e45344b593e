package outcome

import (
	"math"
	"time"
)

// RequestSummary describes the requests of one loop. The percentiles are of those that succeeded.
type RequestSummary struct {
	Succeeded int `json:"succeeded"`
	// Rejected requests got 429 with Retry-After. Failed ones got another error, or could not be sent.
	Rejected int           `json:"rejected"`
	Failed   int           `json:"failed"`
	P50      time.Duration `json:"p50"`
	P99      time.Duration `json:"p99"`
	Max      time.Duration `json:"max"`
}

// Unserved returns the number of requests that failed or were rejected.
func (s RequestSummary) Unserved() int { return s.Failed + s.Rejected }

// Estimate returns the value of a percentile in milliseconds, or NaN if it rests on too few requests.
func (s RequestSummary) Estimate(value time.Duration, percentile float64) float64 {
	if !Supports(int64(s.Succeeded), percentile) {
		return math.NaN()
	}
	return float64(value) / float64(time.Millisecond)
}

// Tail returns the estimate of the 99th percentile.
func (s RequestSummary) Tail() float64 { return s.Estimate(s.P99, 99) }

// CentreReadings describes the reads, exact searches and writes in one data centre.
type CentreReadings struct {
	Centre   string         `json:"centre"`
	Reads    RequestSummary `json:"reads"`
	Searches RequestSummary `json:"searches"`
	Writes   RequestSummary `json:"writes"`
}

// Readings describes all the reads of one phase. Centres is set for a run across data centres.
type Readings struct {
	RequestSummary
	Centres []CentreReadings `json:"centres,omitempty"`
}

// FailedReads returns the number of reads and searches that failed or were rejected.
func (r Readings) FailedReads() int {
	count := r.Unserved()
	for _, c := range r.Centres {
		count += c.Searches.Unserved()
	}
	return count
}
