package edge

import (
	"strconv"
	"time"
)

// Limits bounds the resources that clients can use. A zero field takes its value from defaultLimits.
type Limits struct {
	// BodyBytes limits a request body. An operation may allow less.
	BodyBytes int
	// BodiesBytes limits all request bodies in memory. Further requests get 429.
	BodiesBytes int
	// HeaderTime and RequestTime limit how long a client may take to send the headers and the whole request.
	HeaderTime, RequestTime time.Duration
	// HeaderBytes limits the headers of a request.
	HeaderBytes int
	// QueryBytes limits the path and query together.
	QueryBytes int
	// Concurrent limits the reads in progress, and separately the writes. Further reads get 429, and linearizable ones
	// may use seven eighths of it. Twice as many writes may wait.
	Concurrent int
	// CoreWait is the scheduling latency above which requests are shed. The default is a sixth of the standard election
	// timeout.
	CoreWait time.Duration
	// Wait is the timeout of a request without X-Sync-Wait.
	Wait time.Duration
	// StreamBatches limits the outstanding batches of one locator stream.
	StreamBatches int
	// BatchOperations limits the operations of a batch and the numbers in GetMany.
	BatchOperations int
	// ResponseBytes is the response size at which a batch starts no further operations.
	ResponseBytes int
	// TotalResponseBytes limits all unread responses in memory. StreamBytes limits those of one stream, except for one that
	// may grow to ResponseBytes.
	TotalResponseBytes, StreamBytes int
	// MessageBytes limits a gRPC message.
	MessageBytes int
	// StreamWorkers limits the concurrent operations of one batch. It can exceed the number of cores, because writes
	// mostly wait for replication and concurrent ones share a raft entry.
	StreamWorkers int
}

// defaultLimits returns the default limits.
func defaultLimits() Limits {
	return Limits{
		BodyBytes: 1 << 20, BodiesBytes: 256 << 20, HeaderTime: 5 * time.Second, RequestTime: 30 * time.Second, HeaderBytes: 32 << 10, QueryBytes: 8 << 10, Concurrent: 4096, CoreWait: 100 * time.Millisecond, Wait: 10 * time.Second,
		StreamBatches: 16, BatchOperations: 1000, ResponseBytes: 64 << 20, TotalResponseBytes: 256 << 20, StreamBytes: 8 << 20, MessageBytes: 4 << 20, StreamWorkers: 64,
	}
}

// WithDefaults fills in the fields that are zero.
func (l Limits) WithDefaults() Limits {
	d := defaultLimits()
	for _, m := range [...]struct{ have, def *int }{
		{&l.BodyBytes, &d.BodyBytes}, {&l.BodiesBytes, &d.BodiesBytes}, {&l.HeaderBytes, &d.HeaderBytes}, {&l.QueryBytes, &d.QueryBytes},
		{&l.Concurrent, &d.Concurrent}, {&l.StreamBatches, &d.StreamBatches}, {&l.BatchOperations, &d.BatchOperations}, {&l.ResponseBytes, &d.ResponseBytes},
		{&l.TotalResponseBytes, &d.TotalResponseBytes}, {&l.StreamBytes, &d.StreamBytes}, {&l.MessageBytes, &d.MessageBytes}, {&l.StreamWorkers, &d.StreamWorkers},
	} {
		if *m.have == 0 {
			*m.have = *m.def
		}
	}
	for _, m := range [...]struct{ have, def *time.Duration }{
		{&l.Wait, &d.Wait}, {&l.CoreWait, &d.CoreWait}, {&l.HeaderTime, &d.HeaderTime}, {&l.RequestTime, &d.RequestTime},
	} {
		if *m.have == 0 {
			*m.have = *m.def
		}
	}
	return l
}

// writeTimeout returns the write timeout: the time to receive a request plus the longest X-Sync-Wait.
func (l Limits) writeTimeout() time.Duration { return l.RequestTime + 30*time.Second }

// The valid range of X-Sync-Wait.
const (
	minSyncWait = 250 * time.Millisecond
	maxSyncWait = 29 * time.Second
)

// syncWait parses X-Sync-Wait, in seconds. It returns standard if the value is absent, invalid or out of range.
func syncWait(value string, standard time.Duration) time.Duration {
	if value == "" {
		return standard
	}
	seconds, err := strconv.ParseFloat(value, 64)
	if err != nil {
		return standard
	}
	// Compare before converting, which could overflow. NaN fails both comparisons.
	if seconds >= minSyncWait.Seconds() && seconds <= maxSyncWait.Seconds() {
		return time.Duration(seconds * float64(time.Second))
	}
	return standard
}
