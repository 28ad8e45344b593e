package storage

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2"
)

// Layers is a shard's state at one applied index, as the store's own tables. Unlike a [Snapshot], it is described
// without reading records, and most of its bytes are sent as they lie on disk. They include deleted bytes.
//
// A part is one table, cut to one of the shard's spans. The parts are ordered from the oldest table to the newest, and
// each is in a layer above all earlier parts that it overlaps. The receiver ingests the layers in order, each with
// higher sequence numbers than the last, so every key has the same newest entry there as here.
//
// Layers keeps obsolete files on disk until it is closed. Once Manifest has returned, it is safe for concurrent use.
type Layers struct {
	shard *Shard
	index uint64

	// pin keeps the files of the tables. It is nil until they are listed.
	pin      keyReader
	manifest Manifest
	tables   []listedTable // the table of each part
}

// listedTable is a table of the state and its level.
type listedTable struct {
	*pebble.SSTableInfo
	level int
}

// span returns the table's bounds. The file of a virtual table has other keys too, which no longer count.
func (t listedTable) span() span {
	if t.Largest.IsExclusiveSentinel() {
		return span{low: t.Smallest.UserKey, high: t.Largest.UserKey}
	}
	return span{low: t.Smallest.UserKey, high: only(t.Largest.UserKey).high}
}

// Layers prepares a copy of the shard as layers, and does not use the disk. The caller must close the result.
func (s *Shard) Layers() (*Layers, error) {
	if s.dropped.Load() {
		return nil, fmt.Errorf("%w: shard %d", ErrDropped, s.id)
	}
	if s.AppliedIndex() == 0 {
		return nil, fmt.Errorf("%w: shard %d has applied nothing", ErrNotApplied, s.id)
	}
	return &Layers{shard: s, index: s.AppliedIndex()}, nil
}

// Index returns the applied index at the call of [Shard.Layers]. That of the manifest is no lower.
func (l *Layers) Index() uint64 { return l.index }

// Close releases the tables. No other call may be in progress.
func (l *Layers) Close() error {
	if l.pin == nil {
		return nil
	}
	return l.shard.store.closeSnapshot(l.pin)
}

// Manifest flushes the store, lists its tables and describes the parts. It must be called once, before WritePart.
func (l *Layers) Manifest(ctx context.Context) (Manifest, error) {
	shard, store := l.shard, l.shard.store
	if shard.DurableIndex() < l.index {
		if err := flushWithin(ctx, store.state); err != nil {
			return Manifest{}, fmt.Errorf("storage: layers: %w", err)
		}
	}
	installs := shard.installs.Load()
	expunged, err := shard.expunged() // before the listing, because a rewrite may end in between
	if err != nil {
		return Manifest{}, fmt.Errorf("storage: layers: %w", err)
	}
	tables, err := l.pinTables(ctx)
	if err != nil {
		return Manifest{}, fmt.Errorf("storage: layers: %w", err)
	}
	if shard.dropped.Load() {
		return Manifest{}, fmt.Errorf("%w: shard %d", ErrDropped, shard.id)
	}
	if shard.installedSince(installs) {
		return Manifest{}, fmt.Errorf("%w: shard %d is being replaced", ErrNotApplied, shard.id)
	}
	kept, err := l.readMeta(tables)
	if err != nil {
		return Manifest{}, err
	}
	l.manifest = Manifest{
		Shard: shard.id, Bounds: kept.Bounds, Index: kept.index, Term: kept.term, Time: kept.time, Floor: kept.floor,
		Layered: true, Expunged: expunged,
	}
	spans := layeredSpans(shard.id, &kept.Bounds)
	for _, table := range tables {
		for _, s := range spans {
			if err := l.addPart(table, s); err != nil {
				return Manifest{}, fmt.Errorf("storage: layers: %w", err)
			}
		}
	}
	return l.manifest, nil
}

// layeredSpans returns the spans that layers cover. The receiver writes the shard's metadata from the manifest.
func layeredSpans(id ShardID, b *Bounds) []span {
	return slices.DeleteFunc(replicatedSpans(id, b), func(s span) bool { return s.low[0] == spaceState })
}

// pinTables keeps the files of the state's current tables, and returns those from the oldest to the newest.
//
// Pebble cannot list the tables that a reader keeps, so they are listed before and after until nothing has changed. A
// snapshot that protects no range is file-only from the start. Unlike an iterator it keeps no memtable, and unlike a
// checkpoint it leaves the files where a rewrite waits for their deletion.
func (l *Layers) pinTables(ctx context.Context) ([]listedTable, error) {
	db := l.shard.db
	before, err := listTables(db)
	if err != nil {
		return nil, err
	}
	for ctx.Err() == nil {
		pin := pebbleOf(db).NewEventuallyFileOnlySnapshot(nil)
		after, err := listTables(db)
		if err != nil {
			return nil, errors.Join(err, pin.Close())
		}
		if slices.EqualFunc(before, after, func(a, b listedTable) bool { return a.FileNum == b.FileNum }) {
			l.pin = pin
			return after, nil
		}
		if err := pin.Close(); err != nil {
			return nil, err
		}
		before = after
	}
	return nil, context.Cause(ctx)
}

