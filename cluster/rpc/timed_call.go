package rpc

import (
	"context"
	"encoding/binary"
	"math"
	"time"

	"vertebra/cluster/shard/readtrace"
)

// Timed is set in the kind of an RPC to ask where the peer's time went.
//
// It is set in the status byte of a response that ends with that report: a cause and 32 bits of microseconds for each
// wait, and then the number of waits. The cause otherCentre has no time.
const Timed byte = 1 << 7

const reportedWaitBytes, otherCentre = 1 + 4, 255

// TimeCall makes an RPC with send, and records it in the trace of ctx together with the peer's own waits.
func TimeCall(
	ctx context.Context, server string, kind byte, send func(kind byte) ([]byte, error),
) ([]byte, error) {
	wait := readtrace.Begin(ctx, readtrace.Peer)
	if !wait.IsTraced() {
		return send(kind)
	}
	defer wait.EndFor(server)
	proposes := IsProposal(kind)
	reads := kind == CallView || kind == CallHintedView || kind == CallRead || kind == CallSearch
	if proposes || reads {
		kind |= Timed
	}
	resp, err := send(kind)
	if err != nil && proposes {
		wait.BlameLeader(ctx)
	}
	if err != nil || kind&Timed == 0 {
		return resp, err
	}
	resp, times, err := cutTimes(resp, readtrace.From(ctx))
	wait.Explain(&times)
	return resp, err
}

// ServeTimed calls handle with a new trace, and adds the report that [Timed] asks for to its response.
func ServeTimed(ctx context.Context, handle func(context.Context) ([]byte, error)) ([]byte, error) {
	trace, began := readtrace.New(ctx), time.Now()
	resp, err := handle(trace)
	if err != nil {
		return nil, err
	}
	times := trace.Breakdown(time.Since(began))
	return appendTimes(resp, &times, trace.Has(readtrace.Waited)), nil
}

// appendTimes adds a report to a response, unless that might make it too large.
func appendTimes(resp []byte, times *readtrace.Breakdown, waited bool) []byte {
	if len(resp) == 0 || len(resp)+int(readtrace.Causes+2)*reportedWaitBytes > MaxCallBytes {
		return resp
	}
	resp[0] |= Timed
	var count byte
	if waited {
		resp = append(resp, otherCentre, 0, 0, 0, 0)
		count++
	}
	for c := range readtrace.Causes {
		if micros := times.Of(c).Microseconds(); micros > 0 {
			resp = append(resp, byte(c))
			resp = binary.BigEndian.AppendUint32(resp, uint32(min(micros, math.MaxUint32)))
			count++
		}
	}
	return append(resp, count)
}

// cutTimes is the inverse of appendTimes. The causes of later releases count as unaccounted.
func cutTimes(resp []byte, trace *readtrace.Trace) (rest []byte, times readtrace.Times, err error) {
	if len(resp) == 0 || resp[0]&Timed == 0 {
		return resp, times, nil
	}
	last := len(resp) - 1
	start := last - int(resp[last])*reportedWaitBytes
	if start < 1 {
		return nil, times, ErrPeerCodec
	}
	for at := start; at < last; at += reportedWaitBytes {
		c := readtrace.Cause(resp[at])
		if c == otherCentre {
			trace.Note(readtrace.Waited)
		}
		if c >= readtrace.Causes {
			c = readtrace.Unaccounted
		}
		times[c] += time.Duration(binary.BigEndian.Uint32(resp[at+1:])) * time.Microsecond
	}
	resp[0] &^= Timed
	return resp[:start], times, nil
}
