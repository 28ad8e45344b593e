package base

import (
	"errors"
	"fmt"
	"time"
)

// Errors that a node returns. One table in the API server maps them to responses.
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
	ErrTooBroad = errors.New("cluster: search too broad")
	// ErrNoSuchNode means that no node has the given ID.
	ErrNoSuchNode = errors.New("no such node")
	// ErrClosed means that the node is shutting down.
	ErrClosed = errors.New("cluster: node closed")
	// ErrUnknownQuery means that a query has no registered name, so it cannot run on another node.
	ErrUnknownQuery = errors.New("cluster: unknown query")
	// ErrStep means that a step of a move failed and can be retried.
	ErrStep = errors.New("cluster: raft membership or leadership change failed")
)

// Errors that send a request to another replica or shard.
var (
	// ErrNotLeader means that the node does not lead the shard. Nothing was changed.
	ErrNotLeader = errors.New("cluster: not the shard's leader")
	// ErrNoReplica means that a node has no replica of the shard, has one that cannot serve yet, or is unreachable.
	ErrNoReplica = errors.New("cluster: the node cannot serve the shard")
	// ErrUnknownPremise means that the leader cannot vouch for a proposal's [Premise]. Nothing was changed.
	ErrUnknownPremise = errors.New("cluster: the leader cannot vouch for the request's look-ups")
	// ErrMoved means that a split or merge has moved the subject to another shard, or is about to. Nothing was changed.
	// Requests for a subject follow the move. For callers that address a whole shard, it wraps ErrUnavailable.
	ErrMoved = fmt.Errorf("%w: its slots are moving to another shard", Retry(ErrUnavailable, time.Second))
)

// ReadOnlyRetry is the delay that accompanies ErrReadOnly.
const ReadOnlyRetry = 5 * time.Second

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
