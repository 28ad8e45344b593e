package logs

import (
	"bytes"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// reader is a log destination that can block or fail.
type reader struct {
	mu   sync.Mutex
	read bytes.Buffer

	stands chan struct{} // if set, writes block until it is closed
	gone   atomic.Bool
}

func (r *reader) Write(p []byte) (int, error) {
	if r.stands != nil {
		<-r.stands
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.gone.Load() {
		return r.read.Write(p[:len(p)/2]) // a short write, as on a full disk
	}
	return r.read.Write(p)
}

func (r *reader) String() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.read.String()
}

// Write never blocks. Lines that do not fit are counted and reported once when output resumes, and the rest arrive
// complete and in order.
func TestLinesDoNotWaitForTheirReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &reader{stands: make(chan struct{})}
		q := NewQueue(r)
		var reported []uint64
		q.OnResumed(func(missing uint64) { reported = append(reported, missing) })
		line := func(i int) []byte { return fmt.Appendf(nil, "%07d %s\n", i, strings.Repeat("x", 1015)) }
		began := time.Now()
		const lines = 5000
		for i := range lines {
			if _, err := q.Write(line(i)); err != nil {
				t.Fatal(err)
			}
			synctest.Wait() // the writer blocks on the first line
		}
		if waited := time.Since(began); waited != 0 {
			t.Errorf("lines waited for %v", waited)
		}
		close(r.stands)
		synctest.Wait()
		_, _ = q.Write(line(lines))
		q.Close()
		came := strings.SplitAfter(strings.TrimSuffix(r.String(), "\n"), "\n")
		missing := lines + 1 - len(came)
		if q.Dropped() != uint64(missing) || missing < lines/2 || len(reported) != 1 || reported[0] != uint64(missing) {
			t.Errorf("%d lines are missing, %d counted, %d told", missing, q.Dropped(), reported)
		}
		for i, text := range came[:len(came)-1] {
			if text != string(line(i)) {
				t.Fatalf("line %d is %.20q", i, text)
			}
		}
		if last := came[len(came)-1] + "\n"; last != string(line(lines)) {
			t.Errorf("after the gap comes %.20q", last)
		}
	})
}

// After a failed write, output resumes at the first unwritten byte.
func TestLinesWaitForANewReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &reader{}
		r.gone.Store(true)
		q := NewQueue(r)
		_, _ = q.Write([]byte("the first line\n"))
		time.Sleep(retryInterval / 2)
		_, _ = q.Write([]byte("the second\n"))
		r.gone.Store(false)
		time.Sleep(retryInterval)
		q.Close()
		if got := r.String(); got != "the first line\nthe second\n" || q.Dropped() != 0 {
			t.Errorf("%q, and %d lines are missing", got, q.Dropped())
		}
	})
}

// Close flushes queued lines, but waits only briefly for a blocked reader.
func TestCloseFlushes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		q := NewQueue(&out)
		_, _ = q.Write([]byte("the last words\n"))
		q.Close()
		if out.String() != "the last words\n" {
			t.Errorf("%q", out.String())
		}
		r := &reader{stands: make(chan struct{})}
		q = NewQueue(r)
		_, _ = q.Write([]byte("the last words\n"))
		began := time.Now()
		q.Close()
		if waited := time.Since(began); waited != flushTime {
			t.Errorf("waited for %v", waited)
		}
		close(r.stands)
	})
}
