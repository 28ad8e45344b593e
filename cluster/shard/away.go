package shard

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"iter"
	"slices"
	"time"

	"vertebra/storage"
	"vertebra/storage/record"
)

// ReadingAway reads a shard on another node, at one position: a version is found by its
// log index, so the other node keeps nothing open for it. What a rule usually reads, all
// records of the subject, came with the first answer.
type ReadingAway struct {
	ctx     context.Context
	shard   *Shard
	server  string
	at      uint64
	subject record.Subject
	Bundle  bundle
	moved   time.Time // see Shard.follow
}

// bundle is what came with a view: the records of its subject by table and rest, all of
// them if complete, else all but some of the partial tables, and the outcome of the
// request that was asked about.
type bundle struct {
	Records  []record.Record
	Complete bool
	Partial  []byte
	request  record.RequestID
	outcome  *record.Outcome
	index    uint64 // of the outcome
}

// Holds reports whether all of the subject's records of a table came along: never of
// those that the cluster keeps for itself.
func (b *bundle) Holds(table record.Table) bool {
	return table <= record.LastTable && (b.Complete || len(b.Partial) > 0 && bytes.IndexByte(b.Partial, byte(table)) < 0)
}

// bundleBytes bounds what comes along unasked, and bundleRecordBytes each record of it:
// nearly all people have less, but for a large record here and there, such as a summary,
// which is fetched by those who want it.
const (
	bundleBytes       = 64 << 10
	bundleRecordBytes = 16 << 10
)

// viewAway opens the shard on the nearest replica that answers. A second one is asked
// when the first is slow; see hedge.
func (s *Shard) viewAway(ctx context.Context, subject record.Subject, f Freshness, request *record.RequestID) (*View, error) {
	var asked record.RequestID
	if request != nil {
		asked = *request
	}
	question := appendViewQuestion(nil, s.ID, f, subject, asked)
	began := s.Host.Clock.Base.Now()
	answer, server, err := s.askNear(ctx, CallView, question)
	if err != nil {
		return nil, err
	}
	place, age, b, err := cutViewAnswer(answer, s.ID, subject)
	if err != nil {
		return nil, err
	}
	b.request = asked
	if age > 0 {
		// Counted from when the other node asked; the way of the question and of the answer come
		// on top.
		age += s.Host.Clock.Base.Now().Sub(began)
	}
	if f.Level == Bounded && age > f.MaxAge {
		return s.viewAway(ctx, subject, Freshness{Position: f.Position}, request)
	}
	reading := &ReadingAway{ctx: ctx, shard: s, server: server, at: place.Index, subject: subject, Bundle: b}
	return &View{Reading: reading, Place: place, age: age}, nil
}

// nearPatience is how long a read elsewhere may take: the replica that is asked waits for a
// proof, and its answer is on the way.
const nearPatience = ProofPatience + 500*time.Millisecond

// errServedHere: while others were asked for a view, this node has begun to serve the shard.
var errServedHere = errors.New("cluster: the shard is served here now")

// askNear asks the nearest replica, and the next when that cannot answer. Before any is
// known to be there it waits, like one who waits for a leader. A view may be had here
// meanwhile: a lone node that is starting has nobody else, and spent all its patience on that.
func (s *Shard) askNear(ctx context.Context, kind byte, question []byte) (answer []byte, server string, err error) {
	ctx, cancel := context.WithTimeout(ctx, nearPatience)
	defer cancel()
	mayTurnUp := s.Serving() == nil
	for attempt := 0; ; attempt++ {
		if s.IsRetired() {
			return nil, "", ErrMoved
		}
		away := s.Away()
		for i, at := range away {
			var also *standing
			if i+1 < len(away) {
				also = &away[i+1]
			}
			answer, server, err = s.Host.Hedge.call(ctx, at, also, kind, question)
			if err == nil {
				s.Host.countAway(server)
				return answer, server, nil
			}
			if final(err) {
				return nil, "", err
			}
		}
		if err == nil || errors.Is(err, ErrNotHeld) || ctx.Err() != nil {
			err = Retry(ErrUnavailable, time.Second)
		}
		select {
		case <-s.Host.Clock.Base.After(LeaderPoll):
		case <-ctx.Done():
			return nil, "", err
		}
		if mayTurnUp && s.Serving() != nil {
			return nil, "", errServedHere
		}
	}
}

