package shard

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// With many callers on few subjects and some cancellations, each subject is held exclusively, every remaining caller is
// served, and no state leaks.
func TestSubjectQueueIsExclusive(t *testing.T) {
	for seed := range uint64(50) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 1))
			q := NewSubjectQueue(1000, 1000)
			var mu sync.Mutex
			inside, served, gaveUp := map[record.Subject]int{}, 0, 0
			var all sync.WaitGroup
			for range 200 {
				subject := record.Subject(fmt.Sprint(random.IntN(3)))
				patience := time.Duration(random.IntN(400)) * time.Millisecond
				work := time.Duration(random.IntN(10)) * time.Millisecond
				all.Go(func() {
					ctx, cancel := context.WithTimeout(t.Context(), patience)
					defer cancel()
					if err := q.Enter(ctx, subject); err != nil {
						mu.Lock()
						gaveUp++
						mu.Unlock()
						return
					}
					mu.Lock()
					inside[subject]++
					if inside[subject] != 1 {
						t.Errorf("seed %d: %d callers inside", seed, inside[subject])
					}
					mu.Unlock()
					time.Sleep(work) // the transaction's duration, in fake time
					mu.Lock()
					inside[subject]--
					served++
					mu.Unlock()
					q.Leave(subject)
				})
			}
			all.Wait()
			if served+gaveUp != 200 || served < 100 || gaveUp == 0 {
				t.Errorf("seed %d: %d served, %d gave up", seed, served, gaveUp)
			}
			if q.inside.Load() != 0 || linesOf(q) != 0 {
				t.Errorf("seed %d: left behind: %d inside, %d lines", seed, q.inside.Load(), linesOf(q))
			}
		})
	}
}

func TestSubjectQueueIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := NewSubjectQueue(2, 4)
		ctx, cancel := context.WithCancel(t.Context())
		for _, s := range []record.Subject{"a", "b"} {
			if err := q.Enter(ctx, s); err != nil {
				t.Fatal(err)
			}
		}
		for range 2 {
			go q.Enter(ctx, "a")
		}
		synctest.Wait()
		if err := q.Enter(ctx, "c"); !errors.Is(err, base.ErrOverloaded) {
			t.Errorf("a fifth caller in all: %v", err)
		}
		q.Leave("b")
		if err := q.Enter(ctx, "a"); !errors.Is(err, base.ErrOverloaded) {
			t.Errorf("a third in one line: %v", err)
		}
		cancel()
		synctest.Wait()
		q.Leave("a")
		if q.inside.Load() != 0 || linesOf(q) != 0 {
			t.Errorf("left behind: %d inside, %d lines", q.inside.Load(), linesOf(q))
		}
	})
}

func linesOf(q *SubjectQueue) (lines int) {
	for i := range q.stripes {
		lines += len(q.stripes[i].lines)
	}
	return lines
}
