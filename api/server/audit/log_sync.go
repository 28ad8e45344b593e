package audit

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"
)

// sharedFile is the reference-counted file of the active segment. A failed write may abandon it during a sync, which
// runs without the lock, so the last user closes it. The log's lock guards users.
type sharedFile struct {
	File
	users int
}

// release ends one use of a file. It releases l.mu while it closes the file.
func (l *Log) release(f *sharedFile) error {
	if f.users--; f.users > 0 {
		return nil
	}
	l.mu.Unlock()
	defer l.mu.Lock()
	return f.Close()
}

// run syncs, checkpoints and rotates the log until Close.
func (l *Log) run() {
	for {
		select {
		case <-l.nudged:
		case <-l.ended:
			return
		}
		select {
		case <-time.After(syncEvery):
		case <-l.ended:
			return
		}
		_ = l.flush(false) // Append reports any failure
		l.syncAbandoned()
	}
}

// syncAbandoned syncs the abandoned file, if there is one. If that fails, it makes run try again.
func (l *Log) syncAbandoned() {
	l.mu.Lock()
	defer l.mu.Unlock()
	file := l.files.abandoned
	if file == nil {
		return
	}
	file.users++
	l.mu.Unlock()
	err := file.Sync()
	l.mu.Lock()
	_ = l.release(file)
	if err != nil {
		l.nudge()
	} else if l.files.abandoned == file {
		l.releaseAbandoned()
	}
}

// releaseAbandoned releases the abandoned file, if there is one. l.mu must be held.
func (l *Log) releaseAbandoned() {
	if file := l.files.abandoned; file != nil {
		l.files.abandoned = nil
		_ = l.release(file) // its failure has been reported
	}
}

// Sync signs all earlier entries and makes them durable.
func (l *Log) Sync() error { return l.flush(true) }

// flush syncs the active segment, or rotates it if it is full. It first writes a checkpoint if one is due or
// requested.
func (l *Log) flush(checkpoint bool) error {
	l.mu.Lock()
	l.waitForRotation()
	now := l.options.Now()
	if l.failureState.broken == nil && !l.closed && l.progress.checked < l.progress.written && (checkpoint || now.Sub(l.progress.lastCheck) >= checkpointEvery) {
		l.summariseRejections(now, false)
		if err := l.checkpoint(now, false); err != nil {
			l.mu.Unlock()
			return err
		}
		l.waitForRotation()
	}
	if l.failureState.broken != nil || l.closed {
		defer l.mu.Unlock()
		return errors.Join(ErrUnwritable, l.failureState.broken)
	}
	if l.files.segments[len(l.files.segments)-1].end >= l.options.SegmentBytes {
		defer l.mu.Unlock()
		old := l.files.file
		if err := l.rotate(); err != nil {
			return err
		}
		return l.release(old)
	}
	file, epoch, dirty := l.files.file, l.failureState.epoch, l.progress.dirty || checkpoint
	l.progress.dirty = false
	if l.progress.checked < l.progress.written {
		l.nudge() // come back to write the checkpoint
	}
	if !dirty {
		l.mu.Unlock()
		return nil
	}
	file.users++
	l.mu.Unlock()
	return l.sync(file, epoch)
}

// waitForRotation waits until no rotation is in progress.
func (l *Log) waitForRotation() {
	for l.files.rotating {
		l.changed.Wait()
	}
}

// sync syncs a file without the lock, and releases it.
func (l *Log) sync(file *sharedFile, epoch uint64) error {
	l.disk.syncBegan.Store(l.elapsed())
	err := file.Sync()
	l.disk.syncBegan.Store(0)
	l.mu.Lock()
	defer l.mu.Unlock()
	_ = l.release(file)
	if err == nil { // closing loses nothing that was synced
		return nil
	}
	for l.files.writing && l.failureState.epoch == epoch {
		l.files.syncFailed = true
		l.changed.Wait()
	}
	if l.failureState.epoch == epoch {
		l.fail(err)
	}
	return fmt.Errorf("%w: %w", ErrUnwritable, err)
}

// checkpoint writes a checkpoint that signs all written and buffered frames.
func (l *Log) checkpoint(now time.Time, closing bool) error {
	at, before := len(l.encoder.buf), l.encoder.chain.last
	b := l.encoder.chain.begin(l.encoder.buf, kindCheckpoint)
	b = appendCheckpoint(b, l.key, l.options.Name, before, now.UnixMicro(), closing)
	l.encoder.buf = l.encoder.chain.end(b, at)
	number := l.encoder.chain.number
	if err := l.await(l.failureState.epoch, number); err != nil {
		return err
	}
	l.progress.lastCheck, l.progress.checked = now, number
	return nil
}

