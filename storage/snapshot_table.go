package storage

import (
	"bytes"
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
// state.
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
func newOpenTableWriter(tables tableOptions, format pebble.FormatMajorVersion) *tableWriter {
	t := &tableWriter{}
	o := optionsOf(tables).MakeWriterOptions(lowestLevel, format.MaxTableFormat())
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

// newTrailer returns the hash whose sum follows the table of a part. The bounds of layers overlap, so their trailers
// also cover the part's identity, and no table can take the place of another.
func (m *Manifest) newTrailer(number int) *xxhash.Digest {
	if !m.Layered {
		return xxhash.New()
	}
	part := &m.Parts[number]
	return xxhash.NewWithSeed(part.Sum ^ xxhash.Sum64(part.low))
}

// stripChecksum verifies and strips the checksum added by [appendChecksum].
func stripChecksum(part []byte) ([]byte, error) {
	at := len(part) - trailerBytes
	if at < 0 || binary.BigEndian.Uint64(part[at:]) != xxhash.Sum64(part[:at]) {
		return nil, fmt.Errorf("%w: damaged", ErrPart)
	}
	return part[:at], nil
}

// checkTable verifies the blocks and bounds of a received part, and that Ingest will accept it. If records is set, it
// also compares the contents with the manifest.
func (i *Importer) checkTable(path string, number int, records bool, pace func(bytes int) error) (err error) {
	m, part := &i.manifest, &i.manifest.Parts[number]
	table, err := openTable(i.store, path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, table.Close()) }()
	if err := table.readVerified(func(piece []byte) error { return pace(len(piece)) }); err != nil {
		return err
	}
	if err := table.checkIngestible(i.store.state.FormatMajorVersion(), part.span()); err != nil {
		return err
	}
	if m.Layered {
		return nil
	}
	deletions, err := table.rangeDeletions(part.span())
	if err != nil {
		return err
	}
	if len(deletions) != 1 || !deletions[0].contains(part.span()) {
		return errors.New("the table does not delete all that it replaces")
	}
	if !records {
		return nil
	}
	return checkRecords(m, table, part, pace)
}

// checkRecords compares the keys and values of a snapshot's part with the manifest.
func checkRecords(m *Manifest, table *tableFile, part *PartInfo, pace func(bytes int) error) error {
	sum := newPartSum()
	err := table.eachNewest(part.span(), nil, pace, func(kv pair, deleted bool) error {
		if deleted {
			return errors.New("the table deletes a single key")
		}
		sum.add(kv)
		return m.checkPair(kv)
	})
	if err != nil {
		return err
	}
	if got := sum.part(part.low, part.high); !got.equal(part) {
		return errors.New("not the contents that the manifest names")
	}
	return nil
}

// checkPair verifies that kv is no newer than the snapshot, and that the shard's metadata matches the manifest.
func (m *Manifest) checkPair(kv pair) error {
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
