package transport

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// receive handles one frame. It runs on the read loop and must not block. An error closes the session.
func (s *session) receive(f frame) error {
	switch f.kind {
	case kindAppend, kindVote, kindPreVote, kindTimeoutNow:
		return s.receiveRaft(f)
	case kindBeats:
		return s.receiveBeats(f)
	case kindBeatResponses:
		return s.receiveBeatResponses(f)
	case kindTerms:
		return s.receiveTerms(f)
	case kindVisible:
		seen, err := decodeVisibles(f.body)
		if err != nil {
			return err
		}
		if on := s.node.config.OnVisible; on != nil && len(seen) > 0 {
			on(s.peer.id, seen)
		}
		return nil
	case kindCall, kindTracedCall:
		return s.receiveCall(f)
	case kindCancel:
		s.served.cancel(f.id)
		return nil
	case kindPing:
		echo := f.body
		s.reply(urgent, kindPong, 0, f.id, func(b []byte) []byte { return append(b, echo...) })
		return nil
	case kindPong:
		// The body echoes the time at which this node sent the ping.
		if len(f.body) != 8 {
			return fmt.Errorf("%w: pong", ErrCorrupt)
		}
		sent := int64(binary.LittleEndian.Uint64(f.body))
		took := s.node.uptime(time.Now()) - sent
		s.rtt.add(took)
		s.peer.noteRoundTrips(sent, &s.rtt)
		s.peer.countPing(time.Duration(took))
		return nil
	case kindProbe:
		s.receiveProbe(f)
		return nil
	case kindRejection:
		s.countRefusal(f)
		s.calls.finish(f)
		return nil
	case kindAppendResponse, kindVoteResponse, kindPreVoteResponse, kindTimeoutNowResponse, kindTermsResponse,
		kindCallResponse, kindProbeResponse:
		s.calls.finish(f)
		return nil
	default:
		// Probably from a newer release, which falls back when the frame is rejected.
		s.reject(f.group, f.id, rejectedUnsupported, "")
		return nil
	}
}

func (s *session) countRefusal(f frame) {
	if len(f.body) > 0 && f.body[0] < byte(refusals) {
		s.node.count.refusalsIn[f.body[0]].Add(1)
	}
}

// receiveRaft passes a request to its group's raft, which responds asynchronously.
func (s *session) receiveRaft(f frame) error {
	var request any
	var err error
	switch f.kind {
	case kindAppend:
		request, err = decodeAppend(f.body, s.from)
	case kindVote:
		request, err = decodeVote(f.body, s.from)
	case kindPreVote:
		request, err = decodePreVote(f.body, s.from)
	default:
		request, err = decodeTimeoutNow(f.body, s.from)
	}
	if err != nil {
		return err
	}
	g := s.node.group(f.group)
	if g == nil {
		s.reject(f.group, f.id, rejectedUnknownGroup, "")
		return nil
	}
	vouch := s.node.config.ScreenVoteRequest
	if vouch == nil || f.kind != kindVote && f.kind != kindPreVote {
		s.dispatch(g, f.id, request)
		return nil
	}
	s.node.run(func() {
		vouch(g.id, request)
		s.dispatch(g, f.id, request)
	})
	return nil
}

// dispatch puts a request in the group's inbox and starts a goroutine to send the response. Raft's responses carry no
// request ID, so one goroutine cannot serve them all. The cost is about a microsecond.
func (s *session) dispatch(g *Group, id uint64, request any) {
	p := urgent
	a, isAppend := request.(*raft.AppendEntriesRequest) // the inbox may modify it once it is delivered
	if screen := s.node.config.ScreenAppend; isAppend && screen != nil {
		screen(g.id, a)
	}
	if isAppend && len(a.Entries) == 0 {
		p |= lingering
	}
	hasNote := isAppend && !isHeartbeat(a) && s.node.config.AppendNote != nil
	resp := make(chan raft.RPCResponse, 1)
	if !g.deliver(raft.RPC{Command: request, RespChan: resp}) {
		s.reject(g.id, id, rejectedBusy, "")
		return
	}
	s.node.run(func() {
		select {
		case r := <-resp:
			s.respond(p, g, id, r, hasNote)
		case <-g.closed:
			s.reject(g.id, id, rejectedClosed, "")
		case <-s.done:
		}
	})
}

