package jobapi

import (
	"context"
	"errors"
	"time"

	"vertebra/storage/record"
)

// TimerFunc is the transaction function that runs when a record's timer, a posting created by record.Due, fires. It
// receives the cluster time and a view in which the record exists and is due. It must be pure.
//
// The mutation must clear the timer by deleting the record or by writing a version that is due later or not at all. It
// is conditional on the due version, so it takes effect exactly once despite leader changes. If the function fails or
// leaves the record due, nothing changes, and it is retried with backoff without blocking other timers.
type TimerFunc func(v record.Reader, key record.Key, now time.Time) (record.Mutation, error)

// TimerTask handles a timer that has external side effects. It reads the view and returns a [Job] that performs them.
// The task itself must be pure.
type TimerTask func(v record.Reader, key record.Key, now time.Time) (Job, error)

// Job performs a timer's side effects and returns the function that records their result. It runs on the shard's leader
// with no view open, one at a time per record, and a later leader may repeat it. It must return when its context
// expires.
type Job func(ctx context.Context) TimerFunc

// TaskKind is a class of jobs with its own concurrency limit per shard, so that a slow class cannot starve the others.
type TaskKind struct {
	Name string
	// MaxConcurrent is the limit on concurrent jobs per shard; 0 means 64.
	MaxConcurrent int
}

// ErrLater is returned by a TimerTask to be called again shortly. It does not count as a failure.
var ErrLater = errors.New("cluster: the task is not to be begun yet")

// ErrTimersLeft means that due timers remained when the wait timed out.
var ErrTimersLeft = errors.New("cluster: timers that are due have not all run")
