package transport

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// Errors returned by this package. Only a locally generated ErrPeerDown, ErrPeerBusy or ErrTooLarge guarantees that the
// peer did not receive the message.
var (
	// ErrPeerDown indicates that there is no connection and that the current or a recent dial failed.
	ErrPeerDown = errors.New("transport: peer is down")
	// ErrPeerBusy indicates that a queue on this node or the peer is full.
	ErrPeerBusy = errors.New("transport: peer is busy")
	// ErrPeerLost indicates that the connection closed before the response arrived.
	ErrPeerLost = errors.New("transport: connection to the peer lost")
	// ErrTimeout indicates that a connected peer did not respond in time.
	ErrTimeout = errors.New("transport: no answer in time")
	// ErrWrongPeer indicates that the peer's identity is not the expected one. See [WrongPeerError].
	ErrWrongPeer = errors.New("transport: wrong peer")
	// ErrUnknownGroup indicates that the peer does not have the group open.
	ErrUnknownGroup = errors.New("transport: group unknown to the peer")
	// ErrGroupExists indicates that the group is already registered on this node.
	ErrGroupExists = errors.New("transport: group exists")
	// ErrUnsupported indicates that the peer does not support this kind of message.
	ErrUnsupported = errors.New("transport: kind of message unknown to the peer")
	// ErrTooLarge indicates that a message exceeds its size limit.
	ErrTooLarge = errors.New("transport: message too large")
	// ErrInsecure indicates a connection without TLS to or from another machine.
	ErrInsecure = errors.New("transport: no plain connection beyond this machine")
	// ErrCorrupt indicates a malformed frame. The connection is closed.
	ErrCorrupt = errors.New("transport: corrupt frame")
	// ErrClosed indicates that the Node or Group is closed.
	ErrClosed = errors.New("transport: closed")
	// ErrRemote indicates that the peer's handler failed. See [RemoteError].
	ErrRemote = errors.New("transport: the peer failed")
)

// WrongPeerError holds the expected and actual identity of a peer. It wraps [ErrWrongPeer].
type WrongPeerError struct {
	Want, Got raft.ServerID
	Reason    string
}

// Error implements error.
func (e *WrongPeerError) Error() string {
	return fmt.Sprintf("%v: want %q, got %q: %s", ErrWrongPeer, e.Want, e.Got, e.Reason)
}

// Unwrap returns ErrWrongPeer.
func (e *WrongPeerError) Unwrap() error { return ErrWrongPeer }

// RemoteError is the text of an error at the peer. It wraps ErrRemote.
type RemoteError struct{ Text string }

// Error implements error.
func (e *RemoteError) Error() string { return ErrRemote.Error() + ": " + e.Text }

// Unwrap returns ErrRemote.
func (e *RemoteError) Unwrap() error { return ErrRemote }

// rejectReason is the reason why a peer rejected a frame. The numbers are part of the protocol.
type rejectReason byte

const (
	rejectedNothing rejectReason = iota
	rejectedUnknownGroup
	rejectedBusy
	rejectedClosed
	rejectedUnsupported
	rejectedFailed
	refusals // number of reasons
)

func (r rejectReason) String() string {
	names := [...]string{"none", "unknown group", "busy", "closed", "unsupported", "failed"}
	if int(r) >= len(names) {
		return fmt.Sprintf("refusal %d", byte(r))
	}
	return names[r]
}