func (s *session) respond(p priority, g *Group, id uint64, r raft.RPCResponse, hasNote bool) {
	if r.Error != nil {
		s.reject(g.id, id, rejectedFailed, r.Error.Error())
		return
	}
	switch a := r.Response.(type) {
	case *raft.AppendEntriesResponse:
		s.reply(p, kindAppendResponse, g.id, id, func(b []byte) []byte {
			b = encodeAppendResponse(b, a)
			if hasNote {
				b = s.node.config.AppendNote(b, g.id)
			}
			return b
		})
	case *raft.RequestVoteResponse:
		s.reply(urgent, kindVoteResponse, g.id, id, func(b []byte) []byte { return encodeVoteResponse(b, a) })
	case *raft.RequestPreVoteResponse:
		s.reply(urgent, kindPreVoteResponse, g.id, id, func(b []byte) []byte { return encodePreVoteResponse(b, a) })
	case *raft.TimeoutNowResponse:
		s.reply(urgent, kindTimeoutNowResponse, g.id, id, func(b []byte) []byte { return encodeTimeoutNowResponse(b, a) })
	default:
		s.reject(g.id, id, rejectedFailed, fmt.Sprintf("unexpected answer %T", r.Response))
	}
}

// receiveBeats responds to a batch of heartbeats in one frame. A heartbeat that would make raft write its term goes
// through the inbox instead, so that it does not delay the others.
func (s *session) receiveBeats(f frame) error {
	b := body{rest: f.body}
	buf := beginFrame(s.node.buffer(), kindBeatResponses, 0, 0)
	empty := len(buf)
	resp := make(chan raft.RPCResponse, 1)
	for len(b.rest) > 0 {
		group, id, term, version := b.group(), b.uint(), b.uint(), b.uint()
		if b.err != nil {
			break
		}
		g := s.node.group(group)
		if g == nil {
			buf = s.appendBeatRefusal(buf, id, rejectedUnknownGroup)
			continue
		}
		beat := &raft.AppendEntriesRequest{RPCHeader: s.from.header(version), Term: term}
		r, inline := g.beat(beat, resp)
		switch {
		case !inline:
			s.dispatch(g, id, beat)
		case r == nil:
			buf = s.appendBeatRefusal(buf, id, rejectedClosed)
		default:
			buf = encodeAppendResponse(append(appendUints(buf, id), byte(rejectedNothing)), r)
		}
	}
	if len(buf) > empty {
		_ = s.push(endFrame(buf, 0), urgent) // already batched
	}
	return b.err
}

func (s *session) appendBeatRefusal(buf []byte, id uint64, why rejectReason) []byte {
	s.node.count.refusalsOut[why].Add(1)
	return append(appendUints(buf, id), byte(why))
}

// receiveBeatResponses completes each heartbeat in a batch of responses.
func (s *session) receiveBeatResponses(f frame) error {
	b := body{rest: f.body}
	var r raft.AppendEntriesResponse
	for len(b.rest) > 0 && b.err == nil {
		id, why := b.uint(), rejectReason(b.byte())
		from := b.rest
		if why != rejectedNothing {
			from = []byte{byte(why)}
			s.countRefusal(frame{body: from})
			s.calls.finish(frame{kind: kindRejection, id: id, body: from})
			continue
		}
		b.appendResponse(s.from, &r)
		if b.err == nil {
			s.calls.finish(frame{kind: kindAppendResponse, id: id, body: from[:len(from)-len(b.rest)]})
		}
	}
	return b.err
}