// ErrNotHeld: the node that was asked has no such replica, or one that cannot answer yet, or does not answer.
var ErrNotHeld = errors.New("cluster: the node gives no answer for the shard")

// final reports whether another replica would say the same.
func final(err error) bool {
	return errors.Is(err, ErrMoved) || errors.Is(err, ErrBadPosition) || errors.Is(err, ErrTooBroad) || errors.Is(err, ErrPeerCodec) || errors.Is(err, storage.ErrCollected)
}

// Close implements reading: nothing is kept open anywhere.
func (r *ReadingAway) Close() {}

// Get implements reading.
func (r *ReadingAway) Get(key record.Key) (record.Record, bool, error) {
	if key.Subject == r.subject {
		for _, found := range r.Bundle.Records {
			if found.Key.Table == key.Table && found.Key.Rest == key.Rest {
				return found, true, nil
			}
		}
		if r.Bundle.Holds(key.Table) {
			return record.Record{}, false, nil
		}
	}
	found, err := r.ask(readGet, key, 0)
	if err != nil || len(found.Records) == 0 {
		return record.Record{}, false, err
	}
	return found.Records[0], true, nil
}

// ScanFrom implements reading.
func (r *ReadingAway) ScanFrom(subject record.Subject, table record.Table, from string) iter.Seq2[record.Record, error] {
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

// History implements reading.
func (r *ReadingAway) History(key record.Key) iter.Seq2[record.Record, error] {
	return r.pages(readHistory, key)
}

// pages asks for records until there are no more: an answer holds so many bytes.
func (r *ReadingAway) pages(what byte, key record.Key) iter.Seq2[record.Record, error] {
	return func(yield func(record.Record, error) bool) {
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
			if what == readScan { // a key is found at once, however many stand before it
				key.Rest = page.Records[len(page.Records)-1].Key.Rest + "\x00"
				continue
			}
			skip += len(page.Records)
		}
	}
}

// Outcome implements reading.
func (r *ReadingAway) Outcome(subject record.Subject, request record.RequestID) (record.Outcome, uint64, bool, error) {
	if subject == r.subject && request == r.Bundle.request {
		if r.Bundle.outcome == nil {
			return record.Outcome{}, 0, false, nil
		}
		return *r.Bundle.outcome, r.Bundle.index, true, nil
	}
	return record.Outcome{}, 0, false, ErrPeerCodec // every view is asked for the outcome that will be wanted
}

// ask reads at the view's position, where the view was opened, and when that node has
// gone at another that has come as far.
func (r *ReadingAway) ask(what byte, key record.Key, skip int) (bundle, error) {
	question := appendReadQuestion(nil, r.shard.ID, r.at, what, key, skip)
	answer, err := []byte(nil), ErrNotHeld
	if r.server != "" {
		answer, err = r.shard.Host.CallAt(r.ctx, r.server, CallRead, question)
	}
	if err != nil && !final(err) && !r.shard.IsRetired() && r.shard.Serving() != nil {
		_, size := binary.Uvarint(question)
		answer, err = r.shard.AnswerRead(r.ctx, question[size:])
	}
	if err != nil && !final(err) {
		answer, _, err = r.shard.askNear(r.ctx, CallRead, question)
	}
	if errors.Is(err, ErrMoved) { // the shard that has the record now has the versions from before too
		if r.shard, err = r.shard.follow(r.ctx, key.Subject, &r.moved); err != nil {
			return bundle{}, err
		}
		r.server, err = "", errServedHere
	}
	if errors.Is(err, errServedHere) {
		return r.ask(what, key, skip)
	}
	if errors.Is(err, storage.ErrCollected) {
		err = Retry(ErrUnavailable, time.Second) // asked again, it is read as it is then
	}
	if err != nil {
		return bundle{}, err
	}
	return cutBundle(answer, key.Subject)
}

// The kinds of readings of CallRead.
const (
	readGet byte = iota + 1
	readScan
	readHistory
)

