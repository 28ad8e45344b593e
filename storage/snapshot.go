package storage

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2"

	"vertebra/storage/record"
)

// partBytes is the target limit on the keys and values in a snapshot part. Compression reduces a part to about a
// quarter of that.
const partBytes = 32 << 20

// Snapshot is a shard's state at one applied index, divided into parts for another node to fetch. It does not block
// apply, garbage collection or wipes, but keeps obsolete files on disk until it is closed. It is safe for concurrent
// use.
//
// Each part is built in memory on request and always has the same contents, so an interrupted transfer can resume.
// Parts are not spooled to disk, because replicas are often moved off a node precisely when it is short of space.
type Snapshot struct {
	// Pace, if set before first use, is called periodically with the number of bytes read, and may block to limit the
	// rate. An error from it aborts the current call.
	Pace func(bytes int) error

	store    *Store
	db       keyReader
	spans    []span
	manifest Manifest

	mu      sync.Mutex
	planned bool
	bytes   uint64 // part size limit; smaller in tests
}

// Snapshot takes a snapshot at the applied index. The caller must close it.
//
// It uses pebble's EventuallyFileOnlySnapshot. An ordinary snapshot would stop flushes and compactions from dropping
// data throughout the store, and an iterator would pin memtables.
func (s *Shard) Snapshot() (*Snapshot, error) {
	if s.dropped.Load() {
		return nil, fmt.Errorf("%w: shard %d", ErrDropped, s.id)
	}
	bounds := s.Bounds()
	out := &Snapshot{store: s.store, spans: replicatedSpans(s.id, bounds), bytes: partBytes}
	ranges := make([]pebble.KeyRange, len(out.spans))
	for i, r := range out.spans {
		ranges[i] = r.keyRange()
	}
	if out.db = s.openSnapshot(ranges); out.db == nil {
		return nil, fmt.Errorf("%w: shard %d is being replaced", ErrNotApplied, s.id)
	}
	kept, err := out.readMeta(s.id)
	if err != nil {
		return nil, errors.Join(err, out.Close())
	}
	if kept.Generation != bounds.Generation || kept.PendingChild != bounds.PendingChild || kept.Folding() != bounds.Folding() { // the spans are stale
		return nil, errors.Join(fmt.Errorf("%w: shard %d is being split or merged", ErrNotApplied, s.id), out.Close())
	}
	out.manifest = Manifest{
		Shard: s.id, Bounds: kept.Bounds,
		Index: kept.index, Term: kept.term, Time: kept.time, Floor: kept.floor,
	}
	return out, nil
}

// openSnapshot opens a snapshot of some ranges, or returns nil during an installation.
func (s *Shard) openSnapshot(ranges []pebble.KeyRange) keyReader {
	s.store.snapshotting.Lock()
	defer s.store.snapshotting.Unlock()
	if s.installedSince(s.installs.Load()) {
		return nil
	}
	return pebbleOf(s.db).NewEventuallyFileOnlySnapshot(ranges)
}

// readMeta reads the shard's metadata from the snapshot, since the published values may be a batch ahead.
func (s *Snapshot) readMeta(id ShardID) (shardMeta, error) {
	value, closer, err := s.db.Get(appendSpace(nil, spaceState, id))
	if errors.Is(err, pebble.ErrNotFound) {
		return shardMeta{}, fmt.Errorf("%w: shard %d has applied nothing", ErrNotApplied, id)
	}
	if err != nil {
		return shardMeta{}, fmt.Errorf("storage: snapshot: %w", err)
	}
	kept, err := decodeShardMeta(value)
	return kept, errors.Join(err, closer.Close())
}

// Close releases the snapshot. No other call may be in progress.
func (s *Snapshot) Close() error { return s.store.closeSnapshot(s.db) }

// closeSnapshot closes a snapshot of the state, and has the files deleted that only it kept. Pebble leaves that to its
// next flush or compaction, for which a rewrite of an idle store would wait in vain.
func (s *Store) closeSnapshot(snapshot keyReader) error {
	s.snapshotting.Lock()
	err := snapshot.Close()
	s.snapshotting.Unlock()
	if err != nil {
		return err
	}
	if s.readOnly || s.state.Metrics().Table.ObsoleteCount == 0 || s.CompactionBacklogged() {
		return nil
	}
	return s.StartFlush()
}

// Index returns the snapshot's applied index.
func (s *Snapshot) Index() uint64 { return s.manifest.Index }

// Slots returns the snapshot's inclusive slot range.
func (s *Snapshot) Slots() (low, high record.Slot) { return s.manifest.Low, s.manifest.High }

// Term returns the term of the snapshot's last entry.
func (s *Snapshot) Term() uint64 { return s.manifest.Term }

