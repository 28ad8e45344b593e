package storage

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"vertebra/storage/record"
)

// batchBytes is where a batch is committed although more entries wait: pebble
// writes batches over half a memtable in a way of their own, which is slower.
const batchBytes = 8 << 20

// Entry is what stands under one index of a group's log.
type Entry struct {
	Index, Term uint64
	Commands    []record.Command
}

// Apply applies one entry. See ApplyBatch.
func (s *Shard) Apply(index, term uint64, commands []record.Command) ([]record.Result, error) {
	results, err := s.ApplyBatch([]Entry{{Index: index, Term: term, Commands: commands}})
	if err != nil {
		return nil, err
	}
	return results[0], nil
}

// ApplyBatch applies entries in log order and returns a result for each of their
// commands. What an entry changes and the applied index that says so are in one
// batch, and so on disk together or not at all; several entries may share a batch.
// The outcome depends on nothing but the shard's state and the entries, in whatever
// portions they come.
//
// One goroutine calls it. Entries must be above AppliedIndex, or ErrOutOfOrder is
// returned and nothing is changed. With ErrNoNeighbour the entries before the merge are applied, and have results. After any other error the shard applies nothing
// more: every later call returns that error.
func (s *Shard) ApplyBatch(entries []Entry) ([][]record.Result, error) {
	if s.failed != nil {
		return nil, s.failed
	}
	if s.dropped.Load() {
		return nil, fmt.Errorf("%w: shard %d", ErrDropped, s.id)
	}
	last := s.AppliedIndex()
	for i := range entries {
		if entries[i].Index <= last {
			return nil, fmt.Errorf("%w: %d after %d", ErrOutOfOrder, entries[i].Index, last)
		}
		last = entries[i].Index
	}
	results := make([][]record.Result, 0, len(entries))
	for len(entries) > 0 {
		done, err := s.applySome(entries)
		if errors.Is(err, ErrNoNeighbour) {
			return results, err
		}
		if err != nil {
			s.failed = err
			return nil, err
		}
		results = append(results, done...)
		entries = entries[len(done):]
	}
	return results, nil
}

// applySome applies the first entry, and those behind it that fit the same batch.
func (s *Shard) applySome(entries []Entry) (results [][]record.Result, err error) {
	if _, absorbs := entries[0].Absorption(); absorbs {
		s.store.merging.Lock()
		defer s.store.merging.Unlock()
	} else if s.Bounds().Into != 0 {
		s.store.merging.RLock()
		defer s.store.merging.RUnlock()
	}
	a := &applier{
		shard: s, indexed: isUpkeep(entries[0].Commands),
		heads: make(map[string]*head), outcomes: make(map[string]outcomeAt),
		next: bookkeeping{
			Bounds: *s.Bounds(), index: s.AppliedIndex(), term: s.AppliedTerm(),
			time: s.Time(), floor: s.Floor(),
		},
	}
	if a.indexed {
		a.batch = s.db.NewIndexedBatch()
		a.reader = a.batch
	} else {
		a.batch = s.db.NewBatch()
		a.reader = s.db
	}
	defer func() { err = errors.Join(err, a.closeIterator(), a.batch.Close()) }()
	if s.heads.at != a.next.index {
		s.heads.forget() // they are of another state: an import has come between
	}
	s.prepareRecent()
	for i := range entries {
		if i > 0 && (a.indexed || isUpkeep(entries[i].Commands) || a.batch.Len() > batchBytes) {
			break
		}
		done, err := a.entry(&entries[i])
		if err != nil {
			return nil, fmt.Errorf("storage: shard %d: apply %d: %w", s.id, entries[i].Index, err)
		}
		results = append(results, done)
	}
	return results, a.commit()
}

// isUpkeep reports whether an entry collects, wipes, splits or merges. Such an entry reads what is
// written before it in the same batch, so it gets an indexed batch to itself; for
// the others that would be a second skiplist insertion for each of their many keys.
func isUpkeep(commands []record.Command) bool {
	for i := range commands {
		switch commands[i].Kind {
		case record.KindCollect, record.KindWipe, record.KindSort, record.KindSplit, record.KindFreeze, record.KindAbsorb:
			return true
		}
	}
	return false
}

// applier applies the entries of one batch. It overlays what they wrote on what the
// database holds, since the batch of common entries cannot be read.
type applier struct {
	shard   *Shard
	batch   *pebble.Batch
	reader  pebble.Reader
	indexed bool // reader is the batch
	wiped   bool // so heads that were kept are no more
	it      *pebble.Iterator
	tables  *pebble.Iterator // leaves out the memtables

	next     bookkeeping
	born     *bookkeeping     // of the shard that a split of this batch makes
	absorbed *Shard           // by a merge of this batch
	heads    map[string]*head // by record key without version
	written  []newVersion     // what the store's readCache is told
	outcomes map[string]outcomeAt

	// Ordinals within the entry, each the last part of some key.
	queued, replaced, expiring, appended, events uint32

	key, value []byte // scratch
}

