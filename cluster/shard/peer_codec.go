package shard

import (
	"encoding/binary"
	"errors"
	"time"

	"vertebra/storage/record"
)

// ErrPeerCodec means that a peer sent a malformed message.
var ErrPeerCodec = errors.New("cluster: malformed message from a peer")

// RPCStatus is the status byte that starts an RPC response. Its values are part of the wire format.
type RPCStatus byte

const (
	// StatusOK means success.
	StatusOK RPCStatus = iota + 1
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
)

// statusErrors maps statuses to errors. An error is sent as the first status that matches.
var statusErrors = []struct {
	verdict RPCStatus
	err     error
}{
	{StatusOutcomeUnknown, ErrOutcomeUnknown},
	{statusOverloaded, ErrOverloaded},
	{statusTooLarge, record.ErrTooLarge},
	{StatusNotLeader, ErrNotLeader},
	{statusStale, ErrStale},
	{statusBadPosition, ErrBadPosition},
	{statusMisplaced, record.ErrMisplaced},
	{statusTooBroad, ErrTooBroad},
	{statusCollected, record.ErrCollected},
	{statusNoReplica, ErrNoReplica},
	{statusReadOnly, ErrReadOnly},
	{statusMoved, ErrMoved},
}

// statusOf returns the status for err.
func statusOf(err error) RPCStatus {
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

// err returns the error for the status, or nil for success.
func (v RPCStatus) err() error {
	if v == StatusOK {
		return nil
	}
	for _, known := range statusErrors {
		switch {
		case known.verdict != v:
		case v == statusOverloaded:
			return Retry(ErrOverloaded, time.Second)
		case v == statusReadOnly:
			return Retry(ErrReadOnly, readOnlyRetry)
		default:
			return known.err
		}
	}
	return Retry(ErrUnavailable, time.Second)
}

// appendResult encodes the result of a proposal.
func appendResult(b []byte, r record.Result) []byte {
	b = binary.AppendUvarint(b, r.Index)
	b = binary.AppendUvarint(b, uint64(r.Ordinal))
	b = binary.AppendUvarint(b, r.ReplayIndex)
	switch {
	case r.Conflict != nil:
		// The conflicting key is omitted, since the caller just retries.
		return binary.AppendUvarint(append(b, 'c'), r.Conflict.CurrentVersion)
	case r.Replay != nil:
		return r.Replay.AppendBinary(append(b, 'r'))
	}
	return append(b, 'd')
}

// decodeResult is the inverse of appendResult.
func decodeResult(b []byte) (r record.Result, err error) {
	var ordinal uint64
	for _, field := range []*uint64{&r.Index, &ordinal, &r.ReplayIndex} {
		v, n := binary.Uvarint(b)
		if n <= 0 {
			return record.Result{}, ErrPeerCodec
		}
		*field, b = v, b[n:]
	}
	r.Ordinal = int(ordinal)
	if len(b) == 0 {
		return record.Result{}, ErrPeerCodec
	}
	kind, b := b[0], b[1:]
	switch kind {
	case 'd':
		if len(b) != 0 {
			return record.Result{}, ErrPeerCodec
		}
	case 'c':
		have, n := binary.Uvarint(b)
		if n <= 0 || n != len(b) {
			return record.Result{}, ErrPeerCodec
		}
		r.Conflict = &record.Conflict{CurrentVersion: have}
	case 'r':
		outcome, err := record.DecodeOutcome(b)
		if err != nil {
			return record.Result{}, errors.Join(ErrPeerCodec, err)
		}
		r.Replay = &outcome
	default:
		return record.Result{}, ErrPeerCodec
	}
	return r, nil
}

// The kinds of RPC between nodes. The values are part of the wire format and must not change between releases.
const (
	// CallProve has a leader confirm its leadership and return its visible index.
	CallProve byte = 1
	// CallPropose has a leader replicate a command.
	CallPropose byte = 2
	// CallSettle waits until a node has caught up with all acknowledged writes in every shard.
	CallSettle byte = 3
	// CallVisible fetches the visible indexes of the shards that a node leads; see roundBatcher.
	CallVisible byte = 4
	// CallTurn and CallTurnEnd acquire and release a [Turn].
	CallTurn    byte = 5
	CallTurnEnd byte = 6
	// CallView, CallRead and CallSearch read from a remote replica.
	CallView   byte = 7
	CallRead   byte = 8
	CallSearch byte = 9
	// CallDrain waits until a leader has run all due timers.
	CallDrain byte = 10
	// CallDeliver waits until a leader has delivered its pending events.
	CallDeliver byte = 11
	// CallExchange fetches a node's payload for a periodic exchange.
	CallExchange byte = 12
	// CallProposeAll is the batch form of CallPropose. It carries no turns.
	CallProposeAll byte = 13
	// CallClock reads a node's wall clock; see OtherClocks.
	CallClock byte = 14
	// CallHintedView is like CallView, but lists the records to prefetch.
	CallHintedView byte = 15
	// The following RPCs use JSON and serve administration and placement.
	CallJoin     byte = 16
	CallGroups   byte = 17
	CallOpen     byte = 18
	CallStep     byte = 19
	CallChecksum byte = 20
	CallOutbox   byte = 21
	// CallHistory fetches the tail of a leader's log; see HistoryRequest.
	CallHistory byte = 22
	// CallSplit fetches a node's claims and checks whether its replica is ready to split.
	CallSplit byte = 23
	// CallMerge asks a node whether its replicas are ready for the next step of a merge.
	CallMerge byte = 24
	// CallWalk fetches the next page of subjects in a snapshot.
	CallWalk byte = 25
	// CallRelay has a node forward another RPC, to a server that the caller cannot reach.
	CallRelay byte = 29
	// CallBackup carries all requests from the backup coordinator; see package backup.
	CallBackup byte = 30
	// CallMeasure has a node measure the bandwidth of some of its links.
	CallMeasure byte = 31
	// CallSilence asks a node about its replicas and its contact with their members.
	CallSilence byte = 32
	// CallRestored asks a node what it was restored from. Only a node whose restored cluster has yet to form sends it.
	CallRestored byte = 33
	// CallCopy fetches the [CopyClaim] of a node's replica.
	CallCopy byte = 36
	// CallSlowRequests fetches a node's recent slow requests.
	CallSlowRequests byte = 40
	// CallPromise asks a voter for promises, from which read leases are made.
	CallPromise byte = 48
	// CallHolders asks a voter to whom it has promises.
	CallHolders byte = 49
	// CallTables fetches the log index from which some tables of the control group have not changed.
	CallTables byte = 50
)

// EncodeResponse builds an RPC response: the status for err, followed by body if err is nil.
func EncodeResponse(body []byte, err error) ([]byte, error) {
	if err != nil {
		body = nil
	}
	return append([]byte{byte(statusOf(err))}, body...), nil
}

// MaxCallBytes limits an RPC message. It fits the largest record with its metadata.
const MaxCallBytes = 2 << 20
