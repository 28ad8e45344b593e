package shard

import (
	"context"
	"encoding/binary"
	"runtime"
	"sync"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/rpc"
	"vertebra/consensus/quorum"
)

// VisibleReport is a leader's unconfirmed report of its visible index. The requester must confirm that the sender was still the
// leader.
type VisibleReport struct {
	Verdict rpc.Status
	// Term is the leader's term, and configuration is the log index of its raft configuration.
	Term, configuration uint64
	Visible             uint64
	// Released is the newest entry that the leader has released. It is sent only if it is above Visible.
	Released uint64
}

// withReleased is set in the status byte of an encoded report that ends with Released. Only a cluster whose version lets
// nodes name a member has such reports.
const withReleased byte = 1 << 7

// ReportVisible returns a leader's report for a peer, whose own visible index is seen.
func ReportVisible(r *Replica, from string, seen uint64) VisibleReport {
	r.AsLeader.Reports.note(from, seen, r.Visible.Load(), r.Clock.Base.Now())
	tenure := tenureOf(r)
	visible := r.Visible.Load()
	if !tenure.ShowsMarker(visible) {
		return VisibleReport{Verdict: rpc.StatusNotLeader}
	}
	// The index of an uncommitted configuration is 0, which makes the requester use CallProve.
	return VisibleReport{rpc.StatusOK, tenure.Term, r.Group().Membership.Configuration().Index, visible, tenure.Released}
}

// claim returns the part of the report that a quorum must confirm.
func (v VisibleReport) claim() quorum.Report {
	return quorum.Report{Leads: v.Verdict == rpc.StatusOK, Term: v.Term, Configuration: v.configuration}
}

// roundBatcher batches requests for leaders' visible indexes. One round is one message to a node on behalf of all waiting
// readers and shards. A read that arrives while the maximum number of rounds is in flight joins the next round.
type roundBatcher struct {
	host *Host

	mu    sync.Mutex // guards peers and its values
	peers map[string]*rounds
}

// rounds holds the state of the rounds to one node.
type rounds struct {
	server   string
	inFlight int
	next     *round
	// took estimates the minimum duration of a round, or is 0 if unknown.
	took time.Duration
	// gathering means that a goroutine is about to send next. Readers can still join it.
	gathering bool
}

// round is one request and its response.
type round struct {
	table   *Table // supplies the local visible indexes, which the request reports
	shards  map[base.ShardID]VisibleReport
	sent    time.Time
	done    chan struct{}
	failure error
}

// roundTimeout is the timeout for a round. It is long enough for an unresponsive leader to be replaced, and leaves
// readers one second of ConfirmTimeout to try the successor.
const roundTimeout = 1500 * time.Millisecond

// maxRoundsInFlight limits the rounds in flight to a node at least roundFar away. With only one, a reader would wait up to
// two round trips. A nearer node gets one round at a time, which saves messages and adds little latency.
const (
	maxRoundsInFlight = 3
	roundFar          = 5 * time.Millisecond
)

// await waits for the round's response. If it returns nil, shards holds the reports.
func (r *round) await(ctx context.Context) error {
	select {
	case <-r.done:
		return r.failure
	case <-ctx.Done():
		return ctx.Err()
	}
}

// join adds shards to the next round to a server. That round has not been sent, so its reports are newer than the call.
func (q *roundBatcher) join(server string, wanted ...*Shard) *round {
	q.mu.Lock()
	defer q.mu.Unlock()
	at := q.peers[server]
	if at == nil {
		at = &rounds{server: server}
		q.peers[server] = at
	}
	if at.next == nil {
		shards := make(map[base.ShardID]VisibleReport, len(wanted))
		at.next = &round{table: wanted[0].table, shards: shards, done: make(chan struct{})}
	}
	joined := at.next
	for _, s := range wanted {
		joined.shards[s.ID] = VisibleReport{}
	}
	q.launch(at)
	return joined
}

// take closes the next round to new readers and returns it, or nil if it was cancelled. It yields first, so that
// runnable readers can join.
func (q *roundBatcher) take(at *rounds) *round {
	runtime.Gosched()
	q.mu.Lock()
	defer q.mu.Unlock()
	r := at.next
	at.next, at.gathering = nil, false
	return r
}

// launch sends the next round if the limit allows. The caller must hold q.mu.
func (q *roundBatcher) launch(at *rounds) {
	most := maxRoundsInFlight
	if at.took > 0 && at.took < roundFar {
		most = 1
	}
	if at.next == nil || at.gathering || at.inFlight >= most {
		return
	}
	at.inFlight++
	at.gathering = true
	// This goroutine is untracked. It exits when the node closes the transport.
	go func() {
		r := q.take(at)
		if r != nil {
			q.send(r, at.server)
			close(r.done)
		}
		q.mu.Lock()
		defer q.mu.Unlock()
		at.inFlight--
		if r != nil && r.failure == nil {
			// Track the recent minimum. Let it rise only slowly, because CPU contention delays most rounds.
			took := q.host.Clock.Base.Now().Sub(r.sent)
			if at.took == 0 {
				at.took = took
			}
			at.took = max(1, min(took, at.took+at.took/32+1))
		}
		if r != nil && r.failure != nil && at.next != nil {
			// Fail the queued readers too, so that they look for a new leader instead of timing out again.
			at.next.failure = errNoResponse
			close(at.next.done)
			at.next = nil
		}
		q.launch(at)
		if at.inFlight == 0 && at.next == nil {
			delete(q.peers, at.server) // do not accumulate departed servers
		}
	}()
}

func (q *roundBatcher) send(r *round, server string) {
	ctx, cancel := context.WithTimeout(q.host.Background.Ctx, roundTimeout)
	defer cancel()
	ids := make([]base.ShardID, 0, len(r.shards))
	req := binary.AppendUvarint(nil, uint64(len(r.shards)))
	for id := range r.shards {
		ids = append(ids, id)
		req = binary.AppendUvarint(req, uint64(id))
		req = binary.AppendUvarint(req, r.table.localVisible(id))
	}
	r.sent = q.host.Clock.Base.Now()
	resp, err := q.host.Peers.Call(ctx, server, rpc.CallVisible, req)
	if err != nil {
		r.failure = errNoResponse // safe to retry, possibly at another leader
		return
	}
	for _, id := range ids {
		var s VisibleReport
		if s, resp, err = decodeVisibleReport(resp); err != nil {
			r.failure = err
			return
		}
		r.shards[id] = s
	}
}

// AppendVisibleReport appends the encoding of s to b.
func AppendVisibleReport(b []byte, s VisibleReport) []byte {
	status := len(b)
	b = append(b, byte(s.Verdict))
	b = binary.AppendUvarint(b, s.Term)
	b = binary.AppendUvarint(b, s.configuration)
	b = binary.AppendUvarint(b, s.Visible)
	if s.Released > s.Visible {
		b[status] |= withReleased
		b = binary.AppendUvarint(b, s.Released)
	}
	return b
}

func decodeVisibleReport(b []byte) (s VisibleReport, rest []byte, err error) {
	if len(b) == 0 {
		return s, nil, rpc.ErrPeerCodec
	}
	fields := []*uint64{&s.Term, &s.configuration, &s.Visible, &s.Released}
	if b[0]&withReleased == 0 {
		fields = fields[:len(fields)-1]
	}
	s.Verdict, b = rpc.Status(b[0]&^withReleased), b[1:]
	for _, field := range fields {
		v, n := binary.Uvarint(b)
		if n <= 0 {
			return s, nil, rpc.ErrPeerCodec
		}
		*field, b = v, b[n:]
	}
	return s, b, nil
}
