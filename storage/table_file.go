package storage

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// tableFile is a table of the state that is read directly, bypassing the database and its cache. It shows the sequence
// numbers in the file, which are all zero in an ingested table.
type tableFile struct {
	*sstable.Reader
	file vfs.File
	size uint64
}

// openTable opens a table of a store. The caller must close it.
func openTable(s *Store, path string) (*tableFile, error) {
	file, err := s.fs.Open(path)
	if err != nil {
		return nil, err
	}
	readable, err := sstable.NewSimpleReadable(file)
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	reader, err := sstable.NewReader(context.Background(), readable, optionsOf(s.tables).MakeReaderOptions())
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return &tableFile{Reader: reader, file: file, size: uint64(readable.Size())}, nil
}

// blocks returns the table's blocks, in the order of the file.
func (t *tableFile) blocks() ([]block.Handle, error) {
	l, err := t.Layout()
	if err != nil {
		return nil, err
	}
	all := slices.Concat(l.Index, l.ValueBlock, []block.Handle{
		l.TopIndex, l.RangeDel, l.RangeKey, l.ValueIndex, l.Properties, l.MetaIndex, l.BlobReferenceIndex,
	})
	for _, data := range l.Data {
		all = append(all, data.Handle)
	}
	for _, filter := range l.Filter {
		all = append(all, filter.Handle)
	}
	all = slices.DeleteFunc(all, func(h block.Handle) bool { return h.Length == 0 })
	slices.SortFunc(all, func(a, b block.Handle) int { return cmp.Compare(a.Offset, b.Offset) })
	return slices.Compact(all), nil
}

func blockEnd(h block.Handle) uint64 { return h.Offset + h.Length + block.TrailerLen }

// readVerified passes the whole file to each, in pieces of about a stride, which are valid only during the call. It
// verifies the checksums of a piece's blocks first, and decompresses no records. Opening has verified the footer.
func (t *tableFile) readVerified(each func(piece []byte) error) error {
	blocks, err := t.blocks()
	if err != nil {
		return err
	}
	var piece []byte
	for from := uint64(0); from < t.size; from += uint64(len(piece)) {
		count, to := 0, t.size
		for count < len(blocks) {
			count++
			if end := blockEnd(blocks[count-1]); end-from >= strideBytes {
				to = end
				break
			}
		}
		if to > t.size {
			return io.ErrUnexpectedEOF
		}
		piece = slices.Grow(piece[:0], int(to-from))[:to-from]
		if _, err := t.file.ReadAt(piece, int64(from)); err != nil {
			return err
		}
		for _, h := range blocks[:count] {
			if h.Offset < from || blockEnd(h) > to {
				return io.ErrUnexpectedEOF
			}
			if err := block.ValidateChecksum(t.BlockReader().ChecksumType(), piece[h.Offset-from:], h); err != nil {
				return err
			}
		}
		blocks = blocks[count:]
		if err := each(piece); err != nil {
			return err
		}
	}
	return nil
}

// rangeDeletion is a fragment of a table's range deletions. It hides the keys with lower sequence numbers.
type rangeDeletion struct {
	span
	seqNum pebble.SeqNum
}

// rangeDeletions returns the table's range deletions, cut to a span. They are in order and do not overlap.
func (t *tableFile) rangeDeletions(within span) (all []rangeDeletion, _ error) {
	it, err := t.NewRawRangeDelIter(context.Background(), sstable.NoFragmentTransforms, sstable.NoReadEnv)
	if err != nil {
		return nil, err
	}
	if it == nil {
		return nil, nil
	}
	defer it.Close()
	fragment, err := it.First()
	for ; fragment != nil; fragment, err = it.Next() {
		cut := span{fragment.Start, fragment.End}.intersection(within)
		if !cut.isEmpty() && !fragment.Empty() {
			all = append(all, rangeDeletion{span{bytes.Clone(cut.low), bytes.Clone(cut.high)}, fragment.LargestSeqNum()})
		}
	}
	return all, err
}

