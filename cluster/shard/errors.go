package shard

import (
	"errors"
	"fmt"
	"time"

	"vertebra/cluster/shard/candidates"
)

// Errors returned by this package. One table in the API server maps them to responses.
var (
	// ErrUnavailable means that the shard has no confirmed leader. Nothing was changed.
	ErrUnavailable = errors.New("cluster: shard unavailable")
	// ErrOverloaded means that a queue is full. Nothing was changed.
	ErrOverloaded = errors.New("cluster: overloaded")
	// ErrReadOnly means that every node that could accept the write is short of disk space. Nothing was changed.
	ErrReadOnly = errors.New("cluster: read-only, the disk is full")
	// ErrOutcomeUnknown means that the change was proposed and may or may not commit. Retry with the same request ID,
	// and never treat it as a failure.
	ErrOutcomeUnknown = errors.New("cluster: outcome unknown")
	// ErrContended means that the transaction repeatedly conflicted with other writers. Nothing was changed.
	ErrContended = errors.New("cluster: too many conflicting writers")
	// ErrStale means that no reachable replica is fresh enough.
	ErrStale = errors.New("cluster: no replica is fresh enough")
	// ErrBadPosition means that a position is malformed or was not issued by this cluster.
	ErrBadPosition = errors.New("cluster: malformed position")
	// ErrTooBroad means that a search exceeded its limit of candidates.
	ErrTooBroad = candidates.ErrTooBroad
	// ErrNoSuchNode means that no node has the given ID.
	ErrNoSuchNode = errors.New("no such node")
	// ErrClosed means that the node is shutting down.
	ErrClosed = errors.New("cluster: node closed")
)

// RetryError wraps ErrUnavailable, ErrOverloaded, ErrReadOnly or ErrContended with how long a
// caller should wait before it tries again.
type RetryError struct {
	Err   error
	After time.Duration
}

// Error implements error.
func (e *RetryError) Error() string { return fmt.Sprintf("%v; retry after %v", e.Err, e.After) }

// Unwrap returns the wrapped error.
func (e *RetryError) Unwrap() error { return e.Err }

// Retry wraps an error with how long a caller should wait.
func Retry(err error, after time.Duration) error { return &RetryError{Err: err, After: after} }