// head is the newest version of a record.
type head struct {
	versionHeader
	index    uint64 // 0: no version at all
	touched  uint64 // the entry of this batch that wrote it
	loaded   bool   // document and postings are
	encoded  string // both, as the database has them; "" is not known
	document []byte
	postings []record.Posting
}

type outcomeAt struct {
	record.Outcome
	index uint64
}

func (a *applier) closeIterator() (err error) {
	for _, it := range [...]*pebble.Iterator{a.it, a.tables} {
		if it != nil {
			err = errors.Join(err, it.Close())
		}
	}
	a.it, a.tables = nil, nil
	return err
}

func (a *applier) commit() error {
	a.key = appendSpace(a.key[:0], spaceState, a.shard.id)
	if err := a.batch.Set(a.key, a.next.append(nil), nil); err != nil {
		return err
	}
	// The floor first: a view that sees what was collected must see the floor too.
	a.shard.floor.Store(a.next.floor)
	var err error
	switch {
	case a.born != nil:
		err = a.commitSplit()
	case a.absorbed != nil:
		err = a.commitAbsorb()
	case a.shard.absorbed.Load(): // its group outlives it for a moment, and its bookkeeping must not come back
	default:
		err = a.batch.Commit(pebble.NoSync)
	}
	if err != nil {
		return fmt.Errorf("storage: commit: %w", err)
	}
	if a.wiped {
		a.shard.store.reads.began(a.shard, a.next.index)
		a.shard.store.reads.forget()
	}
	a.shard.store.reads.wrote(a.shard, a.written, a.next.index)
	a.shard.publish(a.next)
	a.keep()
	if a.shard.recent.at = a.next.index; a.absorbed != nil {
		a.shard.recent = recentKeys{} // it lacks what the neighbour wrote
	}
	return nil
}

func (a *applier) entry(e *Entry) ([]record.Result, error) {
	a.next.index, a.next.term = e.Index, e.Term
	a.queued, a.replaced, a.expiring, a.appended, a.events = 0, 0, 0, 0, 0
	results := make([]record.Result, len(e.Commands))
	for i := range e.Commands {
		results[i] = record.Result{Index: e.Index, Ordinal: i}
		if a.next.Into != 0 && e.Commands[i].Kind != record.KindMarker {
			results[i].Conflict = &record.Conflict{}
			continue
		}
		var err error
		switch c := &e.Commands[i]; c.Kind {
		case record.KindMarker:
		case record.KindMutation:
			err = a.mutation(&c.Mutation, &results[i])
		case record.KindCollect:
			err = a.collect(c.Floor)
		case record.KindWipe:
			err = a.wipe(c.Keep)
		case record.KindTrim:
			err = a.trim(c.Floor)
		case record.KindDivide:
			a.divide(&c.Split, &results[i])
		case record.KindSort:
			err = a.sort()
		case record.KindSplit:
			err = a.split(c, &results[i])
		case record.KindFreeze:
			err = a.freeze(c, &results[i])
		case record.KindAbsorb:
			err = a.absorb(c, &results[i])
		default:
			err = fmt.Errorf("%w: command of kind %d", ErrCorrupt, c.Kind)
		}
		if err != nil {
			return nil, err
		}
	}
	return results, nil
}

// trim drops the events up to an index that is below the entry's own.
func (a *applier) trim(floor uint64) error {
	floor, applied := min(floor, a.next.index-1), a.shard.AppliedIndex()
	if floor > applied { // those of this batch, which need not be readable
		own := indexSpan(spaceEvent, a.shard.id, applied, floor)
		if err := a.batch.DeleteRange(own.low, own.high, nil); err != nil {
			return err
		}
	}
	return deleteSpan(a.reader, a.batch, indexSpan(spaceEvent, a.shard.id, 0, min(floor, applied)))
}

func (a *applier) mutation(m *record.Mutation, result *record.Result) error {
	if err := a.next.accepts(m); err != nil && a.next.Generation > 0 {
		result.Conflict = &record.Conflict{Key: record.Key{Subject: m.Subject}} // it was decided before a split
		return nil
	} else if err != nil {
		return err
	}
	if !m.Request.IsZero() {
		first, found, err := a.outcome(m.Subject, m.Request)
		if err != nil {
			return err
		}
		if found {
			result.Replay, result.ReplayIndex = &first.Outcome, first.index
			return nil
		}
	}
	conflict, err := a.conflict(m)
	if err != nil || conflict != nil {
		result.Conflict = conflict
		return err
	}
	a.next.time = max(a.next.time, m.Time)
	return a.write(m)
}

