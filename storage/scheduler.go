package storage

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

const (
	// grantEvery is the interval at which the scheduler checks for a waiting compaction.
	grantEvery = 5 * time.Second
	// Compaction waits for smallFlushes small flushes plus a random number up to moreFlushes, so that a shard's
	// replicas do not all compact at once. It waits at most flushWait for each.
	smallFlushes, moreFlushes = 4, 4
	flushWait                 = 20 * time.Second
)

// scheduler schedules the compactions of one database. It differs from pebble's default in two ways:
//
//   - It does not poll ten times a second. A waiting compaction is normally started by a flush or by the end of the
//     previous compaction.
//   - It delays compaction after a small flush. Pebble rewrites the next level after every second flush, regardless of
//     size, and a split or merge causes several flushes within a second. A rewrite suspends this delay.
type scheduler struct {
	*pebble.ConcurrencyLimitScheduler
	memTable   uint64
	look, stop chan struct{}
	looking    sync.WaitGroup
	// rewriting is set during a rewrite, each of whose compactions follows a small flush.
	rewriting atomic.Bool

	mu sync.Mutex
	// flushes and bytes are counted since the last L0 compaction began. The next one waits for wanted flushes, or for
	// the deadline in until.
	flushes, bytes, wanted uint64
	until                  time.Time
}

// schedule installs a scheduler in p, whose MemTableSize must already be set.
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

// schedulerOf returns the scheduler that schedule has installed in p.
func schedulerOf(p *pebble.Options) *scheduler {
	return p.Experimental.CompactionScheduler.(*scheduler)
}

// openScheduled opens a database whose options have a scheduler. Pebble does not unregister after a failure, so the
// scheduler would go on polling a database whose memory has been freed.
func openScheduled(dir string, p *pebble.Options) (db *pebble.DB, err error) {
	defer func() {
		if db == nil {
			schedulerOf(p).Unregister()
		}
	}()
	return pebble.Open(dir, p)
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
		s.until = time.Now().Add(flushWait)
		return
	}
	select {
	case s.look <- struct{}{}:
	default:
	}
}

// compacts resets the counters when an L0 compaction begins.
func (s *scheduler) compacts() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.flushes, s.bytes = 0, 0
}

// waits reports whether compactions wait for more flushes.
func (s *scheduler) waits() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.rewriting.Load() && time.Now().Before(s.until)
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
				grant.Done() // starts any waiting compaction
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

// scheduled wraps a database so that it allows no compactions while the scheduler is waiting.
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

// CompactionBacklogged reports whether the L0 compaction backlog is large enough that optional flushes should be postponed. Each
// flush slows reads further, and at twice this backlog pebble stalls all writes.
func (s *Store) CompactionBacklogged() bool {
	return s.state.Metrics().Levels[0].Sublevels >= stateL0Deepest/2
}
