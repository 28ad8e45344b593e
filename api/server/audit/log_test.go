package audit

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/storage/record"
)

func testSecret() []byte { return bytes.Repeat([]byte{7}, SecretBytes) }

func testOptions(fs FS) Options {
	return Options{FS: fs, Dir: "audit", Name: "n1@ab", Secret: testSecret(), Random: rand.Reader, Now: time.Now}
}

func openLog(t testing.TB, o Options) *Log {
	t.Helper()
	l, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// anAccess is an entry like those of a clinician's read.
func anAccess(i int) Entry {
	return Entry{Time: 1_700_000_000_000_000 + int64(i), Mode: "user-restricted", Application: "app-1", User: "555254239107", Role: "555254240100",
		Organisation: "A83008", Service: "demographics", Operation: "GetPatient", Subjects: []record.Subject{"9000000009"},
		Request: fmt.Sprintf("60e0b220-8136-4ca5-ae46-%012d", i), Source: "10.1.2.3", Status: 200}
}

func appendAll(t testing.TB, l *Log, from, to int) {
	t.Helper()
	for i := from; i < to; i++ {
		if err := l.Append(anAccess(i)); err != nil {
			t.Fatal(err)
		}
	}
}

// readAll reads the whole log as shipping does.
func readAll(t testing.TB, l *Log) (all []Record) {
	t.Helper()
	for after := uint64(0); ; {
		lines, through, err := l.Read(after)
		if err != nil {
			t.Fatal(err)
		}
		if through == after {
			return all
		}
		all, after = append(all, recordsIn(t, lines)...), through
	}
}

func recordsIn(t testing.TB, lines []Line) (records []Record) {
	t.Helper()
	for _, line := range lines {
		r, err := line.Record("n1@ab")
		if err != nil {
			t.Fatal(err)
		}
		records = append(records, r)
	}
	return records
}

func requests(records []Record) (ids []string) {
	for _, r := range records {
		ids = append(ids, r.Request)
	}
	return ids
}

func verified(t testing.TB, fs FS, anchor Anchor) Report {
	t.Helper()
	report, err := Verify(fs, "audit", nil, anchor)
	if err != nil {
		t.Fatal(err)
	}
	return report
}

func TestAppendAndRead(t *testing.T) {
	fs := newMemoryFS()
	l := openLog(t, testOptions(fs))
	appendAll(t, l, 0, 50)
	crowd := anAccess(50)
	crowd.Subjects = nil
	for i := range 100 { // more than one frame takes
		crowd.Subjects = append(crowd.Subjects, record.Subject(fmt.Sprintf("90000%05d", i)))
	}
	nobody := Entry{Time: 1, Service: "demographics", Operation: "GetPatient", Status: 401, Code: "ACCESS_DENIED"}
	if err := l.Append(crowd, nobody); err != nil {
		t.Fatal(err)
	}
	records := readAll(t, l)
	if len(records) != 53 || len(records[50].Subjects) != maxSubjects || len(records[51].Subjects) != 36 || records[52].Status != 401 {
		t.Fatalf("%d records", len(records))
	}
	want := anAccess(7)
	if got := records[7].Entry; got.Request != want.Request || got.Time != want.Time || !slices.Equal(got.Subjects, want.Subjects) || got.Source != want.Source {
		t.Fatalf("%+v", got)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if report := verified(t, fs, Anchor{}); len(report.Findings) > 0 || report.Accesses != 53 || !report.Closed {
		t.Fatalf("%+v", report)
	}
}

// The files contain no NHS numbers or user IDs in plain text.
func TestNoPlaintextIdentifiers(t *testing.T) {
	fs := newMemoryFS()
	l := openLog(t, testOptions(fs))
	appendAll(t, l, 0, 10)
	for name, f := range fs.files {
		for _, secret := range []string{"9000000009", "555254239107", "A83008", "10.1.2.3", "60e0b220"} {
			if bytes.Contains(f.data, []byte(secret)) {
				t.Errorf("%s has %s", name, secret)
			}
		}
	}
	hashes, err := newHasher(testSecret())
	if err != nil || bytes.Count(fs.files["audit/"+segmentName(1)].data, hashes.append(nil, "9000000009")) != 10 {
		t.Errorf("the keyed hash does not stand there: %v", err)
	}
}

// Every acknowledged entry survives repeated crashes with torn writes.
func TestAKillLosesNothingAppended(t *testing.T) {
	fs := newMemoryFS()
	done := 0
	for life := range 5 {
		l := openLog(t, testOptions(fs))
		appendAll(t, l, done, done+20)
		done += 20
		fs = fs.clone(false)
		for name, f := range fs.files { // a write that was under way
			if life%2 == 0 && name == "audit/"+segmentName(uint64(life+1)) {
				f.data = append(f.data, 0, 0, 1, 0, kindAccess, 0, 0)
			}
		}
	}
	l := openLog(t, testOptions(fs))
	if got := requests(readAll(t, l)); len(got) != done || len(slices.Compact(slices.Sorted(slices.Values(got)))) != done {
		t.Fatalf("%d of %d", len(got), done)
	}
	if report := verified(t, fs, Anchor{}); len(report.Findings) > 0 {
		t.Fatalf("%v", report.Findings)
	}
}

// An entry survives a power failure 100 ms after it was appended.
func TestPowerFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := newMemoryFS()
		l := openLog(t, testOptions(fs))
		appendAll(t, l, 0, 10)
		time.Sleep(100 * time.Millisecond)
		appendAll(t, l, 10, 20)
		after := openLog(t, testOptions(fs.clone(true)))
		if got := len(readAll(t, after)); got < 10 {
			t.Errorf("%d of the 10 that were appended a tenth of a second ago", got)
		}
		_, _ = l.Close(), after.Close()
	})
}

