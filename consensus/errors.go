package consensus

import (
	"errors"
	"fmt"
	"time"
)

// Errors returned by this package. All except ErrOutcomeUnknown mean that the operation had, and will have, no effect.
var (
	// ErrOutcomeUnknown indicates that the payload was proposed and may or may not be committed. Retry with the same
	// request ID.
	ErrOutcomeUnknown = errors.New("consensus: outcome unknown")
	// ErrOverloaded indicates that the proposal queue is full. See [OverloadedError].
	ErrOverloaded = errors.New("consensus: overloaded")
	// ErrTooLarge indicates that a payload does not fit in one entry.
	ErrTooLarge = errors.New("consensus: payload too large")
	// ErrNotLeader indicates that this node is not the leader. See [NotLeaderError].
	ErrNotLeader = errors.New("consensus: not the leader")
	// ErrNotConfirmed indicates that a majority did not confirm this node's leadership in time.
	ErrNotConfirmed = errors.New("consensus: leadership not proved")
	// ErrClosed indicates that the group is closed.
	ErrClosed = errors.New("consensus: group closed")
	// ErrFailed indicates that the group stopped because its log or state machine failed.
	ErrFailed = errors.New("consensus: group failed")
	// ErrCorrupt indicates that an entry or stored value cannot be decoded.
	ErrCorrupt = errors.New("consensus: corrupt entry")
	// ErrNotRestored indicates that StateMachine.Restore failed. A retry may succeed.
	ErrNotRestored = errors.New("consensus: state not restored")
	// ErrLogLost indicates that the log lacks entries that the state or a snapshot shows to be committed.
	ErrLogLost = errors.New("consensus: log lost entries")
)

// DivergedError reports that the leader's log conflicts with entries that this replica knows to be committed, or that
// the group has reused a term. This happens only if disks were rolled back, and acknowledged writes may have been lost.
// The local log and state are left intact. The error is wrapped together with [ErrFailed].
type DivergedError struct {
	// Committed is the last entry that is known to be committed here.
	Committed uint64
}

// Error implements error.
func (e *DivergedError) Error() string {
	return fmt.Sprintf("consensus: the group has diverged from this replica, which committed entries up to %d", e.Committed)
}

// NotLeaderError identifies the last known leader. Its fields are empty if none is known. It wraps [ErrNotLeader].
type NotLeaderError struct {
	LeaderID, LeaderAddress string
}

// Error implements error.
func (e *NotLeaderError) Error() string {
	if e.LeaderID == "" {
		return ErrNotLeader.Error() + "; no leader known"
	}
	return fmt.Sprintf("%v; the leader is %s at %s", ErrNotLeader, e.LeaderID, e.LeaderAddress)
}

// Unwrap returns ErrNotLeader.
func (e *NotLeaderError) Unwrap() error { return ErrNotLeader }

// OverloadedError suggests a delay before retrying. It wraps [ErrOverloaded].
type OverloadedError struct{ RetryAfter time.Duration }

// Error implements error.
func (e *OverloadedError) Error() string {
	return fmt.Sprintf("%v; retry after %v", ErrOverloaded, e.RetryAfter)
}

// Unwrap returns ErrOverloaded.
func (e *OverloadedError) Unwrap() error { return ErrOverloaded }

func outcomeUnknown(cause error) error { return fmt.Errorf("%w: %w", ErrOutcomeUnknown, cause) }