// Manifest describes the snapshot's parts. The first call reads the whole shard to compute their boundaries and
// checksums.
func (s *Snapshot) Manifest() (Manifest, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.planned {
		return s.manifest, nil
	}
	return s.divide(func(pair) error { return nil }, func(PartInfo) error { return nil })
}

// divide reads the shard and completes the manifest. It calls add for each key, and end after the last key of each
// part. The caller must hold s.mu.
func (s *Snapshot) divide(add func(pair) error, end func(PartInfo) error) (Manifest, error) {
	var parts []PartInfo
	// Parts must be contiguous, because each one replaces the receiver's keys only within its own range.
	for _, all := range s.spans {
		at, low := newPartSum(), all.low
		endAt := func(high []byte) error {
			parts = append(parts, at.part(low, high))
			low, at = high, newPartSum()
			return end(parts[len(parts)-1])
		}
		err := s.walk(all, s.Pace, func(kv pair) error {
			if at.bytes >= s.bytes || at.bytes >= s.bytes/2 && endsPart(kv.key) {
				if err := endAt(bytes.Clone(kv.key)); err != nil {
					return err
				}
			}
			at.add(kv)
			return add(kv)
		})
		if err == nil {
			err = endAt(all.high)
		}
		if err != nil {
			return Manifest{}, fmt.Errorf("storage: snapshot: %w", err)
		}
	}
	s.manifest.Parts, s.planned = parts, true
	return s.manifest, nil
}

// endsPart selects about one key in a thousand as a possible part boundary. With content-defined boundaries, unmodified
// parts are identical across snapshots and an importer can reuse them. With purely size-based boundaries, one new
// record would shift every later part.
func endsPart(key []byte) bool {
	return xxhash.Sum64(key[:recordSplit(key)])%1024 == 0
}

// walk calls each for every key in r, throttled by pace unless that is nil.
func (s *Snapshot) walk(r span, pace func(bytes int) error, each func(pair) error) error {
	steps := strides{pace: pace}
	for kv, err := range scan(s.db, r) {
		if err != nil {
			return err
		}
		if err := each(kv); err != nil {
			return err
		}
		if err := steps.advance(kv); err != nil {
			return err
		}
	}
	return nil
}

// strideBytes is how much of a snapshot is read between two calls of a pace function.
const strideBytes = 256 << 10

// strides calls pace, unless that is nil, after each stride of a scan.
type strides struct {
	pace func(bytes int) error
	read int
}

// advance counts a key and its value, and returns the error of pace if they end a stride.
func (s *strides) advance(kv pair) error {
	s.read += len(kv.key) + len(kv.value)
	if s.read < strideBytes || s.pace == nil {
		return nil
	}
	read := s.read
	s.read = 0
	return s.pace(read)
}

// Part builds the given part for [Importer.Add]. It is an sstable followed by a checksum, and is owned by the caller.
func (s *Snapshot) Part(number int) ([]byte, error) { return s.PacedPart(number, s.Pace) }

// PacedPart is like Part, but calls pace instead of Pace, so that concurrent calls can be throttled and aborted
// separately.
func (s *Snapshot) PacedPart(number int, pace func(bytes int) error) ([]byte, error) {
	m, err := s.Manifest()
	if err != nil {
		return nil, err
	}
	if number < 0 || number >= len(m.Parts) {
		return nil, fmt.Errorf("%w: %d of %d", ErrPart, number, len(m.Parts))
	}
	part := &m.Parts[number]
	w := newTableWriter(s.store, part.span())
	sum := newPartSum()
	err = s.walk(part.span(), pace, func(kv pair) error {
		sum.add(kv)
		return w.set(kv.key, kv.value)
	})
	table, closed := w.close()
	if err := errors.Join(err, closed); err != nil {
		return nil, fmt.Errorf("storage: snapshot: %w", err)
	}
	if made := sum.part(part.low, part.high); !made.equal(part) {
		return nil, fmt.Errorf("%w: snapshot part %d no longer matches its manifest", ErrCorrupt, number)
	}
	return appendChecksum(table), nil
}

// replicatedSpans returns a shard's replicated key ranges, in key order. See also localSpans.
func replicatedSpans(id ShardID, b *Bounds) []span {
	spans := []span{slotSpan(b.Low, b.High)}
	for _, space := range []byte{spaceEvent, spaceGarbage, spacePosting, spaceState, spaceExpiry} {
		spans = append(spans, spaceSpan(space, id))
	}
	spans = append(spans, b.otherSpans()...)
	slices.SortFunc(spans, func(a, b span) int { return bytes.Compare(a.low, b.low) })
	return spans
}

// localSpans returns a shard's node-local key ranges: its local values and its index queue.
func localSpans(id ShardID) []span {
	return []span{spaceSpan(spaceLocal, id), spaceSpan(spaceQueue, id)}
}