// rotate syncs the active segment and starts the next. It blocks appends, which is acceptable because it is rare.
func (l *Log) rotate() error {
	l.files.rotating = true
	defer l.endRotation()
	if err := l.await(l.failureState.epoch, l.encoder.chain.number); err != nil {
		return err
	}
	old := l.files.file
	old.users++
	var err error
	l.useDisk(func() { err = old.Sync() })
	_ = l.release(old)
	if l.failureState.broken != nil { // an earlier sync failed
		return errors.Join(ErrUnwritable, l.failureState.broken)
	}
	if err == nil {
		err = l.beginSegment()
	}
	if err != nil {
		l.fail(err)
		return fmt.Errorf("%w: %w", ErrUnwritable, err)
	}
	return nil
}

func (l *Log) endRotation() {
	l.files.rotating = false
	l.changed.Broadcast()
}

// MarkShipping durably records that a round is about to be shipped, so that identical blocks are rebuilt after a crash.
func (l *Log) MarkShipping(r Round) error { return l.mark(kindShipping, r.mark()) }

// MarkShipped records that the entries up to through are stored in the shards.
func (l *Log) MarkShipped(through uint64) error { return l.mark(kindShipped, through) }

func (l *Log) mark(kind byte, through uint64) error {
	if err := l.appendMark(kind, through); err != nil || kind == kindShipped {
		return err // losing a shipped mark only repeats idempotent writes
	}
	return l.Sync()
}

func (l *Log) appendMark(kind byte, through uint64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.admit(); err != nil {
		return err
	}
	at := len(l.encoder.buf)
	b := binary.BigEndian.AppendUint64(l.encoder.chain.begin(l.encoder.buf, kind), through)
	l.encoder.buf = l.encoder.chain.end(b, at)
	if err := l.await(l.failureState.epoch, l.encoder.chain.number); err != nil {
		return err
	}
	l.marked(kind, through)
	return nil
}

func (l *Log) marked(kind byte, through uint64) {
	if kind == kindShipping {
		l.progress.shipping = through
		return
	}
	l.progress.shipped = through
	if roundOf(l.progress.shipping).Through <= through {
		l.progress.shipping = 0
	}
}

// ShippingProgress returns the sequence number up to which everything is shipped, and the end of the newest unfinished
// round, or 0 if there is none.
func (l *Log) ShippingProgress() (shipped, shipping uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.progress.shipped, roundOf(l.progress.shipping).Through
}

// Trim removes fully shipped segments that ended before the given time. It must not be called concurrently with
// itself or with Read.
func (l *Log) Trim(before time.Time) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for len(l.files.segments) > 1 && l.files.segments[1].first <= l.progress.shipped && l.files.segments[1].time < before.UnixMicro() {
		path := l.path(l.files.segments[0].number)
		l.mu.Unlock()
		err := l.options.FS.Remove(path)
		l.mu.Lock()
		if err != nil {
			return fmt.Errorf("audit: trim: %w", err)
		}
		l.files.segments = l.files.segments[1:]
	}
	return nil
}

// Close flushes the log, writes a closing checkpoint and closes the file.
func (l *Log) Close() error {
	l.mu.Lock()
	l.waitForRotation()
	if l.closed {
		l.mu.Unlock()
		return nil
	}
	l.closed = true // set first, so that no frame follows the closing checkpoint
	l.disk.healthy.Store(false)
	var err error
	if l.failureState.broken == nil {
		l.summariseRejections(l.options.Now(), true)
		err = l.checkpoint(l.options.Now(), true)
	}
	for l.files.writing || l.files.syncFailed { // afterwards, nothing is left to write
		l.changed.Wait()
	}
	file := l.files.file
	l.files.file = nil // a sync that fails now does not release it
	l.mu.Unlock()
	close(l.buffered)
	close(l.ended)
	l.syncing.Wait()
	if file == nil {
		l.syncAbandoned()
		l.mu.Lock()
		defer l.mu.Unlock()
		l.releaseAbandoned()
		return err
	}
	err = errors.Join(err, file.Sync())
	l.mu.Lock()
	defer l.mu.Unlock()
	return errors.Join(err, l.release(file))
}
