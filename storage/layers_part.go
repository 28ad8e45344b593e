package storage

import (
	"errors"
	"fmt"
	"sync"

	"github.com/cockroachdb/pebble/v2/sstable"
)

// WritePart passes a part for [Importer.Stage] to send, in pieces that are valid only during the call. It holds neither
// the table nor the part in memory.
//
// send is called after each stride of reading, with an empty piece if none is ready, and may block to limit the rate.
// Its error is returned as it is. WritePart returns a [DamageError] in place of a piece that is corrupt on disk.
func (l *Layers) WritePart(number int, send func(piece []byte) error) error {
	if number < 0 || number >= len(l.tables) {
		return fmt.Errorf("%w: %d of %d", ErrPart, number, len(l.tables))
	}
	table, part := l.tables[number], &l.manifest.Parts[number]
	sum := l.manifest.newTrailer(number)
	sendSummed := func(piece []byte) error {
		_, _ = sum.Write(piece) // never fails
		if err := send(piece); err != nil {
			return sendError{err}
		}
		return nil
	}
	err := readTable(l.shard.store, table, func(file *tableFile) error {
		whole, err := canSendWhole(table, file, part.span())
		if err != nil {
			return err
		}
		if whole {
			return file.readVerified(sendSummed)
		}
		return sendRewritten(l.shard.store, file, table.level, part.span(), sendSummed)
	})
	if err != nil {
		return err
	}
	return send(sum.Sum(nil))
}

// sendError is an error of the caller's. It does not unwrap, so that it is never mistaken for damage to a table.
type sendError struct{ error }

// canSendWhole reports whether a table's file can be ingested in place of the part with the given span.
//
// All its sequence numbers must be zero. The database knows whether they are equal, but shows those of an ingested
// table as the one that it assigned, so the file must say which. Its first and last keys alone would prove nothing.
func canSendWhole(table listedTable, file *tableFile, part span) (bool, error) {
	isCut := table.Virtual || !part.contains(table.span())
	if isCut || table.SmallestSeqNum != table.LargestSeqNum || file.needsDatabase() {
		return false, nil
	}
	keys, err := file.endKeys()
	return len(keys) > 0 && keys[0].SeqNum() == 0, err
}

// sendRewritten sends a new table that has the same effect on a span as the given one, and no sequence numbers. It
// keeps deletions, because they hide the keys of lower layers.
func sendRewritten(store *Store, file *tableFile, level int, s span, send func(piece []byte) error) error {
	deletions, err := file.rangeDeletions(s)
	if err != nil {
		return err
	}
	options := optionsOf(store.tables).MakeWriterOptions(level, store.state.FormatMajorVersion().MaxTableFormat())
	options.DisableValueBlocks = true    // see valuesInPlace
	options.WritingToLowestLevel = false // readers would skip the deletions
	var out tableStream
	w := sstable.NewWriter(&out, options)
	pace := func(int) error { return send(out.take(strideBytes)) }
	err = file.eachNewest(s, deletions, pace, func(kv pair, deleted bool) error {
		if deleted {
			return w.Delete(kv.key)
		}
		return w.Set(kv.key, kv.value)
	})
	for i := 0; i < len(deletions) && err == nil; i++ {
		err = w.DeleteRange(deletions[i].low, deletions[i].high)
	}
	if err := errors.Join(err, w.Close()); err != nil {
		return err
	}
	return send(out.take(0))
}

// tableStream is an objstorage.Writable that is emptied while it is written. Pebble writes on a goroutine of its own.
type tableStream struct {
	mu             sync.Mutex
	written, taken []byte
}

// Write implements objstorage.Writable.
func (t *tableStream) Write(p []byte) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.written = append(t.written, p...)
	return nil
}

// Finish implements objstorage.Writable.
func (t *tableStream) Finish() error { return nil }

// Abort implements objstorage.Writable.
func (t *tableStream) Abort() {}

// take removes and returns what has been written, unless that is less than atLeast. The result is valid until the next
// call.
func (t *tableStream) take(atLeast int) []byte {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.written) < atLeast {
		return nil
	}
	t.written, t.taken = t.taken[:0], t.written
	return t.taken
}
