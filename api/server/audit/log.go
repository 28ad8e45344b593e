package audit

import (
	"crypto/cipher"
	"crypto/ed25519"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

// ErrUnwritable means that an audit entry could not be written. The response must be withheld.
var ErrUnwritable = errors.New("audit: the log cannot be written")

const (
	// syncEvery is the delay between a write and its fsync.
	syncEvery = 50 * time.Millisecond
	// checkpointEvery is the interval between signed checkpoints.
	checkpointEvery = time.Second
	// stalledAfter is how long a write or sync may take before appends fail immediately instead of waiting for it.
	stalledAfter = 3 * time.Second
	// blockedAfter is how long appends may wait for the disk before clients should prefer another node.
	blockedAfter = time.Second
	// maxPending limits the bytes buffered for writing.
	maxPending = 8 << 20
	// retryAfter is the interval between attempts to start a new segment after a failure.
	retryAfter = time.Second
	// defaultSegment is the default size at which a segment is rotated.
	defaultSegment = 64 << 20
)

// Options configures a Log. FS, Dir, Name, Secret, Random and Now are required.
type Options struct {
	FS  FS
	Dir string
	// Name identifies the log, in the form node@incarnation.
	Name string
	// Secret is the cluster's audit secret, of length SecretBytes.
	Secret []byte
	Random io.Reader
	// Now is the machine's clock.
	Now func() time.Time
	// AtLeast is a sequence number that the log is known to have reached. If the log ends earlier, numbering resumes
	// after AtLeast, so that the gap remains detectable.
	AtLeast uint64
	// SegmentBytes is the size at which a segment is rotated. The default is 64 MiB.
	SegmentBytes int64
	// If set, Logger receives warnings and errors.
	Logger *slog.Logger
}

// Log is one node's audit log. An entry survives a process crash once Append returns, and is synced to disk within
// about 100 ms. A Log is safe for concurrent use, and must be closed.
//
// A system call cannot be interrupted, so callers of Append and Ready never use the disk themselves, and nothing uses it
// while holding mu. They wait for another goroutine, and give up when one of its operations has lasted stalledAfter.
type Log struct {
	options Options
	key     ed25519.PrivateKey
	// clusterKeys signs the blocks that are shipped from the log.
	clusterKeys *Keys
	// hasher supplies the key for the hashers of the pooled drafts.
	hasher *hasher
	drafts sync.Pool
	disk   disk
	// crashed does not change after Open.
	crashed bool
	// retention is a time.Duration.
	retention atomic.Int64

	mu           sync.Mutex // guards the fields below, except the channels
	changed      sync.Cond
	encoder      encoder
	files        files
	progress     progress
	failureState failureState
	closed       bool

	nudged   chan struct{} // capacity 1; wakes the sync loop
	buffered chan struct{} // capacity 1; wakes the write loop
	ended    chan struct{}
	syncing  sync.WaitGroup
	counts   Counts
	reader   reader
	recent   entryCache

	rejections rejectionLimiter
}

// disk tracks whether the disk is responding. It is read without the log's lock.
type disk struct {
	// writeBegan and syncBegan hold the value of elapsed at the start of the current call of useDisk and of the
	// current background sync, or 0 if there is none.
	writeBegan, syncBegan atomic.Int64
	opened                time.Time
	healthy               atomic.Bool
}

// encoder holds the state for building frames.
type encoder struct {
	buf   []byte // encoded and not yet written
	spare []byte
	// pendingGroup is the group waiting for buf to be written, or nil if there is none. flying is the group whose
	// write is in progress.
	pendingGroup, flying *writeGroup
	chain                *chain
	seal                 cipher.AEAD
	nonce                [12]byte
}

// files tracks the log's segment files.
type files struct {
	file *sharedFile
	// abandoned is the file on which I/O failed, until it has been synced or has a successor. It may end with entries
	// whose responses have been sent.
	abandoned *sharedFile
	// segments lists the existing segments. The last is the active one.
	segments []segment
	next     uint64 // number of the next segment
	// writing is set while a goroutine writes the buffer or creates a segment. syncFailed asks it to stop.
	writing, syncFailed bool
	// rotating blocks appends while the active segment is replaced. Frames already buffered still go to that segment.
	rotating bool
	// late wakes waiting callers when the disk stalls.
	late *time.Timer
}

// progress tracks how far the log has been written, signed and shipped.
type progress struct {
	// written is the number of the last frame in the file, writtenLink its link.
	written     uint64
	writtenLink link
	lastCheck   time.Time
	checked     uint64 // the number of the last checkpoint
	dirty       bool
	shipped     uint64
	shipping    uint64 // the mark of the newest unfinished round, or 0
}

// failureState tracks write failures.
type failureState struct {
	epoch  uint64 // incremented by each failure
	broken error  // non-nil while the log is unwritable
	retry  time.Time
}

// Counts holds a log's statistics since it was opened.
type Counts struct {
	// Accesses counts entry frames, Writes file writes, and Bytes their total size.
	Accesses, Writes, Bytes uint64
	// Failures is how many writes and syncs failed.
	Failures uint64
}

// segment is one file of the log.
type segment struct {
	number uint64
	first  uint64 // sequence number of the header frame
	end    int64  // valid length in bytes
	time   int64  // creation time, in Unix microseconds
	salt   [32]byte
}

// Append writes entries in order, and returns once they are in the file. Rejections of unauthenticated callers are only
// counted once they exceed a daily limit.
//
// Any error wraps ErrUnwritable. The entries may then be missing, so the responses must be withheld.
func (l *Log) Append(entries ...Entry) error {
	d := l.draft(entries...)
	l.mu.Lock()
	err := l.admit()
	for i := 0; err == nil && i < len(entries); i++ {
		if e := &entries[i]; e.Mode != "" || e.Status < 400 { // anything but an unauthenticated rejection
			l.encode(d, i)
		} else if now := l.options.Now(); l.rejections.take(now) {
			l.encode(d, i)
		} else {
			l.summariseRejections(now, false)
		}
	}
	l.recycle(d)
	if err != nil {
		l.mu.Unlock()
		return err
	}
	if len(l.encoder.buf) == 0 { // every entry was only counted
		defer l.mu.Unlock()
		return l.await(l.failureState.epoch, l.encoder.chain.number)
	}
	if l.encoder.pendingGroup == nil {
		l.encoder.pendingGroup = &writeGroup{done: make(chan struct{})}
	}
	group := l.encoder.pendingGroup
	l.startWriter()
	l.mu.Unlock()
	<-group.done
	return group.err
}

// Ready returns ErrUnwritable if the log is known to be failing. Callers check it before they start an operation.
func (l *Log) Ready() error {
	if err := l.stalled(); err != nil {
		return err
	}
	if l.disk.healthy.Load() {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.admit()
}

// Blocked reports whether appends have been waiting for the disk for so long that it may have hung.
func (l *Log) Blocked() bool {
	began := l.disk.writeBegan.Load()
	return began != 0 && l.elapsed()-began >= int64(blockedAfter)
}

// stalled returns ErrUnwritable if a write or sync has been running for longer than stalledAfter.
func (l *Log) stalled() error {
	for _, began := range [...]int64{l.disk.writeBegan.Load(), l.disk.syncBegan.Load()} {
		if began != 0 && l.elapsed()-began > int64(stalledAfter) {
			return fmt.Errorf("%w: the disk is not responding", ErrUnwritable)
		}
	}
	return nil
}

// elapsed returns the monotonic time since Open in nanoseconds, at least 1.
func (l *Log) elapsed() int64 { return int64(l.options.Now().Sub(l.disk.opened)) + 1 }

// wait waits on l.changed, or fails if the disk has stalled. l.mu must be held.
func (l *Log) wait() error {
	if err := l.stalled(); err != nil {
		return err
	}
	l.changed.Wait()
	return nil
}

// admit returns nil if frames may be appended. After a failure, it tries to start a new segment at most once per
// retryAfter. l.mu must be held.
func (l *Log) admit() error {
	retryDue := l.failureState.broken != nil && !l.options.Now().Before(l.failureState.retry)
	if retryDue && !l.files.rotating && !l.closed && l.stalled() == nil {
		l.files.rotating = true
		go l.resume()
	}
	for l.files.rotating {
		if err := l.wait(); err != nil {
			return err
		}
	}
	if err := l.stalled(); err != nil {
		return err
	}
	switch {
	case l.closed:
		return fmt.Errorf("%w: it is closed", ErrUnwritable)
	case len(l.encoder.buf) > maxPending:
		return fmt.Errorf("%w: the write queue is full", ErrUnwritable)
	case l.failureState.broken != nil:
		return fmt.Errorf("%w: %w", ErrUnwritable, l.failureState.broken)
	}
	return nil
}

// resume tries to start a new segment after a failure, and ends the rotation that admit has begun.
func (l *Log) resume() {
	l.mu.Lock()
	defer l.mu.Unlock()
	// The new header will record the abandoned file's length. A file that can never be synced must not stop the log.
	l.useDisk(l.syncAbandoned)
	err := l.beginSegment()
	l.endRotation()
	l.failureState.broken, l.failureState.retry = err, l.options.Now().Add(retryAfter)
	if err != nil {
		return
	}
	l.disk.healthy.Store(true)
	l.logger().Warn("the audit log can be written again")
	l.releaseAbandoned()
}

// useDisk runs an operation for which appends wait, and releases l.mu meanwhile. Only one runs at a time.
func (l *Log) useDisk(operation func()) {
	l.disk.writeBegan.Store(l.elapsed())
	l.files.late.Reset(stalledAfter + time.Millisecond)
	l.mu.Unlock()
	operation()
	l.mu.Lock()
	l.files.late.Stop()
	l.disk.writeBegan.Store(0)
}

// encode encrypts and chains the frames of one entry of d, and appends them to l.buf.
func (l *Log) encode(d *draft, access int) {
	for _, f := range d.framesOf(access) {
		at, plain := len(l.encoder.buf), d.data[f.plain:f.end]
		b := append(l.encoder.chain.begin(l.encoder.buf, kindAccess), d.data[f.front:f.plain]...)
		binary.BigEndian.PutUint64(l.encoder.nonce[4:], l.encoder.chain.number)
		b = l.encoder.seal.Seal(b, l.encoder.nonce[:], plain, b[at+4:])
		l.encoder.buf = l.encoder.chain.end(b, at)
		l.recent.add(Line{l.encoder.chain.number, f.time, plain})
		l.counts.Accesses++
	}
}

// await returns once the frames up to number are in the file. l.mu must be held.
func (l *Log) await(epoch, number uint64) error {
	for l.failureState.epoch == epoch && l.progress.written < number {
		l.startWriter()
		if err := l.wait(); err != nil {
			return err
		}
	}
	if l.failureState.epoch != epoch {
		return errors.Join(ErrUnwritable, l.failureState.broken)
	}
	return nil
}

// startWriter wakes writeLoop, unless it is at work. l.mu must be held.
func (l *Log) startWriter() {
	if !l.files.writing && !l.files.syncFailed {
		l.files.writing = true
		l.buffered <- struct{}{}
	}
}

// writeLoop empties the buffer whenever it is woken, until Close. Entries that arrive during a write share the next.
func (l *Log) writeLoop() {
	for range l.buffered {
		l.mu.Lock()
		for len(l.encoder.buf) > 0 && !l.files.syncFailed {
			l.writeOut()
		}
		l.files.writing = false
		l.changed.Broadcast()
		l.mu.Unlock()
	}
}

// writeOut writes the buffer, releasing l.mu during the write. It does not yield to gather more entries,
// because every response would then wait for a whole round of the run queue.
func (l *Log) writeOut() {
	out, number, last, file := l.encoder.buf, l.encoder.chain.number, l.encoder.chain.last, l.files.file
	l.encoder.buf, l.encoder.spare = l.encoder.spare[:0], nil
	l.encoder.flying, l.encoder.pendingGroup = l.encoder.pendingGroup, nil
	var n int
	var err error
	l.useDisk(func() { n, err = file.Write(out) })
	if err == nil && n < len(out) {
		err = io.ErrShortWrite
	}
	if cap(out) <= maxPending {
		l.encoder.spare = out[:0]
	}
	if err != nil {
		l.fail(err)
		return
	}
	l.files.segments[len(l.files.segments)-1].end += int64(len(out))
	l.progress.written, l.progress.writtenLink = number, last
	l.counts.Writes++
	l.counts.Bytes += uint64(len(out))
	if !l.progress.dirty {
		l.progress.dirty = true
		l.nudge()
	}
	l.changed.Broadcast()
	l.encoder.flying.release(nil)
	l.encoder.flying = nil
}

func (l *Log) nudge() {
	select {
	case l.nudged <- struct{}{}:
	default:
	}
}

// fail abandons the active segment, whose tail is unknown after an I/O error. The next segment's header records its
// valid length.
func (l *Log) fail(err error) {
	if l.failureState.broken == nil {
		l.logger().Error("the audit log cannot be written; rejecting requests until the disk recovers", "error", err)
		l.files.abandoned = l.files.file
		l.nudge()
	}
	l.disk.healthy.Store(false)
	l.counts.Failures++
	l.failureState.epoch++
	l.failureState.broken, l.failureState.retry, l.files.file = err, l.options.Now().Add(retryAfter), nil
	l.files.syncFailed = false
	l.releaseGroups(fmt.Errorf("%w: %w", ErrUnwritable, err))
	l.encoder.buf = l.encoder.buf[:0] // the next segment chains from the last written frame
	l.recent.discardAbove(l.progress.written)
	l.changed.Broadcast()
}

func (l *Log) logger() *slog.Logger {
	if l.options.Logger == nil {
		return slog.New(slog.DiscardHandler)
	}
	return l.options.Logger
}

// Key returns the node's public signing key.
func (l *Log) Key() ed25519.PublicKey { return l.key.Public().(ed25519.PublicKey) }

// ClusterKeys returns the keys of the replicated log.
func (l *Log) ClusterKeys() *Keys { return l.clusterKeys }

// SetRetention records how long the cluster keeps the entries that this node ships.
func (l *Log) SetRetention(keep time.Duration) { l.retention.Store(int64(keep)) }

// Retention returns the value of SetRetention, or 0 if there is none or l is nil.
func (l *Log) Retention() time.Duration {
	if l == nil {
		return 0
	}
	return time.Duration(l.retention.Load())
}

// Name returns the log's name.
func (l *Log) Name() string { return l.options.Name }

// Counts returns the log's statistics.
func (l *Log) Counts() Counts {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.counts
}

// End returns the number and the link of the last frame in the file.
func (l *Log) End() (number uint64, last [linkBytes]byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.progress.written, l.progress.writtenLink
}