// Entries that were appended just before the disk failed become durable as soon as it allows.
func TestPowerFailsAfterADiskFailure(t *testing.T) {
	for _, c := range []struct {
		name     string
		failing  []string
		recovers bool
		then     func(*Log) error // if nil, only time passes
	}{
		{"only writes fail", []string{"write"}, false, nil},
		{"the log is idle", []string{"write", "sync"}, true, nil},
		{"the log resumes", []string{"write", "sync"}, true, (*Log).Ready},
		{"the log is closed", []string{"write", "sync"}, true, (*Log).Close},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fs := newMemoryFS()
				l := openLog(t, testOptions(fs))
				appendAll(t, l, 0, 10)
				end := time.Now().Add(retryAfter + syncEvery/2)
				fs.fault = func(op string, n int) (int, error) {
					if slices.Contains(c.failing, op) && (!c.recovers || time.Now().Before(end)) {
						return 0, errDisk
					}
					return n, nil
				}
				if err := l.Append(anAccess(10)); !errors.Is(err, ErrUnwritable) {
					t.Fatalf("Append returned %v, want ErrUnwritable", err)
				}
				time.Sleep(time.Until(end))
				if c.then == nil {
					time.Sleep(2 * syncEvery)
				} else if err := c.then(l); err != nil {
					t.Fatal(err)
				}
				if report := verified(t, fs.clone(true), Anchor{}); report.Accesses != 10 || len(report.Findings) > 0 {
					t.Errorf("%d of 10 entries are durable; findings: %v", report.Accesses, report.Findings)
				}
			})
		})
	}
}

// All entries are signed within a second, and an idle log then stops writing.
func TestCheckpointsAreSigned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := newMemoryFS()
		l := openLog(t, testOptions(fs))
		appendAll(t, l, 0, 10)
		time.Sleep(2 * checkpointEvery)
		if report := verified(t, fs, Anchor{}); report.Signed != report.Last || report.Accesses != 10 {
			t.Errorf("%+v", report)
		}
		syncs := 0
		fs.setFault(func(_ string, n int) (int, error) { syncs++; return n, nil })
		time.Sleep(time.Minute)
		if syncs != 0 {
			t.Errorf("%d operations of a log that rests", syncs)
		}
		_ = l.Close()
	})
}

