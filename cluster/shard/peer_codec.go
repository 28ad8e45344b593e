package shard

import (
	"encoding/binary"
	"errors"
	"time"

	"vertebra/storage"
	"vertebra/storage/record"
)

// ErrPeerCodec: bytes of another node that are not an answer of this protocol.
var ErrPeerCodec = errors.New("cluster: malformed answer of a peer")

// Verdict is how a leader answers a peer's call: what became of it, in one byte.
type Verdict byte

const (
	// VerdictDone: it was done.
	VerdictDone Verdict = iota + 1
	// VerdictNotLeader: nothing was done; another node leads, or none.
	VerdictNotLeader
	verdictOverloaded
	// VerdictUnavailable: this node cannot answer now.
	VerdictUnavailable
	// VerdictUnknown: it was proposed and nobody can say what became of it.
	VerdictUnknown
	verdictTooLarge
	// verdictStale: the replica is not as fresh as was asked for, and cannot become so.
	verdictStale
	// verdictBadPosition: a position that the shard has not handed out.
	verdictBadPosition
	// verdictMisplaced: a mutation that is not of this shard.
	verdictMisplaced
	// verdictTooBroad: a search over too many candidates.
	verdictTooBroad
	// verdictNotHeld: the node has no replica that could answer.
	verdictNotHeld
	// verdictReadOnly: nobody has room for the write.
	verdictReadOnly
	// verdictCollected: what was visible at that position is not kept any longer.
	verdictCollected
	// verdictMoved: a split has given the subject to another shard.
	verdictMoved
)

// verdicts pairs each with the error that it stands for; the first that fits is told.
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

// verdictOf is what a peer is told of an error.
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

// err is the error that the peer's caller gets.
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
		// Which record it was does not matter to who asked: the decision is taken again.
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

// The calls between nodes: a kind and bytes. The numbers are on the wire, between
// builds too.
const (
	// CallProve asks a shard's leader for what is visible behind a proof of its own.
	CallProve byte = 1
	// CallPropose has a shard's leader replicate a decision.
	CallPropose byte = 2
	// CallSettle asks a node to come up to everything that is acknowledged, in every shard.
	CallSettle byte = 3
	// CallVisible asks what is visible of the shards that a node leads; see rounds.
	CallVisible byte = 4
	// CallTurn and CallTurnEnd are of a subject's line at the leader; see turn.
	CallTurn    byte = 5
	CallTurnEnd byte = 6
	// CallView, CallRead and CallSearch read where a shard is held.
	CallView   byte = 7
	CallRead   byte = 8
	CallSearch byte = 9
	// CallDrain has a shard's leader answer when every timer has run that is due; see due_drain.
	CallDrain byte = 10
	// CallDeliver has a shard's leader answer when its events are delivered; see outbox_drain.
	CallDeliver byte = 11
	// CallTold asks a node what it tells; see telling.
	CallTold byte = 12
	// CallProposeAll is CallPropose for several decisions, which have no turn.
	CallProposeAll byte = 13
	// CallClock asks what the machine's clock shows; see OtherClocks.
	CallClock byte = 14
	// The rest is JSON, and of operators and placement.
	CallJoin     byte = 16
	CallGroups   byte = 17
	CallOpen     byte = 18
	CallStep     byte = 19
	CallChecksum byte = 20
	CallOutbox   byte = 21
	// CallHistory asks a shard's leader for the end of its log; see meet.
	CallHistory byte = 22
	// CallSplit asks a node what it knows of splits, and whether a replica is ready for one.
	CallSplit byte = 23
	// CallMerge asks a node whether its replicas are ready for the next step of a merge.
	CallMerge byte = 24
	// CallWalk asks a replica for the next subjects at a moment.
	CallWalk byte = 25
	// CallBackup is all that the node which takes backups asks of others; see package backup.
	CallBackup byte = 30
)

// SayVerdict puts the verdict in front of an answer.
func SayVerdict(body []byte, err error) ([]byte, error) {
	if err != nil {
		body = nil
	}
	return append([]byte{byte(verdictOf(err))}, body...), nil
}

// MaxCallBytes holds the largest record with what travels beside it.
const MaxCallBytes = 2 << 20