// AnswerView opens a view for another node and sends the subject's records along.
func (s *Shard) AnswerView(ctx context.Context, body []byte) ([]byte, error) {
	f, subject, request, err := cutViewQuestion(body, s.ID)
	if err != nil {
		return nil, err
	}
	r := s.Held.Load()
	if r == nil || r.Group() == nil {
		return nil, ErrNotHeld
	}
	if r.Pace.IsStuck.Load() || r.behind() {
		return nil, ErrNotHeld // others answer at once, and it would have to catch up first
	}
	view, err := r.viewAs(ctx, f, subject.Slot())
	if err != nil {
		return nil, r.Gone(HeldNoMore(err))
	}
	defer view.Close()
	b, err := bundleOf(view.Reading, subject, request)
	if err = view.failed(err); view.late {
		err = ErrNotHeld
	}
	if err != nil {
		return nil, err
	}
	answer := binary.AppendUvarint(nil, uint64(view.Place.Generation))
	answer = binary.AppendUvarint(answer, view.Place.Index)
	answer = binary.AppendVarint(answer, int64(view.age))
	return appendBundle(answer, b), nil
}

// HeldNoMore turns an error of a state that has gone from here into one after which another replica is asked.
func HeldNoMore(err error) error {
	if errors.Is(err, storage.ErrDropped) || errors.Is(err, errStuck) {
		return ErrNotHeld
	}
	return err
}

// bundleOf collects a subject's records, as far as bundleBytes and bundleRecordBytes go.
func bundleOf(from Reading, subject record.Subject, request record.RequestID) (b bundle, err error) {
	tables := make([]record.Table, record.LastTable)
	for i := range tables {
		tables[i] = record.Table(i + 1)
	}
	if b, err = bundleOfTables(from, subject, tables); err != nil || request.IsZero() {
		return b, err
	}
	outcome, at, found, err := from.Outcome(subject, request)
	if found {
		b.outcome, b.index = &outcome, at
	}
	return b, err
}

func bundleOfTables(from Reading, subject record.Subject, tables []record.Table) (b bundle, err error) {
	size := 0
	for _, table := range tables {
		for found, err := range from.ScanFrom(subject, table, "") {
			if err != nil {
				return b, err
			}
			n := len(found.Body) + len(found.Attributes)
			if n > bundleRecordBytes || size+n > bundleBytes {
				// Nothing is asked of the rest of the table: it may be long.
				b.Partial = append(b.Partial, byte(table))
				break
			}
			size += n
			b.Records = append(b.Records, clone(found))
		}
	}
	b.Complete = len(b.Partial) == 0
	return b, nil
}

// clone copies a record out of the view's memory.
func clone(r record.Record) record.Record {
	r.Body, r.Attributes = slices.Clone(r.Body), slices.Clone(r.Attributes)
	return r
}

// AnswerRead reads at a position that a view of another node stands at.
func (s *Shard) AnswerRead(ctx context.Context, body []byte) ([]byte, error) {
	at, what, key, skip, err := cutReadQuestion(body)
	if err != nil {
		return nil, err
	}
	r := s.Held.Load()
	if r == nil || r.Group() == nil {
		return nil, ErrNotHeld
	}
	if err := r.Visible.Wait(ctx, at); err != nil {
		return nil, Retry(ErrUnavailable, time.Second)
	}
	state := r.State
	if taken := state.Taken(); taken != nil && at <= taken.Bounds().Frozen && taken.Bounds().Owns(key.Slot()) {
		state = taken // the index is of its log, and may be below this shard's floor
	}
	view, err := state.View(at)
	if b := state.Bounds(); err != nil && (b.Into != 0 || !b.Owns(key.Slot())) {
		return nil, ErrMoved
	} else if err != nil {
		return nil, HeldNoMore(err)
	}
	defer view.Close()
	if !view.Bounds().Owns(key.Slot()) {
		return nil, ErrMoved
	}
	b, err := readOf(view, what, key, skip)
	if err != nil {
		return nil, HeldNoMore(err)
	}
	return appendBundle(nil, b), nil
}

// readBytes bounds one answer: with the largest record behind it, it fits into a call.
const readBytes = 512 << 10

func readOf(view *storage.View, what byte, key record.Key, skip int) (b bundle, err error) {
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
	default:
		return b, ErrPeerCodec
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

// VisibleNow is what the shard's leader shows, proved.
func (s *Shard) VisibleNow(ctx context.Context) (visible uint64, err error) {
	err = s.AtLeader(ctx,
		func(r *Replica) error {
			_, err := r.ProveHere(ctx)
			visible = r.Visible.Load()
			return err
		},
		func(leader string) (err error) { visible, err = s.askProof(ctx, leader); return err })
	return visible, err
}