// listTables returns a database's tables from the lowest level to level 0, which pebble orders from old to new.
func listTables(db database) (all []listedTable, _ error) {
	levels, err := db.SSTables()
	for level, tables := range slices.Backward(levels) {
		for i := range tables {
			all = append(all, listedTable{&tables[i], level})
		}
	}
	return all, err
}

// readMeta reads the shard's metadata from the tables. A reader of the database could be a batch behind them, because
// pebble may flush a batch before it makes it visible.
func (l *Layers) readMeta(tables []listedTable) (shardMeta, error) {
	key := only(appendSpace(nil, spaceState, l.shard.id))
	for _, table := range slices.Backward(tables) {
		if table.span().intersection(key).isEmpty() {
			continue
		}
		var value []byte
		var deleted bool
		err := readTable(l.shard.store, table, func(file *tableFile) error {
			deletions, err := file.rangeDeletions(key)
			if err != nil {
				return err
			}
			deleted = len(deletions) > 0
			return file.eachNewest(key, deletions, nil, func(kv pair, isDeletion bool) error {
				value, deleted = bytes.Clone(kv.value), isDeletion
				return nil
			})
		})
		if err != nil {
			return shardMeta{}, fmt.Errorf("storage: layers: %w", err)
		}
		if deleted {
			break
		}
		if value != nil {
			return decodeShardMeta(value)
		}
	}
	return shardMeta{}, fmt.Errorf("%w: shard %d has no state", ErrNotApplied, l.shard.id)
}

// addPart adds what a table has in one of the shard's spans to the manifest, if anything.
func (l *Layers) addPart(table listedTable, s span) error {
	cut, size := table.span().intersection(s), table.Size
	if cut.isEmpty() {
		return nil
	}
	if !s.contains(table.span()) {
		err := readTable(l.shard.store, table, func(file *tableFile) (err error) {
			size, err = file.bytesIn(cut)
			return err
		})
		if err != nil {
			return err
		}
	}
	if size == 0 {
		return nil
	}
	// A table's number identifies its contents only in this store, and only until the store is closed.
	identity := binary.BigEndian.AppendUint64(nil, l.shard.store.session)
	identity = binary.BigEndian.AppendUint64(identity, uint64(table.FileNum))
	part := PartInfo{Bytes: size, Sum: xxhash.Sum64(identity), low: cut.low, high: cut.high}
	l.manifest.Parts = append(l.manifest.Parts, part)
	l.tables = append(l.tables, table)
	return nil
}

// readTable opens a table for use. If the table turns out to be corrupt, it reports that as any other read of the store
// would, and returns a [DamageError].
func readTable(store *Store, table listedTable, use func(*tableFile) error) error {
	path := store.fs.PathJoin(store.dir, StateDir, fmt.Sprintf("%06d.sst", uint64(table.BackingSSTNum)))
	file, err := openTable(store, path)
	if err == nil {
		err = errors.Join(use(file), file.Close())
	}
	if stopped, ok := errors.AsType[sendError](err); ok {
		return stopped.error
	}
	if damageOf(StateDir, err) == nil {
		return err
	}
	damage := damagedTable(path)
	if store.damaged != nil {
		store.damaged(damage)
	}
	return damage
}

// stackLayers returns the numbers of the parts in each layer, from the lowest. A part's layer is one above the highest
// earlier part that it overlaps, so the parts of a layer can be ingested together.
func stackLayers(parts []PartInfo) (layers [][]int) {
	// place returns where a part belongs in a layer, which is in key order, and whether it overlaps a part there.
	place := func(layer []int, part *PartInfo) (at int, overlaps bool) {
		at, _ = slices.BinarySearchFunc(layer, part.low, func(n int, low []byte) int {
			if bytes.Compare(parts[n].high, low) <= 0 {
				return -1
			}
			return 1
		})
		return at, at < len(layer) && bytes.Compare(parts[layer[at]].low, part.high) < 0
	}
	for n := range parts {
		height := len(layers)
		for ; height > 0; height-- {
			if _, overlaps := place(layers[height-1], &parts[n]); overlaps {
				break
			}
		}
		if height == len(layers) {
			layers = append(layers, nil)
		}
		at, _ := place(layers[height], &parts[n])
		layers[height] = slices.Insert(layers[height], at, n)
	}
	return layers
}