// endKeys returns the table's first and last point keys, or none if it has only range deletions.
func (t *tableFile) endKeys() (keys []sstable.InternalKey, _ error) {
	it, err := t.NewIter(sstable.NoTransforms, nil, nil, sstable.AssertNoBlobHandles)
	if err != nil {
		return nil, err
	}
	if first := it.First(); first != nil {
		keys = append(keys, first.K.Clone())
	}
	if err := it.Error(); err != nil { // the next seek would forget it
		return nil, errors.Join(err, it.Close())
	}
	if last := it.Last(); last != nil {
		keys = append(keys, last.K.Clone())
	}
	return keys, it.Close()
}

// bytesIn estimates the size of what the table has in a span. It returns 0 only if that is nothing.
func (t *tableFile) bytesIn(s span) (uint64, error) {
	it, err := t.NewIter(sstable.NoTransforms, s.low, s.high, sstable.AssertNoBlobHandles)
	if err != nil {
		return 0, err
	}
	hasKey := it.SeekGE(s.low, 0) != nil
	if err := it.Close(); err != nil {
		return 0, err
	}
	if !hasKey {
		deletions, err := t.rangeDeletions(s)
		return uint64(len(deletions)), err
	}
	size, err := t.EstimateDiskUsage(s.low, s.high, sstable.NoReadEnv)
	return max(size, 1), err
}

// eachNewest calls each with the newest entry of every key in a span, unless one of the table's own range deletions
// hides it. deletions must be those of that span. The reading is throttled by pace, unless that is nil.
func (t *tableFile) eachNewest(
	s span, deletions []rangeDeletion, pace func(bytes int) error, each func(kv pair, deleted bool) error,
) (err error) {
	it, err := t.NewIter(sstable.NoTransforms, s.low, s.high, sstable.AssertNoBlobHandles)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, it.Close()) }() // Close returns the error that stopped the iterator
	var previous []byte
	steps := strides{pace: pace}
	for entry := it.SeekGE(s.low, 0); entry != nil; entry = it.Next() {
		kv := pair{key: entry.K.UserKey}
		if kv.value, _, err = entry.Value(nil); err != nil {
			return err
		}
		if err := steps.advance(kv); err != nil {
			return err
		}
		if bytes.Equal(kv.key, previous) { // an older entry, which a snapshot once needed
			continue
		}
		previous = append(previous[:0], kv.key...)
		for len(deletions) > 0 && bytes.Compare(deletions[0].high, kv.key) <= 0 {
			deletions = deletions[1:]
		}
		if len(deletions) > 0 && deletions[0].has(kv.key) && entry.SeqNum() < deletions[0].seqNum {
			continue
		}
		switch entry.Kind() {
		case pebble.InternalKeyKindSet, pebble.InternalKeyKindSetWithDelete:
			err = each(kv, false)
		case pebble.InternalKeyKindDelete, pebble.InternalKeyKindDeleteSized:
			err = each(kv, true)
		default:
			err = fmt.Errorf("%w: a table has an entry of kind %s", ErrFormat, entry.Kind())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// needsDatabase reports whether the table has range keys or refers to blob files. A part may have neither.
func (t *tableFile) needsDatabase() bool {
	const rangeKeys = sstable.AttributeRangeKeySets | sstable.AttributeRangeKeyUnsets | sstable.AttributeRangeKeyDels
	return t.Attributes.Intersects(rangeKeys | sstable.AttributeBlobValues)
}

// checkIngestible returns an error if Ingest would reject the table, or if it has a key outside a span. It does not
// verify the blocks, and like Ingest it looks only at the ends of the point keys.
func (t *tableFile) checkIngestible(version pebble.FormatMajorVersion, bounds span) error {
	format, err := t.TableFormat()
	if err != nil {
		return err
	}
	if format < version.MinTableFormat() || format > version.MaxTableFormat() {
		return fmt.Errorf("the store cannot ingest the table format %s", format)
	}
	if t.needsDatabase() {
		return errors.New("the table has range keys or refers to blob files")
	}
	keys, err := t.endKeys()
	if err != nil {
		return err
	}
	for _, key := range keys {
		if key.SeqNum() != 0 || !key.Valid() || !bounds.has(key.UserKey) {
			return errors.New("a key has a sequence number, or lies outside the part")
		}
	}
	deletions, err := t.rangeDeletions(allKeys())
	if err != nil {
		return err
	}
	for _, d := range deletions {
		if d.seqNum != 0 || !bounds.contains(d.span) {
			return errors.New("a range deletion has a sequence number, or reaches outside the part")
		}
	}
	return nil
}
