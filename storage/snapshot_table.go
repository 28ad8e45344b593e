package storage

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
)

// lowestLevel is the LSM level whose compression and filter settings are used for parts, which usually land there.
const lowestLevel = 6

// tableWriter builds an in-memory sstable that replaces everything in its span. The table includes a range deletion,
// which does not affect its own keys. Ingesting such tables together is atomic and leaves existing iterators on the old
// state. IngestAndExcise is unsuitable: it accepts one range where a shard has eight, and it removes data from open
// snapshots.
type tableWriter struct {
	memory tableMemory
	w      *sstable.Writer
	err    error
}

// tableMemory is an in-memory objstorage.Writable.
type tableMemory struct{ bytes.Buffer }

// Write implements objstorage.Writable.
func (m *tableMemory) Write(p []byte) error {
	_, err := m.Buffer.Write(p)
	return err
}

// Finish implements objstorage.Writable.
func (m *tableMemory) Finish() error { return nil }

// Abort implements objstorage.Writable.
func (m *tableMemory) Abort() { m.Reset() }

func newTableWriter(s *Store, replaces span) *tableWriter {
	t := newOpenTableWriter(s.tables, s.state.FormatMajorVersion())
	t.replace(replaces)
	return t
}

// newOpenTableWriter returns a writer whose span is not yet known. The caller must call replace once, before close.
func newOpenTableWriter(tables *pebble.Options, format pebble.FormatMajorVersion) *tableWriter {
	t := &tableWriter{}
	o := tables.MakeWriterOptions(lowestLevel, format.MaxTableFormat())
	o.DisableValueBlocks = true // see valuesInPlace
	t.w = sstable.NewWriter(&t.memory, o)
	return t
}

// replace adds the table's range deletion.
func (t *tableWriter) replace(s span) {
	if t.err == nil {
		t.err = t.w.DeleteRange(s.low, s.high)
	}
}

func (t *tableWriter) set(key, value []byte) error {
	if t.err == nil {
		t.err = t.w.Set(key, value)
	}
	return t.err
}

func (t *tableWriter) close() ([]byte, error) {
	if err := errors.Join(t.err, t.w.Close()); err != nil {
		return nil, err
	}
	return t.memory.Bytes(), nil
}

// appendChecksum appends a checksum to a table, so that corruption in transit is detected before the table is parsed.
func appendChecksum(table []byte) []byte {
	return binary.BigEndian.AppendUint64(table, xxhash.Sum64(table))
}

// stripChecksum verifies and strips the checksum added by [appendChecksum].
func stripChecksum(part []byte) ([]byte, error) {
	at := len(part) - 8
	if at < 0 || binary.BigEndian.Uint64(part[at:]) != xxhash.Sum64(part[:at]) {
		return nil, fmt.Errorf("%w: damaged", ErrPart)
	}
	return part[:at], nil
}

// checkTable validates a received part against the manifest: its block checksums, its contents, the extent of its range
// deletion, and its log indexes.
func checkTable(s *Store, table []byte, m *Manifest, part *PartInfo, pace func(bytes int) error) (err error) {
	r, err := sstable.NewMemReader(table, s.tables.MakeReaderOptions())
	if err != nil {
		return fmt.Errorf("%w: %w", ErrPart, err)
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	if err := r.ValidateBlockChecksums(); err != nil {
		return fmt.Errorf("%w: %w", ErrPart, err)
	}
	if err := checkDeletion(r, part); err != nil {
		return err
	}
	it, err := r.NewIter(sstable.NoTransforms, nil, nil, sstable.AssertNoBlobHandles)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrPart, err)
	}
	sum, steps := newPartSum(), strides{pace: pace}
	for kv := it.First(); kv != nil && err == nil; kv = it.Next() {
		var value []byte
		value, _, err = kv.Value(nil)
		if err != nil {
			break
		}
		stored := pair{key: kv.K.UserKey, value: value}
		if err := steps.advance(stored); err != nil {
			return errors.Join(err, it.Close())
		}
		sum.add(stored)
		err = m.checkPair(part, stored)
	}
	if err := errors.Join(err, it.Close()); err != nil {
		return fmt.Errorf("%w: %w", ErrPart, err)
	}
	if got := sum.part(part.low, part.high); !got.equal(part) {
		return fmt.Errorf("%w: not the contents that the manifest names", ErrPart)
	}
	return nil
}

// checkDeletion verifies that the table has one range deletion, which covers exactly the part.
func checkDeletion(r *sstable.Reader, part *PartInfo) error {
	it, err := r.NewRawRangeDelIter(context.Background(), sstable.NoFragmentTransforms, sstable.NoReadEnv)
	if err != nil || it == nil {
		return errors.Join(fmt.Errorf("%w: deletes nothing", ErrPart), err)
	}
	defer it.Close()
	first, err := it.First()
	if err != nil || first == nil || !bytes.Equal(first.Start, part.low) || !bytes.Equal(first.End, part.high) {
		return errors.Join(fmt.Errorf("%w: deletes what it should not", ErrPart), err)
	}
	if next, err := it.Next(); next != nil || err != nil {
		return errors.Join(fmt.Errorf("%w: deletes too much", ErrPart), err)
	}
	return nil
}

// checkPair verifies that kv is within the part and no newer than the snapshot, and that the shard's metadata matches
// the manifest.
func (m *Manifest) checkPair(part *PartInfo, kv pair) error {
	if bytes.Compare(kv.key, part.low) < 0 || bytes.Compare(kv.key, part.high) >= 0 {
		return fmt.Errorf("%w: outside of the part", errKey)
	}
	var index uint64
	var err error
	switch kv.key[0] {
	case spaceRecord:
		_, index, err = cutRecord(kv.key)
	case spaceEvent, spaceGarbage, spaceExpiry:
		index, _, err = cutIndexed(kv.key)
	case spaceState:
		var have shardMeta
		have, err = decodeShardMeta(kv.value)
		if err == nil && have != m.shardMeta() {
			return fmt.Errorf("%w: bookkeeping is not the manifest's", ErrCorrupt)
		}
	}
	if err == nil && index > m.Index {
		return fmt.Errorf("%w: log index %d above the applied index %d", ErrCorrupt, index, m.Index)
	}
	return err
}

// readShardMeta reads a shard's stored metadata, whether or not the shard is open.
func (s *Store) readShardMeta(id ShardID) (k shardMeta, found bool, err error) {
	return (&Shard{db: s.state, id: id}).readMeta(nil)
}