// Append fails for every entry that is not in the file, and the log resumes intact when the disk recovers.
func TestADiskThatFailsStopsAccess(t *testing.T) {
	for _, fault := range []struct {
		name string
		is   func(op string, n int) (int, error)
	}{
		{"write", func(op string, n int) (int, error) {
			if op != "sync" {
				return 0, errDisk
			}
			return n, nil
		}},
		{"short write", func(op string, n int) (int, error) {
			if op == "write" {
				return n / 2, nil
			}
			return n, nil
		}},
		{"half a write with an error", func(op string, n int) (int, error) { return n / 2, errDisk }},
	} {
		t.Run(fault.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fs := newMemoryFS()
				l := openLog(t, testOptions(fs))
				appendAll(t, l, 0, 10)
				fs.setFault(fault.is)
				for i := range 5 {
					if err := l.Append(anAccess(100 + i)); !errors.Is(err, ErrUnwritable) {
						t.Errorf("a disk that fails: %v", err)
					}
					if err := l.Ready(); !errors.Is(err, ErrUnwritable) {
						t.Errorf("ready: %v", err)
					}
					time.Sleep(700 * time.Millisecond)
				}
				fs.setFault(nil)
				time.Sleep(retryAfter)
				if err := l.Ready(); err != nil {
					t.Errorf("the disk is back: %v", err)
				}
				appendAll(t, l, 10, 20)
				want := requests(nil)
				for i := range 20 {
					want = append(want, anAccess(i).Request)
				}
				if got := requests(readAll(t, l)); !slices.Equal(got, want) {
					t.Errorf("%v", got)
				}
				if report := verified(t, fs, Anchor{}); len(report.Findings) > 0 {
					t.Errorf("%v", report.Findings)
				}
				_ = l.Close()
				again := openLog(t, testOptions(fs.clone(false)))
				if got := requests(readAll(t, again)); !slices.Equal(got, want) {
					t.Errorf("opened again: %v", got)
				}
				_ = again.Close()
			})
		})
	}
}

// After a failed sync, appends fail until a new segment has been synced.
func TestASyncThatFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := newMemoryFS()
		l := openLog(t, testOptions(fs))
		fs.fault = func(op string, n int) (int, error) {
			if op == "sync" {
				return 0, errDisk
			}
			return n, nil
		}
		appendAll(t, l, 0, 1)
		time.Sleep(2 * syncEvery)
		if err := l.Append(anAccess(1)); !errors.Is(err, ErrUnwritable) {
			t.Errorf("%v", err)
		}
		fs.setFault(nil)
		time.Sleep(retryAfter)
		appendAll(t, l, 2, 3)
		_ = l.Close()
	})
}

// With concurrent appends and intermittent disk failures, every acknowledged entry is in the file.
func TestManyAppendAtOnce(t *testing.T) {
	fs := newMemoryFS()
	o := testOptions(fs)
	o.SegmentBytes = 20 << 10
	l := openLog(t, o)
	writes := 0
	fs.fault = func(op string, n int) (int, error) {
		if writes++; op == "write" && writes%97 == 0 {
			return n / 2, errDisk
		}
		return n, nil
	}
	var hours atomic.Int64
	l.options.Now = func() time.Time { return time.Now().Add(time.Duration(hours.Add(1)) * time.Hour) } // every retry is due at once
	var mu sync.Mutex
	acknowledged := map[string]bool{}
	var workers sync.WaitGroup
	for w := range 8 {
		workers.Go(func() {
			for i := range 200 {
				e := anAccess(w*1000 + i)
				if l.Append(e) == nil {
					mu.Lock()
					acknowledged[e.Request] = true
					mu.Unlock()
				}
			}
		})
	}
	workers.Wait()
	fs.setFault(nil)
	if err := l.Close(); err != nil && !errors.Is(err, ErrUnwritable) {
		t.Fatal(err)
	}
	again := openLog(t, testOptions(fs.clone(false)))
	seen := map[string]int{}
	for _, r := range readAll(t, again) {
		seen[r.Request]++
	}
	for id := range acknowledged {
		if seen[id] != 1 {
			t.Errorf("%s: %d times", id, seen[id])
		}
	}
	if report := verified(t, fs, Anchor{}); len(report.Findings) > 0 {
		t.Errorf("%v", report.Findings)
	}
	t.Logf("%d acknowledged of %d, %d in the log, %+v", len(acknowledged), 1600, len(seen), l.Counts())
}

