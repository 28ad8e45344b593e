package transfer

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"
)

// Errors of this package, for use with errors.Is. None contains shard data.
var (
	// ErrBusy means that the source has reached its limit of snapshots or pulls. See RefusedError.RetryAfter.
	ErrBusy = errors.New("transfer: source is busy")
	// ErrNoShard means that the source has no replica of the shard. SourceConfig.Open returns it.
	ErrNoShard = errors.New("transfer: no such shard")
	// ErrBehind means that the source has not applied the requested index. See RefusedError.Index.
	ErrBehind = errors.New("transfer: source is behind")
	// ErrReplaced means that the same receiver has started another pull of the same shard.
	ErrReplaced = errors.New("transfer: replaced by another pull")
	// ErrClosed means that the source was closed.
	ErrClosed = errors.New("transfer: source is closed")
	// ErrVersion means that the peer uses a different protocol version.
	ErrVersion = errors.New("transfer: unknown version of the protocol")
	// ErrFailed means that the source could not create the snapshot or one of its parts.
	ErrFailed = errors.New("transfer: source failed")
	// ErrStalled means that the source is reachable but its disk reads are hanging.
	ErrStalled = errors.New("transfer: source makes no progress")

	// ErrLost means that the connection broke or timed out.
	ErrLost = errors.New("transfer: connection lost")
	// ErrProtocol means that the peer violated the protocol.
	ErrProtocol = errors.New("transfer: protocol violation")
)

// refusals lists the errors that a source can send. The index is the wire code, so only append to it.
var refusals = [...]error{ErrFailed, ErrBusy, ErrNoShard, ErrBehind, ErrReplaced, ErrClosed, ErrVersion, ErrStalled}

// RefusedError is an error sent by the source.
type RefusedError struct {
	// Reason is one of this package's errors.
	Reason error
	// RetryAfter is the suggested delay before a retry, or 0 if unknown.
	RetryAfter time.Duration
	// Index is the source's applied index. It is set with ErrBehind.
	Index uint64
	// Text gives details. It is set with ErrFailed.
	Text string
}

// Error implements error.
func (e *RefusedError) Error() string {
	switch {
	case e.Reason == ErrBusy:
		return fmt.Sprintf("%v: retry after %v", e.Reason, e.RetryAfter)
	case e.Reason == ErrBehind:
		return fmt.Sprintf("%v: applied %d", e.Reason, e.Index)
	case e.Text != "":
		return fmt.Sprintf("%v: %s", e.Reason, e.Text)
	}
	return e.Reason.Error()
}

// Unwrap returns the reason.
func (e *RefusedError) Unwrap() error { return e.Reason }

// refusalOf converts err to the form that is sent to the receiver.
func refusalOf(err error) *RefusedError {
	if refused, ok := errors.AsType[*RefusedError](err); ok {
		return refused
	}
	if errors.Is(err, context.Canceled) { // the node is shutting down
		return &RefusedError{Reason: ErrClosed}
	}
	for _, reason := range refusals {
		if errors.Is(err, reason) {
			return &RefusedError{Reason: reason}
		}
	}
	return &RefusedError{Reason: ErrFailed, Text: err.Error()}
}

// maxText limits the encoded length of RefusedError.Text.
const maxText = 1 << 10

func (e *RefusedError) encode() []byte {
	var code byte
	for n, reason := range refusals {
		if e.Reason == reason {
			code = byte(n)
		}
	}
	b := binary.AppendUvarint([]byte{code}, uint64(max(0, e.RetryAfter.Milliseconds())))
	b = binary.AppendUvarint(b, e.Index)
	return append(b, e.Text[:min(len(e.Text), maxText)]...)
}

// decodeRefusal is the inverse of encode. An unknown code, which a newer source may send, becomes ErrFailed.
func decodeRefusal(b []byte) error {
	if len(b) == 0 {
		return fmt.Errorf("%w: empty refusal", ErrProtocol)
	}
	e := &RefusedError{Reason: ErrFailed}
	if int(b[0]) < len(refusals) {
		e.Reason = refusals[b[0]]
	}
	var numbers [2]uint64
	rest, ok := cutUvarints(b[1:], numbers[:])
	if !ok {
		return fmt.Errorf("%w: refusal", ErrProtocol)
	}
	e.RetryAfter = time.Duration(min(numbers[0], uint64(time.Hour/time.Millisecond))) * time.Millisecond
	e.Index, e.Text = numbers[1], string(rest)
	return e
}
