package requests

import (
	"context"
	"encoding/binary"
	"errors"
	"iter"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/rpc"
	"vertebra/cluster/shard"
	"vertebra/cluster/shard/readtrace"
	"vertebra/cluster/versions"
	"vertebra/storage"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// RemoteRead reads a remote replica at a fixed log index. Versions are looked up by index, so the remote node keeps no
// state for the reader. The first response brings the records that the context's [prefetch.Hint] lists, or else those
// of the subject's records that do not grow with its history, which covers most transactions.
type RemoteRead struct {
	ctx     context.Context
	router  *Router
	shard   *shard.Shard
	server  string
	at      uint64
	subject record.Subject
	Bundle  bundle
	moved   time.Time // see Shard.Follow
	// histories holds what has been read ahead, by keys without a Rest.
	histories map[record.Key]*readAhead
}

// open asks r.server for a view, and returns one that reads through r.
func (r *RemoteRead) open(ctx context.Context, f freshness, request *record.RequestID) (*View, error) {
	s, subject := r.shard, r.subject
	if f.scope == scopeShard { // no request can ask for that, but the leader's position implies it
		visible, err := s.VisibleNow(ctx)
		if err != nil {
			return nil, err
		}
		f.Position = f.Position.With(base.LogPosition{Shard: s.ID, Index: visible})
	}
	if f.Level == base.Linearizable {
		s.NoteRead() // the node needs a lease on the control group in order to authorise its clients
	}
	req, kind := viewRequest{freshness: f.forPeer(), subject: subject}, rpc.CallView
	if request != nil {
		req.request = *request
	}
	if hint := prefetch.From(ctx); hint != nil {
		req.hint, kind = hint, rpc.CallHintedView
		if hint.OnlyKeys && s.Host.Places.Version() < versions.Release11 {
			req.hint = new(*hint)
			req.hint.OnlyKeys = false // the peer may not know the flag, and waiting for the subject covers the keys
		}
	}
	began := s.Host.Clock.Base.Now()
	resp, err := s.Host.CallAt(ctx, r.server, kind, appendViewRequest(make([]byte, 0, 96), s.ID, req))
	if err != nil {
		return nil, err
	}
	skipped, resp, err := cutSkipped(resp, req.freshness)
	if err != nil {
		return nil, err
	}
	place, age, b, err := decodeViewResponse(resp, s.ID, subject)
	if err != nil {
		return nil, err
	}
	b.request, b.hint = req.request, req.hint
	if age > 0 {
		// The remote node's figure excludes the network round trip.
		age += s.Host.Clock.Base.Now().Sub(began)
	}
	if f.Level == base.Bounded && age > f.MaxAge {
		return r.open(ctx, f.linearizable(), request)
	}
	r.at, r.Bundle = place.Index, b
	return &View{Reading: r, Place: place, age: age, skipped: skipped, guarded: len(skipped) > 0}, nil
}

// Close implements [StateReader]. There is nothing to release.
func (r *RemoteRead) Close() {}

// Get implements [StateReader].
func (r *RemoteRead) Get(key record.Key) (record.Record, bool, error) {
	if key.Subject == r.subject {
		for _, found := range r.Bundle.Records {
			if found.Key.Table == key.Table && found.Key.Rest == key.Rest {
				return found, true, nil
			}
		}
		if r.Bundle.holdsKey(key) {
			return record.Record{}, false, nil
		}
	}
	ahead, err := r.readAheadTo(key)
	if err != nil {
		return record.Record{}, false, err
	}
	if ahead.covers(key) {
		return ahead.get(key)
	}
	found, err := r.ask(readGet, key, 0)
	if err != nil || len(found.Records) == 0 {
		return record.Record{}, false, err
	}
	return found.Records[0], true, nil
}

// ScanFrom implements [StateReader].
func (r *RemoteRead) ScanFrom(subject record.Subject, table record.Table, from string) iter.Seq2[record.Record, error] {
	if subject == r.subject && r.Bundle.Holds(table) {
		return func(yield func(record.Record, error) bool) {
			for _, found := range r.Bundle.Records {
				if found.Key.Table == table && found.Key.Rest >= from && !yield(found, nil) {
					return
				}
			}
		}
	}
	return r.pages(readScan, record.Key{Subject: subject, Table: table, Rest: from})
}

// History implements [StateReader].
func (r *RemoteRead) History(key record.Key) iter.Seq2[record.Record, error] {
	return r.pages(readHistory, key)
}

// pages iterates over the result of a remote read, fetching one size-limited page at a time.
func (r *RemoteRead) pages(what byte, key record.Key) iter.Seq2[record.Record, error] {
	return func(yield func(record.Record, error) bool) {
		var selection string // it precedes the first Rest to read
		if what == readSelection {
			selection = key.Rest
		}
		for skip := 0; ; {
			page, err := r.ask(what, key, skip)
			if err != nil {
				yield(record.Record{}, err)
				return
			}
			for _, found := range page.Records {
				if !yield(found, nil) {
					return
				}
			}
			if page.Complete || len(page.Records) == 0 {
				return
			}
			if what != readHistory { // seeking is cheaper than skipping
				key.Rest = selection + page.Records[len(page.Records)-1].Key.Rest + "\x00"
				continue
			}
			skip += len(page.Records)
		}
	}
}

// Outcome implements [StateReader].
func (r *RemoteRead) Outcome(subject record.Subject, request record.RequestID) (record.Outcome, uint64, bool, error) {
	if subject == r.subject && request == r.Bundle.request {
		if r.Bundle.outcome == nil {
			return record.Outcome{}, 0, false, nil
		}
		return *r.Bundle.outcome, r.Bundle.index, true, nil
	}
	return record.Outcome{}, 0, false, rpc.ErrPeerCodec // only the request named when opening the view is supported
}

// callAtIndex makes a read at a log index, on a replica that has reached it. It returns the response and its server.
// handle is the local handler of the call.
func (rt *Router) callAtIndex(ctx context.Context, s *shard.Shard, prefer string, at uint64, kind byte, req []byte,
	handle func(context.Context, *shard.Shard, []byte) ([]byte, error)) ([]byte, string, error) {
	rc := race[[]byte]{
		router: rt, work: rpc.CallName(kind), prefer: prefer,
		judge: func(r *shard.Replica) (bool, bool) { return true, r.Visible.Load() < at },
		local: func(ctx context.Context, _ []*shard.Replica) ([]byte, error) {
			_, size := binary.Uvarint(req)
			return handle(ctx, s, req[size:])
		},
		remote: func(ctx context.Context, server string, _ []*shard.Shard) ([]byte, error) {
			return s.Host.CallAt(ctx, server, kind, req)
		},
	}
	return rc.one(ctx, s)
}

// ask reads at the view's index. It prefers the node that last responded, which is known to have that index.
func (r *RemoteRead) ask(what byte, key record.Key, skip int) (bundle, error) {
	req := appendReadRequest(nil, r.shard.ID, r.at, what, key, skip)
	resp, server, err := r.router.callAtIndex(r.ctx, r.shard, r.server, r.at, rpc.CallRead, req, HandleRead)
	r.server = server
	if errors.Is(err, base.ErrMoved) { // the slot's new owner has the old versions too
		if r.shard, err = r.shard.Follow(r.ctx, key.Subject, &r.moved); err != nil {
			return bundle{}, err
		}
		return r.ask(what, key, skip)
	}
	if errors.Is(err, record.ErrCollected) {
		err = base.Retry(base.ErrUnavailable, time.Second) // a retry opens a fresh view
	}
	if err != nil {
		return bundle{}, err
	}
	return decodeBundle(resp, key.Subject)
}

// The operations of CallRead.
const (
	readGet byte = iota + 1
	readScan
	readHistory
	// For readSelection, the Rest of the key is an encoded selection, followed by the first Rest to read.
	readSelection
)

// HandleView handles CallView and CallHintedView. It returns the view's position and prefetches the subject's records.
func HandleView(ctx context.Context, s *shard.Shard, kind byte, body []byte) ([]byte, error) {
	req, err := decodeViewRequest(body, s.ID, kind)
	if err != nil {
		return nil, err
	}
	r := s.Serving()
	if r == nil {
		return nil, base.ErrNoReplica
	}
	req.freshness.patience, req.freshness.hint = shard.WaitUnlessStranded, req.hint
	view, err := viewAs(ctx, r, req.freshness, req.subject)
	if err != nil {
		return nil, r.NoReplicaIfClosed(shard.AsNoReplica(err))
	}
	defer view.Close()
	b, err := bundleOf(r, view.State(), req)
	err = view.readError(err)
	if view.late {
		err = base.ErrNoReplica
	}
	if err != nil {
		return nil, err
	}
	resp := appendSkipped(nil, req.freshness, view.ahead.SubjectsIn(req.subject.Slot()))
	resp = binary.AppendUvarint(resp, uint64(view.Place.Generation))
	resp = binary.AppendUvarint(resp, view.Place.Index)
	resp = binary.AppendVarint(resp, int64(view.age))
	return appendBundle(resp, b), nil
}

// HandleRead handles CallRead, a read at the index of another node's view.
func HandleRead(ctx context.Context, s *shard.Shard, body []byte) ([]byte, error) {
	at, what, key, skip, err := decodeReadRequest(body)
	if err != nil {
		return nil, err
	}
	r := s.Running()
	if r == nil {
		return nil, base.ErrNoReplica
	}
	if err := r.AwaitLog(ctx, at); err != nil {
		return nil, shard.AsNoReplica(err)
	}
	state := r.State
	if taken := state.AbsorbedShard(); taken != nil && at <= taken.Bounds().FrozenAt && taken.Bounds().Owns(key.Slot()) {
		state = taken // the index belongs to the absorbed shard, and may be below this shard's floor
	}
	view, err := state.View(at)
	if b := state.Bounds(); err != nil && (b.MergeTarget != 0 || !b.Owns(key.Slot())) {
		return nil, base.ErrMoved
	} else if err != nil {
		return nil, shard.AsNoReplica(err)
	}
	defer view.Close()
	view.SetReadTimer(readtrace.From(ctx))
	if !view.Bounds().Owns(key.Slot()) {
		return nil, base.ErrMoved
	}
	if state != r.State {
		r = nil // its markers do not describe the absorbed shard
	}
	b, err := readOf(r, view, what, key, skip)
	if err != nil {
		return nil, shard.AsNoReplica(err)
	}
	return appendBundle(nil, b), nil
}

// readBytes is the soft limit on a page. It leaves room in the RPC for one more record of the maximum size.
const readBytes = 512 << 10

// readOf reads one page. r is as for selected.
func readOf(r *shard.Replica, view *storage.View, what byte, key record.Key, skip int) (b bundle, err error) {
	var all iter.Seq2[record.Record, error]
	switch what {
	case readGet:
		found, ok, err := view.Get(key)
		if ok {
			b.Records = []record.Record{clone(found)}
		}
		b.Complete = true
		return b, err
	case readScan:
		all = view.ScanFrom(key.Subject, key.Table, key.Rest)
	case readHistory:
		all = view.History(key)
	case readSelection:
		c := decoder{record.Decoder{Rest: []byte(key.Rest)}}
		s := c.selection()
		if c.Bad || s.Table != key.Table {
			return b, rpc.ErrPeerCodec
		}
		all = selected(r, view, key.Subject, s, string(c.Rest))
	default:
		return b, rpc.ErrPeerCodec
	}
	size := 0
	for found, err := range all {
		if err != nil {
			return b, err
		}
		if skip > 0 {
			skip--
			continue
		}
		if size > readBytes {
			return b, nil
		}
		size += len(found.Body) + len(found.Attributes)
		b.Records = append(b.Records, clone(found))
	}
	b.Complete = true
	return b, nil
}
