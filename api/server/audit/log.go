package audit

import (
	"crypto/cipher"
	"crypto/ed25519"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// ErrUnwritable: an access could not be written down, so it must not be answered.
var ErrUnwritable = errors.New("audit: the log cannot be written")

const (
	// syncEvery is how long what was written waits to be made durable.
	syncEvery = 50 * time.Millisecond
	// checkpointEvery is how long frames wait to be signed for.
	checkpointEvery = time.Second
	// stalledAfter is how long a write or a sync may take before accesses are refused at
	// once, and not after they have waited for it too.
	stalledAfter = 3 * time.Second
	// maxPending bounds the bytes that wait for the file.
	maxPending = 8 << 20
	// retryAfter is how often a file is tried anew after one that could not be written.
	retryAfter = time.Second
	// defaultSegment is how long segments get.
	defaultSegment = 64 << 20
)

// Options are what a log is made of. FS, Dir, Name, Secret, Random and Now are required.
type Options struct {
	FS  FS
	Dir string
	// Name is whose log it is: the node with its incarnation.
	Name string
	// Secret is the cluster's, of SecretBytes.
	Secret []byte
	Random io.Reader
	// Now is the machine's clock.
	Now func() time.Time
	// AtLeast is the number of a frame that the log is known to have had. Where it is not
	// there any more the numbers go on behind it, so that the gap stays to be seen.
	AtLeast uint64
	// SegmentBytes is how long segments get; 0 means 64 MiB.
	SegmentBytes int64
	// Logger is told of faults; nil for nobody.
	Logger *slog.Logger
}

// Log is the audit log of one node. Append returns when the accesses are in the file, so
// that the process may be killed then; within a tenth of a second they are on the disk.
// It is safe for concurrent use. Close it.
type Log struct {
	options Options
	key     ed25519.PrivateKey
	// hasher has the key for those of the drafts, which are kept in a pool.
	hasher *hasher
	drafts sync.Pool
	disk

	mu      sync.Mutex // guards all that follows but the channels
	changed sync.Cond
	encoder
	files
	progress
	failing
	closed bool

	nudged  chan struct{} // holds one: there is something to sync
	ended   chan struct{}
	syncing sync.WaitGroup
	counts  Counts
	reader  reader
	recent  recent

	strangers strangers
}

// disk is whether the disk answers. It is read without the log's lock, which a write under way may hold.
type disk struct {
	// writeBegan and syncBegan are when the write and the sync under way began, by elapsed; 0: none is.
	writeBegan, syncBegan atomic.Int64
	opened                time.Time
	healthy               atomic.Bool
}

// encoder makes frames.
type encoder struct {
	buf   []byte // encoded and not yet written
	spare []byte
	// company waits for buf to be written; nil while no caller has taken that on. flying waits for the write under way.
	company, flying *company
	chain           *chain
	seal            cipher.AEAD
	nonce           [12]byte
}

// files are where frames go.
type files struct {
	file *sharedFile
	// segments are those that are there, the one that is written last.
	segments []segment
	next     uint64 // the number of the next one
	writing  bool
	// rotating: a segment ends. What waits is of its chain and goes into it; nothing is added.
	rotating bool
	// late wakes callers that wait for the disk when it does not answer.
	late *time.Timer
}

// progress is how far frames have come.
type progress struct {
	// written is the number of the last frame in the file, writtenLink its link.
	written     uint64
	writtenLink link
	lastCheck   time.Time
	checked     uint64 // the number of the last checkpoint
	dirty       bool
	shipped     uint64
	shipping    uint64
}

// failing is what became of writes that failed.
type failing struct {
	epoch  uint64 // counts them
	broken error  // why nothing can be written now
	retry  time.Time
}

// Counts are what a log has done since it was opened.
type Counts struct {
	// Accesses is how many frames of accesses were written, Writes in how many writes.
	Accesses, Writes, Bytes uint64
	// Failures is how many writes and syncs failed.
	Failures uint64
}

// segment is one file of the log.
type segment struct {
	number uint64
	first  uint64 // the number of its head's frame
	end    int64  // how much of it counts
	time   int64  // when it was begun, microseconds
	salt   [32]byte
}

// Append writes accesses down, in this order. When it returns nil they are in the file; of refusals of callers whom nobody
// knows some are only counted (strangers).
// The error is ErrUnwritable with its cause: they are not known to be, and must not be
// answered.
func (l *Log) Append(entries ...Entry) error {
	d := l.draft(entries...)
	l.mu.Lock()
	err := l.admit()
	for i := 0; err == nil && i < len(entries); i++ {
		if e := &entries[i]; e.Mode != "" || e.Status < 400 { // all but refusals of callers that were not identified
			l.encode(d, i)
		} else if now := l.options.Now(); l.strangers.take(now) {
			l.encode(d, i)
		} else {
			l.countStrangers(now, false)
		}
	}
	l.keep(d)
	if err == nil && l.company != nil {
		c, done := l.company, l.company.join()
		l.mu.Unlock()
		<-done
		return c.err
	}
	defer l.mu.Unlock()
	if err != nil {
		return err
	}
	if len(l.buf) == 0 { // all were only counted
		return l.await(l.epoch, l.chain.number)
	}
	c := &company{}
	l.company = c
	err = l.await(l.epoch, l.chain.number)
	if l.company == c { // it gave up before the write began
		l.company = nil
	}
	c.release(err)
	return err
}

// Ready returns nil when accesses can be written down now, as far as can be told, and
// ErrUnwritable when not. It is what keeps an operation from beginning.
func (l *Log) Ready() error {
	if err := l.stalled(); err != nil {
		return err
	}
	if l.healthy.Load() {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.admit()
}

// stalled returns ErrUnwritable while the disk does not answer.
func (l *Log) stalled() error {
	for _, began := range [...]int64{l.writeBegan.Load(), l.syncBegan.Load()} {
		if began != 0 && l.elapsed()-began > int64(stalledAfter) {
			return fmt.Errorf("%w: the disk does not answer", ErrUnwritable)
		}
	}
	return nil
}

// elapsed is how many nanoseconds the log has been open, at least 1. A time of day that is set meanwhile does not change it.
func (l *Log) elapsed() int64 { return int64(l.options.Now().Sub(l.opened)) + 1 }

// wait waits for something to change, unless the disk does not answer.
func (l *Log) wait() error {
	if err := l.stalled(); err != nil {
		return err
	}
	l.changed.Wait()
	return nil
}

// admit returns whether something may be written now. After a failure it begins a new
// segment, once in a while.
func (l *Log) admit() error {
	for l.rotating || l.broken != nil && l.writing {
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
	case len(l.buf) > maxPending:
		return fmt.Errorf("%w: too much waits for the disk", ErrUnwritable)
	case l.broken == nil:
		return nil
	case l.options.Now().Before(l.retry):
		return fmt.Errorf("%w: %w", ErrUnwritable, l.broken)
	}
	l.syncBegan.Store(l.elapsed()) // a disk that failed may hang now
	err := l.beginSegment()
	l.syncBegan.Store(0)
	if err != nil {
		l.broken, l.retry = err, l.options.Now().Add(retryAfter)
		return fmt.Errorf("%w: %w", ErrUnwritable, err)
	}
	l.broken = nil
	l.healthy.Store(true)
	l.logger().Warn("the audit log can be written again")
	return nil
}

// encode appends the frames of one access of a draft to what is to be written.
func (l *Log) encode(d *draft, access int) {
	for _, f := range d.framesOf(access) {
		at, plain := len(l.buf), d.data[f.plain:f.end]
		b := append(l.chain.begin(l.buf, kindAccess), d.data[f.front:f.plain]...)
		binary.BigEndian.PutUint64(l.nonce[4:], l.chain.number)
		b = l.seal.Seal(b, l.nonce[:], plain, b[at+4:])
		l.buf = l.chain.end(b, at)
		l.recent.note(Line{l.chain.number, f.time, plain})
		l.counts.Accesses++
	}
}

// await returns when the frames through a number are in the file. Whoever finds nobody
// writing writes for all who came meanwhile: alone that is one write and no other
// goroutine, and beside others one write for many.
func (l *Log) await(epoch, number uint64) error {
	for l.epoch == epoch && l.written < number {
		if !l.writing {
			l.writeOut()
		} else if err := l.wait(); err != nil {
			return err
		}
	}
	if l.epoch != epoch {
		return errors.Join(ErrUnwritable, l.broken)
	}
	return nil
}

// writeOut writes what waits, without the lock. Everybody who is ready to run has had his
// turn before: those whom one proof let read come together, and share a write.
func (l *Log) writeOut() {
	l.writing = true
	l.mu.Unlock()
	runtime.Gosched()
	l.mu.Lock()
	out, number, last, file := l.buf, l.chain.number, l.chain.last, l.file
	l.buf, l.spare = l.spare[:0], nil
	l.flying, l.company = l.company, nil
	l.writeBegan.Store(l.elapsed())
	l.late.Reset(stalledAfter + time.Millisecond)
	l.mu.Unlock()
	n, err := file.Write(out)
	l.mu.Lock()
	l.late.Stop()
	l.writeBegan.Store(0)
	l.writing = false
	if err == nil && n < len(out) {
		err = io.ErrShortWrite
	}
	if cap(out) <= maxPending {
		l.spare = out[:0]
	}
	if err != nil {
		l.fail(err)
		return
	}
	l.segments[len(l.segments)-1].end += int64(len(out))
	l.written, l.writtenLink = number, last
	l.counts.Writes++
	l.counts.Bytes += uint64(len(out))
	if !l.dirty {
		l.dirty = true
		l.nudge()
	}
	l.changed.Broadcast()
}

func (l *Log) nudge() {
	select {
	case l.nudged <- struct{}{}:
	default:
	}
}

// fail gives the file up: nobody knows what of a failed write is in it. The next segment
// says how much of this one counts.
func (l *Log) fail(err error) {
	if l.broken == nil {
		l.logger().Error("the audit log cannot be written: accesses are refused", "error", err)
		if l.file != nil {
			_ = l.file.release() // what it holds is said by the next segment's head
		}
	}
	l.healthy.Store(false)
	l.counts.Failures++
	l.epoch++
	l.broken, l.retry, l.file = err, l.options.Now().Add(retryAfter), nil
	l.company = nil   // its first caller tells the others
	l.buf = l.buf[:0] // the next segment begins its chain at what was written
	l.recent.giveUp(l.written)
	l.changed.Broadcast()
}

func (l *Log) logger() *slog.Logger {
	if l.options.Logger == nil {
		return slog.New(slog.DiscardHandler)
	}
	return l.options.Logger
}

// Key is the node's public key.
func (l *Log) Key() ed25519.PublicKey { return l.key.Public().(ed25519.PublicKey) }

// Name is whose log it is.
func (l *Log) Name() string { return l.options.Name }

// Counts returns what the log has done.
func (l *Log) Counts() Counts {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.counts
}

// End returns the number and the link of the last frame in the file.
func (l *Log) End() (number uint64, last [linkBytes]byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.written, l.writtenLink
}
