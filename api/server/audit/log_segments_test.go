package audit

import (
	"errors"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// slowFS is a memoryFS with delays.
type slowFS struct {
	*memoryFS
	write time.Duration // delay of each write after the header
	sync  chan struct{} // if set, Sync blocks on it
	// late counts the syncs of files that were closed.
	late int
}

type slowFile struct {
	File
	fs     *slowFS
	begun  bool
	closed bool
}

func (fs *slowFS) Create(name string) (File, error) {
	f, err := fs.memoryFS.Create(name)
	return &slowFile{File: f, fs: fs}, err
}

// Write pauses only in simulated time.
func (f *slowFile) Write(b []byte) (int, error) {
	if f.begun {
		time.Sleep(f.fs.write)
	}
	f.begun = true
	return f.File.Write(b)
}

// blockSyncs makes later syncs wait until fs.sync is closed.
func (fs *slowFS) blockSyncs() {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.sync = make(chan struct{})
}

func (f *slowFile) Sync() error {
	f.fs.mu.Lock()
	wait := f.fs.sync
	f.fs.mu.Unlock()
	if wait != nil {
		<-wait
	}
	if f.closed {
		f.fs.late++
		return os.ErrClosed
	}
	return f.File.Sync()
}

func (f *slowFile) Close() error {
	f.closed = true
	return f.File.Close()
}

// Frames buffered during a rotation are written intact.
func TestRotationDuringAppends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := &slowFS{memoryFS: newMemoryFS(), write: 300 * time.Microsecond}
		o := testOptions(fs)
		o.SegmentBytes = 1 << 10
		l := openLog(t, o)
		const clients, each = 6, 200
		var work sync.WaitGroup
		for client := range clients {
			work.Go(func() {
				for i := range each {
					appendAll(t, l, client*each+i, client*each+i+1)
					time.Sleep(time.Duration(100+211*client) * time.Microsecond)
				}
			})
		}
		for range 2 { // the sync loop and the shipper
			work.Go(func() {
				for range each {
					if err := l.Sync(); err != nil {
						t.Error(err)
					}
					time.Sleep(700 * time.Microsecond)
				}
			})
		}
		work.Wait()
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		for _, r := range readAll(t, l) {
			if r.Code == Unreadable {
				t.Fatalf("%+v", r)
			}
		}
		if report := verified(t, fs, Anchor{}); len(report.Findings) > 0 || report.Accesses != clients*each || report.Segments < 20 {
			t.Errorf("%d accesses in %d segments, %v", report.Accesses, report.Segments, report.Findings)
		}
	})
}

// Entries become signed and durable across rotations without an explicit Sync.
func TestASegmentEndsByItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := newMemoryFS()
		o := testOptions(fs)
		o.SegmentBytes = 5 << 10
		l := openLog(t, o)
		defer l.Close()
		for i := range 50 {
			appendAll(t, l, i*10, i*10+10)
			time.Sleep(2 * checkpointEvery)
			l.mu.Lock()
			written, signed, dirty := l.progress.written, l.progress.checked, l.progress.dirty
			l.mu.Unlock()
			if signed < written-1 || dirty { // a segment header has its own signature
				t.Fatalf("after %d accesses: written through %d, signed through %d, dirty %v", i*10+10, written, signed, dirty)
			}
		}
	})
}

// Appends fail while the disk hangs, even during a rotation, and succeed when it recovers. A late sync of a rotated
// segment is not a failure.
func TestADiskThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := &slowFS{memoryFS: newMemoryFS()}
		o := testOptions(fs)
		o.SegmentBytes = 5 << 10
		l := openLog(t, o)
		for _, accesses := range []int{1, 50} { // within a segment, and more than one
			fs.blockSyncs()
			appendAll(t, l, 0, accesses)
			time.Sleep(stalledAfter + time.Second)
			if err := l.Ready(); !errors.Is(err, ErrUnwritable) {
				t.Errorf("ready: %v", err)
			}
			if err := l.Append(anAccess(1)); !errors.Is(err, ErrUnwritable) {
				t.Errorf("append: %v", err)
			}
			close(fs.sync)
			synctest.Wait()
			appendAll(t, l, 0, 1)
		}
		if failures := l.Counts().Failures; failures > 0 {
			t.Errorf("%d failures", failures)
		}
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	})
}

// While one call probes a failed disk that now hangs, other calls do not block.
func TestADiskThatFailsAndHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := &slowFS{memoryFS: newMemoryFS()}
		l := openLog(t, testOptions(fs))
		fs.setFault(func(string, int) (int, error) { return 0, errors.New("bad block") })
		if err := l.Append(anAccess(1)); !errors.Is(err, ErrUnwritable) {
			t.Fatalf("append: %v", err)
		}
		fs.setFault(nil)
		fs.blockSyncs()
		time.Sleep(2 * retryAfter)
		go func() { _ = l.Ready() }()
		time.Sleep(stalledAfter + time.Second)
		if err := l.Ready(); !errors.Is(err, ErrUnwritable) {
			t.Errorf("ready: %v", err)
		}
		close(fs.sync)
		synctest.Wait()
		appendAll(t, l, 0, 1)
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	})
}

// A write that fails does not close the file under a sync, which would then have made nothing durable.
func TestAWriteFailsDuringASync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := &slowFS{memoryFS: newMemoryFS()}
		l := openLog(t, testOptions(fs))
		appendAll(t, l, 0, 1)
		fs.blockSyncs()
		go func() { _ = l.Sync() }()
		synctest.Wait()
		fs.setFault(func(string, int) (int, error) { return 0, errors.New("bad block") })
		if err := l.Append(anAccess(1)); !errors.Is(err, ErrUnwritable) {
			t.Fatalf("append: %v", err)
		}
		close(fs.sync)
		synctest.Wait()
		if fs.late > 0 {
			t.Error("the file was closed before it was synced")
		}
		_ = l.Close()
	})
}

