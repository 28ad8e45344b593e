package logs

import (
	"bytes"
	"io"
	"sync"
	"time"
)

const (
	// queueBytes is the queue's capacity in bytes, enough for several minutes of normal logging.
	queueBytes = 1 << 20
	// retryInterval is the retry interval after a failed write, such as to a broken pipe or a full disk.
	retryInterval = 500 * time.Millisecond
	// flushTime limits how long Close waits for queued lines to be written.
	flushTime = 500 * time.Millisecond
)

// Queue is a non-blocking writer for standard output or standard error. Raft, gossip and request handlers all log, so a
// stalled reader must not block them. A single goroutine drains the queue. If the output is blocked, queued lines are
// kept until it recovers, and lines that do not fit are dropped and counted.
type Queue struct {
	to      io.Writer
	wake    chan struct{}      // signals that lines are queued
	flushes chan chan struct{} // flush requests, each closed once earlier lines are written
	end     chan struct{}

	mu      sync.Mutex
	queued  []byte
	dropped uint64 // total lines dropped
	// If set, resumed is called with the number of dropped lines once the lines before them are written.
	resumed func(missing uint64)
}

// NewQueue returns a queue that writes to the given writer until it is closed.
func NewQueue(to io.Writer) *Queue {
	q := &Queue{to: to, wake: make(chan struct{}, 1), flushes: make(chan chan struct{}), end: make(chan struct{})}
	go q.run()
	return q
}

// Write queues one or more complete lines, or drops them if the queue is full. It never returns an error.
func (q *Queue) Write(lines []byte) (int, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.queued)+len(lines) > queueBytes {
		q.dropped += uint64(max(bytes.Count(lines, []byte("\n")), 1))
		return len(lines), nil
	}
	q.queued = append(q.queued, lines...)
	select {
	case q.wake <- struct{}{}:
	default:
	}
	return len(lines), nil
}

// Dropped returns the total number of dropped lines, or 0 if q is nil.
func (q *Queue) Dropped() uint64 {
	if q == nil {
		return 0
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.dropped
}

// OnResumed sets a function to call with the number of dropped lines each time that output resumes.
func (q *Queue) OnResumed(notify func(missing uint64)) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.resumed = notify
}

// Close waits up to flushTime for queued lines to be written. The goroutine exits once any blocked write returns.
func (q *Queue) Close() {
	late := time.After(flushTime)
	written := make(chan struct{})
	select {
	case q.flushes <- written:
		select {
		case <-written:
		case <-late:
		}
	case <-late:
	}
	close(q.end)
}

func (q *Queue) run() {
	var batch []byte // swapped with q.queued to reuse both buffers
	reported := uint64(0)
	for {
		var written chan struct{}
		select {
		case <-q.wake:
		case written = <-q.flushes:
		case <-q.end:
			return
		}
		for {
			q.mu.Lock()
			batch, q.queued = q.queued, batch[:0]
			dropped, resumed := q.dropped, q.resumed
			q.mu.Unlock()
			if len(batch) == 0 {
				break
			}
			if !q.write(batch) {
				return
			}
			if dropped > reported && resumed != nil {
				resumed(dropped - reported)
				reported = dropped
			}
		}
		if written != nil {
			close(written)
		}
	}
}

// write retries until the whole batch is written. It returns false if the queue is closed first.
func (q *Queue) write(batch []byte) bool {
	for {
		n, _ := q.to.Write(batch) // every error is retried
		if batch = batch[n:]; len(batch) == 0 {
			return true
		}
		select {
		case <-time.After(retryInterval):
		case <-q.end:
			return false
		}
	}
}
