package edge

import (
	"strconv"
	"time"
)

// Limits bounds what clients can make a node do. The zero value of a member
// means its default; DefaultLimits lists them.
type Limits struct {
	// BodyBytes bounds a request body; an operation may allow less. 1 MiB.
	BodyBytes int
	// BodiesBytes bounds the request bodies that are in memory at once; one more is answered
	// 429. 256 MiB.
	BodiesBytes int
	// HeaderTime and RequestTime are how long a client may take to send the header of a
	// request, and all of it: who sends slowly holds a connection for no longer. 5 s and 30 s.
	HeaderTime, RequestTime time.Duration
	// HeaderBytes bounds the header of an HTTP request. 32 KiB.
	HeaderBytes int
	// QueryBytes bounds path and query together. 8 KiB.
	QueryBytes int
	// Concurrent bounds the calls in progress; one more is answered 429. Writes may fill
	// three quarters of it, they and linearizable reads seven eighths. 4,096.
	Concurrent int
	// CoreWait is how long goroutines may wait for a core before fewer calls are let in.
	// 100 ms: a sixth of the standard election timeout, and ten times the wait with 256
	// clients that never pause. 3,000 of them reach it.
	CoreWait time.Duration
	// Wait is how long a call may take unless X-Sync-Wait says otherwise. 10 s.
	Wait time.Duration
	// StreamBatches bounds the unanswered batches of one locator stream. 16.
	StreamBatches int
	// BatchOperations bounds the operations of a batch and the names of GetMany. 1,000.
	BatchOperations int
	// AnswerBytes bounds the records that a batch is answered with: behind it no further
	// operation is begun. 64 MiB.
	AnswerBytes int
	// AnswersBytes bounds the answers in memory that clients have not taken. StreamBytes bounds those of one
	// stream, beside the one that goes on up to AnswerBytes. 256 MiB and 8 MiB.
	AnswersBytes, StreamBytes int
	// MessageBytes bounds a gRPC message. 4 MiB.
	MessageBytes int
	// StreamWorkers bounds the operations of one batch in progress. 64: decisions wait for
	// a disk and a majority, not for a core, and are packed into one raft entry when they
	// arrive together.
	StreamWorkers int
}

// DefaultLimits are the limits of a node that is told nothing else.
func DefaultLimits() Limits {
	return Limits{
		BodyBytes: 1 << 20, BodiesBytes: 256 << 20, HeaderTime: 5 * time.Second, RequestTime: 30 * time.Second, HeaderBytes: 32 << 10, QueryBytes: 8 << 10, Concurrent: 4096, CoreWait: 100 * time.Millisecond, Wait: 10 * time.Second,
		StreamBatches: 16, BatchOperations: 1000, AnswerBytes: 64 << 20, AnswersBytes: 256 << 20, StreamBytes: 8 << 20, MessageBytes: 4 << 20, StreamWorkers: 64,
	}
}

// WithDefaults fills in the members that are zero.
func (l Limits) WithDefaults() Limits {
	d := DefaultLimits()
	for _, m := range [...]struct{ have, def *int }{
		{&l.BodyBytes, &d.BodyBytes}, {&l.BodiesBytes, &d.BodiesBytes}, {&l.HeaderBytes, &d.HeaderBytes}, {&l.QueryBytes, &d.QueryBytes},
		{&l.Concurrent, &d.Concurrent}, {&l.StreamBatches, &d.StreamBatches}, {&l.BatchOperations, &d.BatchOperations}, {&l.AnswerBytes, &d.AnswerBytes},
		{&l.AnswersBytes, &d.AnswersBytes}, {&l.StreamBytes, &d.StreamBytes}, {&l.MessageBytes, &d.MessageBytes}, {&l.StreamWorkers, &d.StreamWorkers},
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

// answerTime is how long an answer may take with the request that it is for: the longest X-Sync-Wait, and as
// long as a request may take to come.
func (l Limits) answerTime() time.Duration { return l.RequestTime + 30*time.Second }

// The effective range of X-Sync-Wait (contract 1.2).
const (
	syncWaitLeast = 250 * time.Millisecond
	syncWaitMost  = 29 * time.Second
)

// syncWait reads X-Sync-Wait, in seconds; absent, unreadable or out of range
// means standard.
func syncWait(value string, standard time.Duration) time.Duration {
	if value == "" {
		return standard
	}
	seconds, err := strconv.ParseFloat(value, 64)
	if err != nil {
		return standard
	}
	// Compared before it is converted: a large float makes any Duration at all, and NaN fails both.
	if seconds >= syncWaitLeast.Seconds() && seconds <= syncWaitMost.Seconds() {
		return time.Duration(seconds * float64(time.Second))
	}
	return standard
}