func (a *applier) write(m *record.Mutation) error {
	for i := range m.Writes {
		if err := a.writeRecord(&m.Writes[i]); err != nil {
			return err
		}
	}
	first := versionHeader{version: 1, time: a.next.time}
	for i := range m.Appends {
		k := appendKey(m.Appends[i].Key, a.next.index, a.appended)
		a.appended++
		// The key is new, so the database is not asked for it. An entry of the same batch may change the
		// record, and finds it among the heads: the database has it only after the batch.
		a.key = appendRecord(a.key[:0], k)
		a.heads[string(a.key)] = &head{versionHeader: first, index: a.next.index, touched: a.next.index}
		if err := a.putVersion(k, first, nil, m.Appends[i].Body); err != nil {
			return err
		}
	}
	for i := range m.Events {
		if err := a.putOrdered(spaceEvent, "", &a.events, appendEventValue(a.value[:0], a.next.time, m.Events[i])); err != nil {
			return err
		}
	}
	if m.Request.IsZero() {
		return nil
	}
	k := outcomeKey(m.Subject, m.Request)
	if err := a.putVersion(k, first, nil, m.Outcome.AppendBinary(nil)); err != nil {
		return err
	}
	a.outcomes[string(appendRecord(nil, k))] = outcomeAt{Outcome: m.Outcome, index: a.next.index}
	e := expiry{time: a.next.time, subject: m.Subject, request: m.Request}
	return a.putOrdered(spaceExpiry, m.Subject, &a.expiring, e.append(a.value[:0]))
}

// conflict returns the first condition of the mutation that does not hold. Besides
// the versions read, nothing may be read or written that an earlier command of the
// same entry wrote: the log index tells versions apart, so a record has at most one
// in an entry.
func (a *applier) conflict(m *record.Mutation) (*record.Conflict, error) {
	for i := range m.Reads {
		h, err := a.head(m.Reads[i].Key, m.Reads[i].Version == 0)
		if err != nil {
			return nil, err
		}
		if h.touched == a.next.index || h.version != m.Reads[i].Version {
			return &record.Conflict{Key: m.Reads[i].Key, Have: h.version}, nil
		}
	}
	for i := range m.Writes {
		h, err := a.head(m.Writes[i].Key, m.Writes[i].Version == 1)
		if err != nil {
			return nil, err
		}
		if h.touched == a.next.index || !replaces(&m.Writes[i], h.index) || writesTwice(m.Writes[:i], m.Writes[i].Key) {
			return &record.Conflict{Key: m.Writes[i].Key, Have: h.version}, nil
		}
	}
	return nil, nil
}

// replaces reports whether a write that names the version it was made for finds it there.
func replaces(w *record.Write, index uint64) bool {
	return (w.SameDocument == 0 || w.SameDocument == index) && (w.Reindexes == 0 || w.Reindexes == index)
}

// writesTwice looks through the few writes of a mutation for a second one of a key.
func writesTwice(earlier []record.Write, k record.Key) bool {
	for i := range earlier {
		if earlier[i].Key == k {
			return true
		}
	}
	return false
}

func (a *applier) iterator() (*pebble.Iterator, error) {
	if a.it != nil {
		return a.it, nil
	}
	it, err := a.reader.NewIter(pointReads())
	a.it = it
	return it, err
}

// head finds the newest version of a record, in the batch or in the database. likelyNew changes the cost alone.
func (a *applier) head(k record.Key, likelyNew bool) (*head, error) {
	a.key = appendRecord(a.key[:0], k)
	if h, ok := a.heads[string(a.key)]; ok {
		return h, nil
	}
	h := &head{}
	a.heads[string(a.key)] = h
	if !a.indexed { // an entry of upkeep reads what it wrote itself, from its batch
		if kept, ok := a.shard.heads.get(a.key); ok {
			h.versionHeader, h.index, h.encoded = kept.versionHeader, kept.index, kept.document
			return h, nil
		}
	}
	if likelyNew {
		if absent, err := a.absent(); absent || err != nil {
			return h, err
		}
	}
	it, err := a.iterator()
	if err != nil {
		return nil, err
	}
	if !it.SeekPrefixGE(a.key) {
		return h, it.Error()
	}
	value, err := it.ValueAndErr()
	if err != nil {
		return nil, err
	}
	h.index = versionOf(it.Key())
	h.versionHeader, _, _, err = cutVersionValue(value)
	return h, err
}

// outcome finds the first answer to a request, in the batch or in the database.
func (a *applier) outcome(subject record.Subject, id record.RequestID) (outcomeAt, bool, error) {
	a.key = appendRecord(a.key[:0], outcomeKey(subject, id))
	if o, ok := a.outcomes[string(a.key)]; ok {
		return o, true, nil
	}
	if absent, err := a.absent(); absent || err != nil {
		return outcomeAt{}, false, err
	}
	it, err := a.iterator()
	if err != nil {
		return outcomeAt{}, false, err
	}
	if !it.SeekPrefixGE(a.key) {
		return outcomeAt{}, false, it.Error()
	}
	value, err := it.ValueAndErr()
	if err != nil {
		return outcomeAt{}, false, err
	}
	o, err := cutOutcome(value)
	return outcomeAt{Outcome: o, index: versionOf(it.Key())}, true, err
}

func cutOutcome(value []byte) (record.Outcome, error) {
	_, _, body, err := cutVersionValue(value)
	if err != nil {
		return record.Outcome{}, err
	}
	o, err := record.DecodeOutcome(cloned(body))
	if err != nil {
		return o, fmt.Errorf("%w: outcome: %w", ErrCorrupt, err)
	}
	return o, nil
}