// Neither a due checkpoint nor a new segment may follow the closing checkpoint.
func TestClosedWhileASegmentIsFull(t *testing.T) {
	for _, due := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			fs := &slowFS{memoryFS: newMemoryFS()}
			o := testOptions(fs)
			o.SegmentBytes = 2 << 10
			l := openLog(t, o)
			appendAll(t, l, 0, 1)
			if !due {
				if err := l.Sync(); err != nil {
					t.Fatal(err)
				}
			}
			appendAll(t, l, 1, 20)
			fs.write = 2 * syncEvery // the last line is being written when the segment would end
			if err := l.Close(); err != nil {
				t.Errorf("a checkpoint is due: %v: %v", due, err)
			}
			if report := verified(t, fs, Anchor{}); len(report.Findings) > 0 || report.Accesses != 20 || !report.Closed || report.Segments != 1 {
				t.Errorf("a checkpoint is due: %v: %+v", due, report)
			}
		})
	}
}

// A corrupt segment header does not prevent startup. Reporting it is left to Verify.
func TestOpenWithCorruptHeader(t *testing.T) {
	fs := newMemoryFS()
	for i := range 2 {
		l := openLog(t, testOptions(fs))
		appendAll(t, l, i, i+1)
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
	}
	fs.files["audit/"+segmentName(1)].data[13] ^= 2
	l, err := Open(testOptions(fs))
	if err != nil {
		t.Fatal(err)
	}
	_ = l.Close()
}

// Unshipped segments before a corrupt header are still read.
func TestADamagedHeadHidesNoOtherSegment(t *testing.T) {
	fs := newMemoryFS()
	for i := range 3 {
		l := openLog(t, testOptions(fs))
		appendAll(t, l, i, i+1)
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
	}
	fs.files["audit/"+segmentName(2)].data[20] ^= 1
	if read := readAll(t, openLog(t, testOptions(fs))); len(read) != 2 {
		t.Errorf("%d accesses are read of 2 whose segments are whole", len(read))
	}
}

// Whichever byte is altered while the node is down, later entries are readable and no unshipped entry counts as
// shipped.
func TestAnyChangedByte(t *testing.T) { synctest.Test(t, testAnyChangedByte) }

func testAnyChangedByte(t *testing.T) {
	fs := newMemoryFS()
	for i := range 2 {
		l := openLog(t, testOptions(fs))
		appendAll(t, l, 2*i, 2*i+1)
		through, _ := l.End()
		if err := errors.Join(l.MarkShipping(Round{Through: through}), l.MarkShipped(through)); err != nil {
			t.Fatal(err)
		}
		appendAll(t, l, 2*i+1, 2*i+2)
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
	}
	for name, file := range fs.files {
		if !strings.HasSuffix(name, segmentSuffix) {
			continue
		}
		for at := range file.data {
			changed := fs.clone(false)
			changed.files[name].data[at] ^= 0x40
			l, err := Open(testOptions(changed))
			if err != nil {
				t.Fatalf("%s, byte %d: %v", name, at, err)
			}
			before, _ := l.End()
			shipped, under := l.ShippingProgress()
			if before > 100 || shipped > before || under > before {
				t.Errorf("%s, byte %d: %d lines, %d shipped, %d under way", name, at, before, shipped, under)
			}
			appendAll(t, l, 9, 10)
			if at%2 == 0 {
				time.Sleep(2 * syncEvery) // the log adds a checkpoint
			}
			synctest.Wait()
			end, _ := l.End()
			l.recent = entryCache{after: end} // as after another start
			for after := uint64(0); after < end; {
				_, through, err := l.Read(after)
				if err != nil || through == after || through > end {
					t.Errorf("%s, byte %d: nothing is read behind line %d of %d: %v", name, at, after, end, err)
					break
				}
				after = through
			}
			if err := l.Close(); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// All callers that share a hung write get an error.
func TestASharedWriteHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := &heldFS{memoryFS: newMemoryFS()}
		l := openLog(t, testOptions(fs))
		fs.writes = make(chan struct{})
		const sharing = 5
		responses := make(chan error, 1+sharing)
		for i := range 1 + sharing { // the others come during the write of the first
			go func() { responses <- l.Append(anAccess(i)) }()
			synctest.Wait()
		}
		fs.writes <- struct{}{}
		if err := <-responses; err != nil {
			t.Fatal(err)
		}
		time.Sleep(stalledAfter + time.Second)
		if len(responses) != sharing {
			t.Errorf("%d callers were answered", len(responses))
		}
		for len(responses) > 0 {
			if err := <-responses; !errors.Is(err, ErrUnwritable) {
				t.Errorf("append: %v", err)
			}
		}
		close(fs.writes)
		synctest.Wait()
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	})
}

// heldFS lets a write through for each value of writes, unless that is nil.
type heldFS struct {
	*memoryFS
	writes chan struct{}
}

func (fs *heldFS) Create(path string) (File, error) {
	f, err := fs.memoryFS.Create(path)
	return heldFile{f, fs}, err
}

type heldFile struct {
	File
	fs *heldFS
}

func (f heldFile) Write(b []byte) (int, error) {
	if f.fs.writes != nil {
		<-f.fs.writes
	}
	return f.File.Write(b)
}
