package rpc

import (
	"encoding/json"
	"errors"
	"time"

	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// ErrPeerCodec means that a peer sent a malformed message.
var ErrPeerCodec = errors.New("cluster: malformed message from a peer")

// Status is the status byte that starts an RPC response. Its values are part of the wire format.
type Status byte

const (
	// StatusOK means success.
	StatusOK Status = iota + 1
	// StatusNotLeader means that the node is not the leader and did nothing.
	StatusNotLeader
	statusOverloaded
	// StatusUnavailable means that the node cannot serve the request now.
	StatusUnavailable
	// StatusOutcomeUnknown means that the command was proposed and may or may not commit.
	StatusOutcomeUnknown
	statusTooLarge
	statusStale
	statusBadPosition
	statusMisplaced
	statusTooBroad
	statusNoReplica
	statusReadOnly
	statusCollected
	statusMoved
	statusUnknownPremise
)

// statusErrors maps statuses to errors. An error is sent as the first status that matches.
var statusErrors = []struct {
	verdict Status
	err     error
}{
	{StatusOutcomeUnknown, base.ErrOutcomeUnknown},
	{statusOverloaded, base.ErrOverloaded},
	{statusTooLarge, record.ErrTooLarge},
	{StatusNotLeader, base.ErrNotLeader},
	{statusStale, base.ErrStale},
	{statusBadPosition, base.ErrBadPosition},
	{statusMisplaced, record.ErrMisplaced},
	{statusTooBroad, base.ErrTooBroad},
	{statusCollected, record.ErrCollected},
	{statusNoReplica, base.ErrNoReplica},
	{statusReadOnly, base.ErrReadOnly},
	{statusMoved, base.ErrMoved},
	{statusUnknownPremise, base.ErrUnknownPremise},
}

// statusOf returns the status for err.
func statusOf(err error) Status {
	if err == nil {
		return StatusOK
	}
	for _, v := range statusErrors {
		if errors.Is(err, v.err) {
			return v.verdict
		}
	}
	return StatusUnavailable
}

// Err returns the error for the status, or nil for success.
func (v Status) Err() error {
	if v == StatusOK {
		return nil
	}
	for _, known := range statusErrors {
		switch {
		case known.verdict != v:
		case v == statusOverloaded:
			return base.Retry(base.ErrOverloaded, time.Second)
		case v == statusReadOnly:
			return base.Retry(base.ErrReadOnly, base.ReadOnlyRetry)
		default:
			return known.err
		}
	}
	return base.Retry(base.ErrUnavailable, time.Second)
}

// EncodeResponse builds an RPC response: the status for err, followed by body if err is nil.
func EncodeResponse(body []byte, err error) ([]byte, error) {
	if err != nil {
		body = nil
	}
	return append([]byte{byte(statusOf(err))}, body...), nil
}

// HandleJSON decodes a JSON request, calls the handler and encodes its result.
func HandleJSON[Q, A any](req []byte, handle func(Q) (A, error)) ([]byte, error) {
	var q Q
	if err := json.Unmarshal(req, &q); err != nil {
		return nil, ErrPeerCodec
	}
	a, err := handle(q)
	if err != nil {
		return nil, err
	}
	return json.Marshal(a)
}