// After an oversized buffer has been dropped, new frames must not overwrite the buffer being written.
func TestAfterALongQueue(t *testing.T) {
	fs := newMemoryFS()
	l := openLog(t, testOptions(fs))
	queue := make([]Entry, maxPending/200)
	for i := range queue {
		queue[i] = anAccess(i)
	}
	// The small batches allocate the buffers that later appends reuse.
	if err := errors.Join(l.Append(queue[:9]...), l.Append(queue[9:18]...), l.Append(queue[18:]...)); err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	meanwhile := sync.OnceFunc(func() {
		go func() { done <- l.Append(anAccess(2_000_001)) }()
		for waits := false; !waits; {
			l.mu.Lock()
			waits = len(l.encoder.buf) > 0
			l.mu.Unlock()
		}
	})
	fs.mu.Lock()
	fs.fault = func(op string, n int) (int, error) {
		if op == "write" {
			meanwhile()
		}
		return n, nil
	}
	fs.mu.Unlock()
	appendAll(t, l, 2_000_000, 2_000_001)
	if err := errors.Join(<-done, l.Close()); err != nil {
		t.Fatal(err)
	}
	if report := verified(t, fs, Anchor{}); len(report.Findings) > 0 || report.Accesses != uint64(len(queue))+2 {
		t.Errorf("%d accesses, %v", report.Accesses, report.Findings)
	}
}

func TestSegmentsAreTrimmed(t *testing.T) {
	fs := newMemoryFS()
	o := testOptions(fs)
	o.SegmentBytes = 2 << 10
	l := openLog(t, o)
	for i := range 50 {
		appendAll(t, l, i, i+1)
		if err := l.Sync(); err != nil {
			t.Fatal(err)
		}
	}
	segments := func() (n int) {
		for name := range fs.files {
			if strings.HasSuffix(name, segmentSuffix) {
				n++
			}
		}
		return n
	}
	before := segments()
	if err := l.Trim(time.Now().Add(time.Hour)); err != nil || segments() != before {
		t.Fatalf("what is not in the shards went: %d of %d, %v", segments(), before, err)
	}
	middle := readAll(t, l)[25].Number
	if err := errors.Join(l.MarkShipping(Round{Through: middle}), l.MarkShipped(middle),
		l.Trim(time.Now().Add(-time.Hour))); err != nil || segments() < before {
		t.Fatalf("what is young went: %v", err)
	}
	if err := l.Trim(time.Now().Add(time.Hour)); err != nil || segments() >= before {
		t.Fatalf("%d segments of %d, %v", segments(), before, err)
	}
	lines, _, err := l.Read(middle)
	if err != nil || len(lines) == 0 || lines[0].Number <= middle {
		t.Fatalf("what is behind it went: %v", err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	again := openLog(t, testOptions(fs))
	if shipped, shipping := again.ShippingProgress(); shipped != middle || shipping != 0 {
		t.Errorf("shipped %d, shipping %d", shipped, shipping)
	}
	if report := verified(t, fs, Anchor{}); len(report.Findings) > 0 {
		t.Errorf("%v", report.Findings)
	}
}

// A truncated log resumes after its anchor, so the gap remains detectable.
func TestALogThatWasCutOff(t *testing.T) {
	fs := newMemoryFS()
	l := openLog(t, testOptions(fs))
	appendAll(t, l, 0, 10)
	number, last := l.End()
	cut := fs.clone(false)
	f := cut.files["audit/"+segmentName(1)]
	f.data = f.data[:len(f.data)/2]
	o := testOptions(cut)
	o.AtLeast = number
	again := openLog(t, o)
	appendAll(t, again, 10, 11)
	report := verified(t, cut, Anchor{Number: number, Link: last[:]})
	if len(report.Findings) == 0 || !strings.Contains(report.Findings[0].What, "missing") {
		t.Fatalf("%v", report.Findings)
	}
	t.Log(report.Findings)
}

func TestTheKeyIsSealed(t *testing.T) {
	fs := newMemoryFS()
	l := openLog(t, testOptions(fs))
	key := l.Key()
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	o := testOptions(fs)
	o.Secret = bytes.Repeat([]byte{8}, SecretBytes)
	if _, err := Open(o); !errors.Is(err, ErrCorrupt) {
		t.Errorf("another secret opens the key: %v", err)
	}
	if again := openLog(t, testOptions(fs)); !again.Key().Equal(key) {
		t.Error("another key")
	}
}
