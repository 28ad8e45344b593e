package engine

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/blevesearch/bleve/v2/index/scorch"

	"vertebra/index"
)

// The engine pauses between batches on request, and a short queue waits longer than a long one.
func TestWhenBatchesAreMade(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		persisted := make(chan uint64, 1)
		e := open(t, Options{Dir: dir, BatchInterval: time.Second, BatchDocuments: 1000, OnPersisted: func(_ uint16, at uint64) { persisted <- at },
			Spend: func(time.Duration) { time.Sleep(time.Minute) }})
		for i, step := range []struct {
			updates uint64
			want    time.Duration
		}{{1, fewIntervals * time.Second}, {1000, time.Minute}} {
			began := time.Now()
			feed(t, e, manyNamed(1, 1, step.updates)...)
			<-persisted
			if time.Since(began).Round(time.Second) != step.want {
				t.Errorf("step %d is on disk after %v, want %v", i, time.Since(began), step.want)
			}
		}
	})
}

func TestInvalidInputIsRejected(t *testing.T) {
	e := open(t, Options{})
	if err := e.Append([]Update{{Profile: 9}}, Position{}); !errors.Is(err, index.ErrUnknownProfile) {
		t.Errorf("unknown profile: %v", err)
	}
	if _, err := Open(Options{Dir: t.TempDir(), Profiles: []*index.Profile{person(), person()}}); err == nil {
		t.Error("two profiles with one number were taken")
	}
	e.fail(scorch.NewScorchError("merger", "disk full", scorch.ErrPersist))
	if err := e.Append(nil, Position{}); err != nil {
		t.Errorf("after an error that bleve tries again: %v", err)
	}
	e.fail(scorch.NewScorchError("merger", "panic", scorch.ErrAsyncPanic))
	if err := e.Append(nil, Position{}); !errors.Is(err, index.ErrFailed) {
		t.Errorf("append after a panic: %v", err)
	}
	if _, err := e.Begin(); !errors.Is(err, index.ErrFailed) {
		t.Errorf("search after a panic: %v", err)
	}
}

// failures receives a value for each logged background failure.
type failures chan struct{}

// Write implements io.Writer.
func (f failures) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("background work")) {
		select {
		case f <- struct{}{}:
		default: // the test has stopped counting
		}
	}
	return len(line), nil
}

// A disk can stay full for hours, so failed writes must not be retried in a busy loop.
func TestFailedWritesAreRetriedAfterPause(t *testing.T) {
	failed := make(failures, 3)
	e := open(t, Options{BatchDocuments: 1, Logger: slog.New(slog.NewTextHandler(failed, nil))})
	away := e.options.Dir + "-away"
	if err := os.Rename(e.options.Dir, away); err != nil {
		t.Fatal(err)
	}
	defer os.Rename(away, e.options.Dir) // so that Close succeeds
	began := time.Now()
	feed(t, e, entry{Shard: 1, Index: 1, ID: "a", Profile: 1, Document: named("smith", "19700314")})
	for range cap(failed) { // bleve has two loops that write
		<-failed
	}
	if took := time.Since(began); took < failurePause {
		t.Errorf("%d times in %v", cap(failed), took)
	}
}

func TestClosed(t *testing.T) {
	e := open(t, Options{})
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
	if err := e.Append(nil, Position{}); !errors.Is(err, index.ErrClosed) {
		t.Errorf("append: %v", err)
	}
	if err := e.Flush(t.Context()); !errors.Is(err, index.ErrClosed) {
		t.Errorf("flush: %v", err)
	}
}
