package storage

import (
	"math/rand/v2"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

const (
	// grantEvery is how often the scheduler looks for a compaction that waits although none runs.
	grantEvery = 5 * time.Second
	// Compactions wait for smallFlushes and up to moreFlushes more, which are drawn so that the replicas of a shard do not
	// compact at the same moment. They wait no longer than flushPatience for the next one.
	smallFlushes, moreFlushes = 4, 4
	flushPatience             = 20 * time.Second
)

// scheduler is pebble's scheduler of compactions, with two differences. It serves one database.
//
//   - It does without ten wake-ups a second. A compaction that waits is started by a flush, or by the end of the one before it.
//   - Compactions wait for more after a small flush. Pebble counts flushes whatever their size, and rewrites the next level for
//     every second one. A split or a merge asks for several within a second.
type scheduler struct {
	*pebble.ConcurrencyLimitScheduler
	memTable   uint64
	look, stop chan struct{}
	looking    sync.WaitGroup

	mu sync.Mutex
	// flushes have written bytes since the last compaction of level 0 began. That waits for wanted, up to until.
	flushes, bytes, wanted uint64
	until                  time.Time
}

// schedule gives a database its scheduler. The sizes in its options have to be set.
func schedule(p *pebble.Options) {
	s := &scheduler{
		ConcurrencyLimitScheduler: pebble.NewConcurrencyLimitSchedulerWithNoPeriodicGrantingForTest(),
		memTable:                  p.MemTableSize, look: make(chan struct{}, 1), stop: make(chan struct{}),
	}
	p.Experimental.CompactionScheduler = s
	p.EventListener.FlushEnd = func(info pebble.FlushInfo) { s.flushed(info.InputBytes) }
	p.EventListener.CompactionBegin = func(info pebble.CompactionInfo) {
		if len(info.Input) > 0 && info.Input[0].Level == 0 && info.Reason == "default" {
			s.compacts()
		}
	}
}

// flushed counts a flush.
func (s *scheduler) flushed(bytes uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.flushes == 0 {
		s.wanted = smallFlushes + rand.Uint64N(moreFlushes+1)
	}
	s.flushes, s.bytes, s.until = s.flushes+1, s.bytes+bytes, time.Time{}
	if bytes < s.memTable/2 && s.bytes < 2*s.memTable && s.flushes < s.wanted {
		s.until = time.Now().Add(flushPatience)
		return
	}
	select {
	case s.look <- struct{}{}:
	default:
	}
}

// compacts notes that what was flushed is being compacted.
func (s *scheduler) compacts() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.flushes, s.bytes = 0, 0
}

// waits reports whether compactions wait for more flushes.
func (s *scheduler) waits() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Now().Before(s.until)
}

// Register implements pebble.CompactionScheduler.
func (s *scheduler) Register(goroutines int, db pebble.DBForCompaction) {
	s.ConcurrencyLimitScheduler.Register(goroutines, scheduled{db, s})
	s.looking.Go(func() {
		for {
			select {
			case <-time.After(grantEvery):
			case <-s.look:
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
func (s *scheduler) Unregister() {
	close(s.stop)
	s.looking.Wait()
	s.ConcurrencyLimitScheduler.Unregister()
}

// scheduled is a database as pebble's scheduler is shown it.
type scheduled struct {
	pebble.DBForCompaction
	by *scheduler
}

// GetAllowedWithoutPermission implements pebble.DBForCompaction.
func (d scheduled) GetAllowedWithoutPermission() int {
	if d.by.waits() {
		return 0
	}
	return d.DBForCompaction.GetAllowedWithoutPermission()
}

// Behind reports whether so many flushes wait to be compacted that whoever can put off another one should. Each makes reads
// dearer, and at twice as many the database holds back all writes.
func (s *Store) Behind() bool {
	return s.state.Metrics().Levels[0].Sublevels >= stateL0Deepest/2
}
