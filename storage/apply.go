package storage

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"vertebra/storage/record"
)

// batchBytes is the size at which a batch is committed even if more entries are waiting. Pebble takes a slower path for
// batches larger than half a memtable.
const batchBytes = 8 << 20

// Entry is a decoded raft log entry.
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

// ApplyBatch applies entries in log order and returns a result for each command. An entry's changes are written
// atomically with the applied index, and several entries may share a batch. The results depend only on the shard's
// state and the entries, not on how the entries are batched.
//
// ApplyBatch must not be called concurrently. If an entry is not above AppliedIndex, it returns [ErrOutOfOrder] and
// changes nothing. If it returns [ErrNoNeighbour], the entries before the merge have been applied and their results are
// returned. Any other error is permanent, and every later call returns it.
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

// applySome applies the first entry and as many of the following ones as fit in the same batch.
func (s *Shard) applySome(entries []Entry) (results [][]record.Result, err error) {
	if _, absorbs := entries[0].Absorption(); absorbs {
		s.store.merging.Lock()
		defer s.store.merging.Unlock()
	} else if s.Bounds().MergeTarget != 0 {
		s.store.merging.RLock()
		defer s.store.merging.RUnlock()
	}
	s.applying.acquire()
	defer s.applying.release()
	a := &applier{
		shard: s, indexed: isMaintenance(entries[0].Commands), hasDirectory: s.store.directory.complete.Load() != nil,
		applyScratch: s.scratch,
		next: shardMeta{
			Bounds: *s.Bounds(), index: s.AppliedIndex(), term: s.AppliedTerm(),
			time: s.Time(), floor: s.Floor(),
		},
	}
	if a.heads == nil {
		a.heads = make(map[string]*head)
		a.outcomes = make(map[string]outcomeAt)
	}
	defer func() {
		a.reset()
		s.scratch = a.applyScratch
	}()
	if a.indexed {
		a.batch = pebbleOf(s.db).NewIndexedBatch()
		a.reader = a.batch
	} else {
		a.batch = pebbleOf(s.db).NewBatch()
		a.reader = pebbleOf(s.db)
	}
	defer func() { err = errors.Join(err, a.closeIterator(), a.batch.Close()) }()
	if s.heads.at != a.next.index {
		s.heads.forget() // an import has replaced the state
	}
	s.prepareRecent()
	for i := range entries {
		if i > 0 && (a.indexed || isMaintenance(entries[i].Commands) || a.batch.Len() > batchBytes) {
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

// isMaintenance reports whether an entry collects, wipes, splits or merges. Such an entry reads its own writes, so it gets
// an indexed batch to itself. Other entries avoid indexed batches, which cost an extra skiplist insertion per key.
func isMaintenance(commands []record.Command) bool {
	for i := range commands {
		switch commands[i].Kind {
		case record.KindCollect, record.KindWipe, record.KindMigrateKeys, record.KindSplit, record.KindFreeze, record.KindAbsorb:
			return true
		}
	}
	return false
}

// applier applies the entries of one batch. An unindexed batch cannot be read, so the applier keeps its writes in maps
// that overlay the database.
type applier struct {
	shard   *Shard
	batch   *pebble.Batch
	reader  pebble.Reader
	indexed bool // reader is the batch
	wiped   bool // cached heads are invalid
	it      *pebble.Iterator
	tables  *pebble.Iterator // skips the memtables
	// hasDirectory means that the store's directory of postings was enabled when the batch began.
	hasDirectory bool

	next     shardMeta
	child    *shardMeta      // shard created by a split in this batch
	absorbed *Shard          // shard absorbed by a merge in this batch
	searched []*record.Write // writes with a new document, for the store's sketchCache

	// Per-entry counters, each used as the suffix of one kind of key.
	queued, replaced, expiring, appended, events uint32

	applyScratch
}

// applyScratch is the working memory that a shard reuses from one batch to the next.
type applyScratch struct {
	heads      map[string]*head // by record key without version
	outcomes   map[string]outcomeAt
	written    []newVersion // updates for the store's readCache
	key, value []byte
}

// reset empties the scratch. It drops what an unusually large batch has grown.
func (s *applyScratch) reset() {
	const maxHeads, maxWritten, maxValueBytes = 64, 256, 32 << 10
	if len(s.heads) > maxHeads || len(s.written) > maxWritten || cap(s.value) > maxValueBytes {
		*s = applyScratch{}
	}
	clear(s.heads)
	clear(s.outcomes)
	clear(s.written)
	s.written = s.written[:0]
}

// head is the newest version of a record.
type head struct {
	versionHeader
	index    uint64 // 0 if the record has no version
	touched  uint64 // index of the entry in this batch that wrote it
	loaded   bool   // document and postings are valid
	encoded  string // their stored encoding, or "" if unknown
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
	if err := errors.Join(a.batch.Set(a.key, a.next.append(nil), nil), a.noteDirectoryIndex()); err != nil {
		return err
	}
	// Publish the floor first: a view that observes the collection must also observe the new floor.
	a.shard.floor.Store(a.next.floor)
	var err error
	switch {
	case a.child != nil:
		err = a.commitSplit()
	case a.absorbed != nil:
		err = a.commitAbsorb()
	case a.shard.absorbed.Load(): // the group briefly outlives the shard; do not recreate its metadata
	default:
		err = a.batch.Commit(pebble.NoSync)
	}
	if err != nil {
		return fmt.Errorf("storage: commit: %w", err)
	}
	if a.wiped {
		a.shard.store.reads.markAllWritten(a.shard, a.next.index)
		a.shard.store.reads.forget()
	}
	a.shard.store.reads.applyWrites(a.shard, a.written, a.next.index)
	if a.wiped || a.child != nil || a.absorbed != nil {
		a.shard.store.sketches.forget(a.shard.id)
	}
	a.shard.store.sketches.applyWrites(a.shard, a.searched)
	a.shard.publish(a.next)
	a.cacheHeads()
	a.shard.recent.at = a.next.index
	if a.absorbed != nil {
		a.shard.recent = recentKeys{} // the filter lacks the neighbour's writes
	}
	return nil
}

func (a *applier) entry(e *Entry) ([]record.Result, error) {
	a.next.index, a.next.term = e.Index, e.Term
	a.queued, a.replaced, a.expiring, a.appended, a.events = 0, 0, 0, 0, 0
	results := make([]record.Result, len(e.Commands))
	for i := range e.Commands {
		results[i] = record.Result{Index: e.Index, Ordinal: i}
		if a.next.MergeTarget != 0 && e.Commands[i].Kind != record.KindMarker {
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
		case record.KindPrepareSplit:
			a.prepareSplit(&c.Split, &results[i])
		case record.KindMigrateKeys:
			err = a.migrateKeys()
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

// trim drops the events at or below floor, excluding those of the current entry.
func (a *applier) trim(floor uint64) error {
	floor, applied := min(floor, a.next.index-1), a.shard.AppliedIndex()
	if floor > applied { // events in this batch, which may be unindexed
		own := indexSpan(spaceEvent, a.shard.id, applied, floor)
		if err := a.batch.DeleteRange(own.low, own.high, nil); err != nil {
			return err
		}
	}
	return deleteSpan(a.reader, a.batch, indexSpan(spaceEvent, a.shard.id, 0, min(floor, applied)))
}

func (a *applier) mutation(m *record.Mutation, result *record.Result) error {
	if err := a.next.accepts(m); err != nil && a.next.Generation > 0 {
		result.Conflict = &record.Conflict{Key: record.Key{Subject: m.Subject}} // proposed before a split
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
		// The key is new, so no lookup is needed. Add it to heads, because a later entry in this batch may change the
		// record before it reaches the database.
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
	for _, p := range m.Purges {
		g := garbage{key: record.Key{Subject: m.Subject, Table: p.Table, Rest: p.Rest}, purge: p.Scope}
		if err := a.putOrdered(spaceGarbage, m.Subject, &a.replaced, g.append(a.value[:0])); err != nil {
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

// conflict returns the first precondition of m that fails, or nil. A mutation also conflicts if it reads or writes a
// record written earlier in the same entry: versions are keyed by log index, so an entry can create only one per
// record.
func (a *applier) conflict(m *record.Mutation) (*record.Conflict, error) {
	for i := range m.Reads {
		h, err := a.head(m.Reads[i].Key, m.Reads[i].Version == 0)
		if err != nil {
			return nil, err
		}
		if h.touched == a.next.index || h.version != m.Reads[i].Version {
			return &record.Conflict{Key: m.Reads[i].Key, CurrentVersion: h.version}, nil
		}
	}
	for i := range m.Writes {
		h, err := a.head(m.Writes[i].Key, m.Writes[i].Version == 1)
		if err != nil {
			return nil, err
		}
		if h.touched == a.next.index || !replaces(&m.Writes[i], h.index) || writesTwice(m.Writes[:i], m.Writes[i].Key) {
			return &record.Conflict{Key: m.Writes[i].Key, CurrentVersion: h.version}, nil
		}
	}
	return nil, nil
}

// replaces reports whether index matches the version that w expects to replace, if w names one.
func replaces(w *record.Write, index uint64) bool {
	return (w.SameDocument == 0 || w.SameDocument == index) && (w.Reindexes == 0 || w.Reindexes == index)
}

// writesTwice reports whether earlier contains a write to k. Mutations are small, so a linear search suffices.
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

// head returns the newest version of a record from the batch or the database. likelyNew is only a performance hint.
func (a *applier) head(k record.Key, likelyNew bool) (*head, error) {
	a.key = appendRecord(a.key[:0], k)
	if h, ok := a.heads[string(a.key)]; ok {
		return h, nil
	}
	h := &head{}
	a.heads[string(a.key)] = h
	if !a.indexed { // a maintenance entry must read its own writes from the batch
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

// outcome looks up a request's stored outcome in the batch or the database.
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
