package requests

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"math"
	"slices"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/rpc"
	"vertebra/cluster/shard"
	"vertebra/storage"
	"vertebra/storage/record"
)

// A record.Moment is a cluster-wide snapshot, readable on any replica that has reached it. While it is listed in the
// control group's record.PinnedMoments, garbage collection preserves its versions and merges wait. Superseded versions
// always survive for a minute, so a caller has that long to list a new snapshot.

// pageSubjects is the number of subjects per call to Walk, about two milliseconds of export work.
const pageSubjects = 64

// ViewSnapshot calls look with a reader of the subject's shard at snapshot m. It returns record.ErrMomentGone if the local
// replica has collected that snapshot.
func (rt *Router) ViewSnapshot(ctx context.Context, m record.Moment, subject record.Subject, look func(record.Reader) error) error {
	s, at := rt.ShardOf(subject), m.SpanOf(subject.Slot()).Index
	state, err := stateAt(ctx, s, at, subject.Slot())
	if errors.Is(err, base.ErrNoReplica) || errors.Is(err, base.ErrMoved) {
		return look(&View{Reading: &RemoteRead{ctx: ctx, router: rt, shard: s, at: at}})
	} else if err != nil {
		return fromMoment(err)
	}
	defer state.Close()
	return look(&View{Reading: state})
}

// Walk visits the next page of subjects that may have records in the tables at snapshot m, and returns the cursor for
// the following page. It reads the local replica if there is one, and otherwise the nearest.
func (rt *Router) Walk(ctx context.Context, m record.Moment, from record.Cursor, tables []record.Table, visit func(record.Subject, record.Reader) error) (record.Cursor, error) {
	span := m.SpanOf(from.Slot)
	at := slices.IndexFunc(rt.Shards(), func(s *shard.Shard) bool { c := s.Claim(); return c.Low <= from.Slot && from.Slot <= c.High })
	if at < 0 {
		return from, base.Retry(base.ErrUnavailable, time.Second)
	}
	s := rt.Shards()[at]
	state, err := stateAt(ctx, s, span.Index, from.Slot)
	if errors.Is(err, base.ErrNoReplica) {
		return rt.walkRemote(ctx, s, walkRequest{span, from, tables}, visit)
	} else if err != nil {
		return from, fromMoment(err)
	}
	defer state.Close()
	subjects, next, err := state.Subjects(tables, from, span.High, pageSubjects)
	for view := (&View{Reading: state}); err == nil && len(subjects) > 0; subjects = subjects[1:] {
		err = visit(subjects[0], view)
	}
	return next, err
}

// stateAt opens the local replica at a log index and checks that it owns slot.
func stateAt(ctx context.Context, s *shard.Shard, at uint64, slot record.Slot) (*storage.View, error) {
	r := s.Serving()
	if r == nil || r.Visible.Load() < at && r.IsLastResort(base.Freshness{}) {
		return nil, base.ErrNoReplica
	}
	if err := r.AwaitLog(ctx, at); err != nil {
		return nil, shard.AsNoReplica(err)
	}
	state, err := r.State.View(at)
	if err != nil {
		return nil, shard.AsNoReplica(err)
	}
	if shard.HasMoved(state.Bounds(), slot) {
		state.Close()
		return nil, base.ErrMoved
	}
	return state, nil
}

// fromMoment translates an error from a snapshot read for the caller.
func fromMoment(err error) error {
	switch {
	case errors.Is(err, record.ErrCollected):
		return record.ErrMomentGone
	case errors.Is(err, storage.ErrClosed):
		return base.ErrClosed
	case errors.Is(err, base.ErrMoved):
		return base.Retry(base.ErrUnavailable, time.Second)
	}
	return err
}

// walkRequest is the request of CallWalk.
type walkRequest struct {
	Span   record.Span    `json:"span"`
	From   record.Cursor  `json:"from"`
	Tables []record.Table `json:"tables"`
}

// walkRemote implements Walk on a remote replica. Records of the requested tables are prefetched, and any other read
// costs an RPC.
func (rt *Router) walkRemote(ctx context.Context, s *shard.Shard, q walkRequest,
	visit func(record.Subject, record.Reader) error) (record.Cursor, error) {
	req, err := json.Marshal(q)
	if err != nil {
		return q.From, err
	}
	req = append(binary.AppendUvarint(nil, uint64(s.ID)), req...)
	resp, server, err := rt.callAtIndex(ctx, s, "", q.Span.Index, rpc.CallWalk, req, HandleWalk)
	if err != nil {
		return q.From, fromMoment(err)
	}
	var others []byte
	for table := range record.LastTable + 1 {
		if !slices.Contains(q.Tables, table) {
			others = append(others, byte(table))
		}
	}
	c := decoder{record.Decoder{Rest: resp}}
	next := record.Cursor{Slot: record.Slot(c.Uvarint()), After: string(c.Bytes())}
	for len(c.Rest) > 0 && !c.Bad {
		subject := record.Subject(c.Bytes())
		b, err := decodeBundle(c.Bytes(), subject)
		b.Complete, b.Partial, b.walked = false, slices.Concat(b.Partial, others), q.Tables
		if err == nil {
			remote := &RemoteRead{ctx: ctx, router: rt, shard: s, server: server, at: q.Span.Index, subject: subject, Bundle: b}
			err = visit(subject, &View{Reading: remote})
		}
		if err != nil {
			return q.From, err
		}
	}
	return next, c.end()
}

// HandleWalk handles CallWalk.
func HandleWalk(ctx context.Context, s *shard.Shard, body []byte) ([]byte, error) {
	var q walkRequest
	if json.Unmarshal(body, &q) != nil || len(q.Tables) > int(record.LastTable) {
		return nil, rpc.ErrPeerCodec
	}
	state, err := stateAt(ctx, s, q.Span.Index, q.From.Slot)
	if err != nil {
		return nil, err
	}
	defer state.Close()
	subjects, next, err := state.Subjects(q.Tables, q.From, q.Span.High, 8*pageSubjects) // larger pages amortise the round trip
	if err != nil {
		return nil, err
	}
	var page []byte
	for _, subject := range subjects {
		b, err := bundleOfTables(state, subject, q.Tables)
		if err != nil {
			return nil, err
		}
		if page = record.AppendBytes(record.AppendBytes(page, string(subject)), appendBundle(nil, b)); len(page) > readBytes {
			next = record.CursorAfter(subject)
			break
		}
	}
	return append(record.AppendBytes(binary.AppendUvarint(nil, uint64(next.Slot)), next.After), page...), nil
}

// OldestRetainedIndex returns the lowest log index that any retained snapshot needs in the slot range, or math.MaxUint64 if there is
// none. It reads the control group linearizably.
func (rt *Router) OldestRetainedIndex(ctx context.Context, low, high record.Slot) (uint64, error) {
	view, err := rt.View(ctx, record.ControlPrefix, base.Freshness{Tables: []record.Table{record.PinnedMoments}})
	if err != nil {
		return 0, err
	}
	defer view.Close()
	all, err := view.ControlRecords(record.PinnedMoments)
	lowest := uint64(math.MaxUint64)
	for _, kept := range all {
		var m record.Moment
		err = errors.Join(err, json.Unmarshal(kept.Body, &m))
		for _, span := range m.Spans {
			if span.Low <= high && low <= span.High {
				lowest = min(lowest, span.Index)
			}
		}
	}
	return lowest, err
}
