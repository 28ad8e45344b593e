package shard

import (
	"encoding/binary"
	"errors"
	"time"

	"vertebra/storage"
	"vertebra/storage/record"
)

// ErrPeerCodec means that a peer sent a malformed message.
var ErrPeerCodec = errors.New("cluster: malformed message from a peer")

// Verdict is the status byte that starts an RPC response. Its values are part of the wire format.
type Verdict byte

const (
	// VerdictDone means success.
	VerdictDone Verdict = iota + 1
	// VerdictNotLeader means that the node is not the leader and did nothing.
	VerdictNotLeader
	verdictOverloaded
	// VerdictUnavailable means that the node cannot serve the request now.
	VerdictUnavailable
	// VerdictUnknown means that the command was proposed and may or may not commit.
	VerdictUnknown
	verdictTooLarge
	verdictStale
	verdictBadPosition
	verdictMisplaced
	verdictTooBroad
	verdictNotHeld
	verdictReadOnly
	verdictCollected
	verdictMoved
)

// verdicts maps statuses to errors. An error is sent as the first status that matches.
var verdicts = []struct {
	verdict Verdict
	err     error
}{
	{VerdictUnknown, ErrOutcomeUnknown},
	{verdictOverloaded, ErrOverloaded},
	{verdictTooLarge, record.ErrTooLarge},
	{VerdictNotLeader, ErrNotLeader},
	{verdictStale, ErrStale},
	{verdictBadPosition, ErrBadPosition},
	{verdictMisplaced, storage.ErrMisplaced},
	{verdictTooBroad, ErrTooBroad},
	{verdictCollected, storage.ErrCollected},
	{verdictNotHeld, ErrNotHeld},
	{verdictReadOnly, ErrReadOnly},
	{verdictMoved, ErrMoved},
}

// verdictOf returns the status for err.
func verdictOf(err error) Verdict {
	if err == nil {
		return VerdictDone
	}
	for _, v := range verdicts {
		if errors.Is(err, v.err) {
			return v.verdict
		}
	}
	return VerdictUnavailable
}

// err returns the error for the status, or nil for success.
func (v Verdict) err() error {
	if v == VerdictDone {
		return nil
	}
	for _, known := range verdicts {
		switch {
		case known.verdict != v:
		case v == verdictOverloaded:
			return Retry(ErrOverloaded, time.Second)
		case v == verdictReadOnly:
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
		return binary.AppendUvarint(append(b, 'c'), r.Conflict.Have)
	case r.Replay != nil:
		return r.Replay.AppendBinary(append(b, 'r'))
	}
	return append(b, 'd')
}

// cutResult is the inverse of appendResult.
func cutResult(b []byte) (r record.Result, err error) {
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
		r.Conflict = &record.Conflict{Have: have}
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
	// CallVisible fetches the visible indexes of the shards that a node leads; see roundsOf.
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
	// CallTold fetches a node's payload for a periodic exchange.
	CallTold byte = 12
	// CallProposeAll is the batch form of CallPropose. It carries no turns.
	CallProposeAll byte = 13
	// CallClock reads a node's wall clock; see OtherClocks.
	CallClock byte = 14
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
	// CallBackup carries all requests from the backup coordinator; see package backup.
	CallBackup byte = 30
)

// SayVerdict builds an RPC response: the status for err, followed by body if err is nil.
func SayVerdict(body []byte, err error) ([]byte, error) {
	if err != nil {
		body = nil
	}
	return append([]byte{byte(verdictOf(err))}, body...), nil
}

// MaxCallBytes limits an RPC message. It fits the largest record with its metadata.
const MaxCallBytes = 2 << 20
