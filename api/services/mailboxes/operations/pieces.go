package operations

import (
	"context"
	"time"

	"vertebra/api/framework/service"
)

// The limits on pieces in flight. A node holds at most piecesAtOnce+extraPieces of them, which is 3 MiB.
const (
	// piecesAtOnce limits the pieces that are the first in flight of their upload. It is about one log entry, which
	// bounds the delay for small writes.
	piecesAtOnce = 4
	// extraPieces limits all others. They have permits of their own, so that no upload takes the first of another.
	extraPieces = 8
	// piecesPerUpload limits one upload's pieces.
	piecesPerUpload = 6
	// pieceGap is the least time between the starts of two pieces of an upload that are in flight together.
	pieceGap = 8 * time.Millisecond
)

// semaphore is a semaphore.
type semaphore chan struct{}

// piecePermits holds a node's permits for pieces in flight.
type piecePermits struct{ first, extra semaphore }

func newPiecePermits() piecePermits {
	return piecePermits{first: make(semaphore, piecesAtOnce), extra: make(semaphore, extraPieces)}
}

// pieceResult is the result of writing a piece. done reports that another attempt has completed the chunk.
type pieceResult struct {
	done bool
	err  error
}

// pieceWindow writes the pieces of one upload, several at a time. Its fields belong to the upload's goroutine.
//
// A piece joins those in flight only after pieceGap, so their number grows with the time that a commit takes: one near
// the leader, and piecesPerUpload in a distant data centre. The gap also keeps the pieces from reaching the log in a
// burst, behind which small writes would wait.
type pieceWindow struct {
	permits piecePermits
	// results has room for every piece in flight, so a piece returns its permit even while the client stalls.
	results  chan pieceResult
	inFlight int
	// lastStart is the start of the newest piece.
	lastStart time.Time
	// outcome combines the results so far, with the first error.
	outcome pieceResult
}

func newPieceWindow(permits piecePermits) *pieceWindow {
	return &pieceWindow{permits: permits, results: make(chan pieceResult, piecesPerUpload)}
}

// start waits for room, and then runs write in a new goroutine. It reports false without running write if a piece has
// failed, the chunk is complete or ctx has ended.
func (w *pieceWindow) start(ctx context.Context, write func() (done bool, err error)) bool {
	permit := w.acquire(ctx)
	if permit == nil {
		return false
	}
	w.inFlight++
	w.lastStart = time.Now()
	go func() {
		var result pieceResult
		result.err = service.RecoverPanic(func() (err error) {
			result.done, err = write()
			return err
		})
		<-permit
		w.results <- result
	}()
	return true
}

// acquire takes a permit for the next piece and returns its semaphore, or nil if no more pieces are to be written.
func (w *pieceWindow) acquire(ctx context.Context) semaphore {
	for {
		for len(w.results) > 0 {
			w.collect(<-w.results)
		}
		if w.outcome.done || w.outcome.err != nil {
			return nil
		}
		// A channel that stays nil is never ready.
		var permit semaphore
		var gapOver <-chan time.Time
		switch gap := pieceGap - time.Since(w.lastStart); {
		case w.inFlight == 0:
			permit = w.permits.first
		case w.inFlight == piecesPerUpload:
		case gap > 0:
			gapOver = time.After(gap)
		default:
			permit = w.permits.extra
		}
		select {
		case permit <- struct{}{}:
			return permit
		case result := <-w.results:
			w.collect(result)
		case <-gapOver:
		case <-ctx.Done():
			w.outcome.err = ctx.Err()
		}
	}
}

func (w *pieceWindow) collect(result pieceResult) {
	w.inFlight--
	w.outcome.done = w.outcome.done || result.done
	if w.outcome.err == nil {
		w.outcome.err = result.err
	}
}

// wait waits for all pieces in flight, and returns the first error.
func (w *pieceWindow) wait() error {
	for w.inFlight > 0 {
		w.collect(<-w.results)
	}
	return w.outcome.err
}
