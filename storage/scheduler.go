package storage

import (
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// grantEvery is how often the scheduler looks for a compaction that waits although none runs.
const grantEvery = 5 * time.Second

// quietScheduler is pebble's scheduler of compactions without its ten wake-ups a second. Those notice a change of the number
// of compactions that may run at once, which is fixed here: a compaction that waits is started by the end of the one before
// it. The look that remains is a safeguard. A scheduler serves one database.
type quietScheduler struct {
	*pebble.ConcurrencyLimitScheduler
	stop    chan struct{}
	looking sync.WaitGroup
}

func newQuietScheduler() *quietScheduler {
	return &quietScheduler{
		ConcurrencyLimitScheduler: pebble.NewConcurrencyLimitSchedulerWithNoPeriodicGrantingForTest(),
		stop:                      make(chan struct{}),
	}
}

// Register implements pebble.CompactionScheduler.
func (s *quietScheduler) Register(goroutines int, db pebble.DBForCompaction) {
	s.ConcurrencyLimitScheduler.Register(goroutines, db)
	s.looking.Go(func() {
		for {
			select {
			case <-time.After(grantEvery):
			case <-s.stop:
				return
			}
			if granted, grant := s.TrySchedule(); granted {
				grant.Done() // starts what waits
			}
		}
	})
}

// Unregister implements pebble.CompactionScheduler.
func (s *quietScheduler) Unregister() {
	close(s.stop)
	s.looking.Wait()
	s.ConcurrencyLimitScheduler.Unregister()
}
