package operations

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/api/framework/service"
)

// pieceCounter counts the pieces in flight. It is safe for concurrent use.
type pieceCounter struct {
	mu        sync.Mutex
	now, most int
}

func (c *pieceCounter) add(n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.now += n
	c.most = max(c.most, c.now)
}

// upload writes pieces that each take one commit, and returns the time that it took.
func (c *pieceCounter) upload(t *testing.T, permits piecePermits, pieces int, commit time.Duration) time.Duration {
	window, began := newPieceWindow(permits), time.Now()
	for range pieces {
		window.start(t.Context(), func() (bool, error) {
			c.add(1)
			defer c.add(-1)
			return false, service.Pause(t.Context(), commit)
		})
	}
	if err := window.wait(); err != nil {
		t.Error(err)
	}
	return time.Since(began)
}

func TestPiecesInFlightGrowWithTheDistance(t *testing.T) {
	for commit, want := range map[time.Duration]int{
		2 * time.Millisecond: 1, 20 * time.Millisecond: 3, 85 * time.Millisecond: piecesPerUpload,
	} {
		synctest.Test(t, func(t *testing.T) {
			var c pieceCounter
			c.upload(t, newPiecePermits(), 64, commit)
			if c.most != want {
				t.Errorf("commits of %v have %d pieces in flight, want %d", commit, c.most, want)
			}
		})
	}
}

func TestLargeUploadsLeavePermitsForOthers(t *testing.T) {
	const commit = 85 * time.Millisecond
	for uploads, longest := range map[int]time.Duration{3: commit, 20: 7 * commit} {
		synctest.Test(t, func(t *testing.T) {
			var c pieceCounter
			var running sync.WaitGroup
			permits := newPiecePermits()
			for range uploads {
				running.Go(func() { c.upload(t, permits, 100, commit) })
			}
			if err := service.Pause(t.Context(), 3*commit); err != nil {
				t.Error(err)
			}
			if took := c.upload(t, permits, 1, commit); took > longest {
				t.Errorf("beside %d uploads, one piece takes %v", uploads, took)
			}
			running.Wait()
			if c.most > piecesAtOnce+extraPieces || len(permits.first)+len(permits.extra) != 0 {
				t.Errorf("%d uploads had %d pieces in flight, or have kept permits", uploads, c.most)
			}
		})
	}
}

func TestWindowStopsAtAFailureAndWaitsForTheRest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failure, window := errors.New("failure"), newPieceWindow(newPiecePermits())
		finished := false
		window.start(t.Context(), func() (bool, error) {
			defer func() { finished = true }()
			return false, service.Pause(context.Background(), time.Second)
		})
		window.start(t.Context(), func() (bool, error) { return false, failure })
		if window.start(t.Context(), func() (bool, error) { return false, nil }) {
			t.Error("a piece has started after a failure")
		}
		if err := window.wait(); !errors.Is(err, failure) || !finished {
			t.Errorf("wait returned %v; the first piece has finished: %t", err, finished)
		}
	})
}
