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
	// ErrBusy means that the source has reached its limit of snapshots or pulls. See RemoteError.RetryAfter.
	ErrBusy = errors.New("transfer: source is busy")
	// ErrNoShard means that the source has no replica of the shard. SourceConfig.Insecure returns it.
	ErrNoShard = errors.New("transfer: no such shard")
	// ErrBehind means that the source has not applied the requested index. See RemoteError.Index.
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
	// ErrSlow means that the receiver has left a source for a faster one. See [PullRequest.IsSlow].
	ErrSlow = errors.New("transfer: source is slow")
	// ErrProtocol means that the peer violated the protocol.
	ErrProtocol = errors.New("transfer: protocol violation")
)

// wireErrors lists the errors that a source can send. The index is the wire code, so only append to it.
var wireErrors = [...]error{ErrFailed, ErrBusy, ErrNoShard, ErrBehind, ErrReplaced, ErrClosed, ErrVersion, ErrStalled}

// RemoteError is an error sent by the source.
type RemoteError struct {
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
func (e *RemoteError) Error() string {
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
func (e *RemoteError) Unwrap() error { return e.Reason }

// toRemoteError converts err to the form that is sent to the receiver.
func toRemoteError(err error) *RemoteError {
	if refused, ok := errors.AsType[*RemoteError](err); ok {
		return refused
	}
	if errors.Is(err, context.Canceled) { // the node is shutting down
		return &RemoteError{Reason: ErrClosed}
	}
	for _, reason := range wireErrors {
		if errors.Is(err, reason) {
			return &RemoteError{Reason: reason}
		}
	}
	return &RemoteError{Reason: ErrFailed, Text: err.Error()}
}

// maxText limits the encoded length of RemoteError.Text.
const maxText = 1 << 10

func (e *RemoteError) encode() []byte {
	var code byte
	for n, reason := range wireErrors {
		if e.Reason == reason {
			code = byte(n)
		}
	}
	b := binary.AppendUvarint([]byte{code}, uint64(max(0, e.RetryAfter.Milliseconds())))
	b = binary.AppendUvarint(b, e.Index)
	return append(b, e.Text[:min(len(e.Text), maxText)]...)
}

// decodeRemoteError is the inverse of encode. An unknown code, which a newer source may send, becomes ErrFailed.
func decodeRemoteError(b []byte) error {
	if len(b) == 0 {
		return fmt.Errorf("%w: empty refusal", ErrProtocol)
	}
	e := &RemoteError{Reason: ErrFailed}
	if int(b[0]) < len(wireErrors) {
		e.Reason = wireErrors[b[0]]
	}
	var numbers [2]uint64
	rest, ok := decodeUvarints(b[1:], numbers[:])
	if !ok {
		return fmt.Errorf("%w: refusal", ErrProtocol)
	}
	e.RetryAfter = time.Duration(min(numbers[0], uint64(time.Hour/time.Millisecond))) * time.Millisecond
	e.Index, e.Text = numbers[1], string(rest)
	return e
}
