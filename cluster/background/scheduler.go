package background

import (
	"context"
	"math"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/consensus/pacing"
)

// DefaultShare is the part of the cores that background work gets while requests arrive.
const DefaultShare = 0.35

const (
	// idleAfter is how long after the last request background work returns to full speed.
	idleAfter = time.Second
	// A worker sleeps once its kind owes more than sleepDebt, until it owes wakeDebt. The debt that is left keeps the
	// kind's share from being lost when the timer fires late.
	sleepDebt, wakeDebt = 1500 * time.Microsecond, time.Millisecond
	// maxWait bounds one wait for CPU time, so that work makes progress with any share.
	maxWait = time.Second
	// recheckEvery is how often a sleeping worker checks whether its share has grown or the requests have stopped.
	recheckEvery = 50 * time.Millisecond
)

// Scheduler divides a share of a node's CPU time among the kinds of background work.
//
// Work adds its cost to the debt of its kind. As time passes, the share pays off all debts by weight. A worker
// sleeps until the debt up to and including its own cost is nearly paid, so the workers of one kind proceed in order,
// and a kind with many workers cannot delay another kind. The scheduler has no goroutine: callers do the accounting.
//
// It is safe for concurrent use. Work may report to a nil Scheduler, which never makes it wait.
type Scheduler struct {
	copies   *pacing.ByteLimiter
	copyRate atomic.Int64 // the argument of SetCopyRate
	sends    *sendRate
	cores    int
	started  time.Time
	// busyUntil is the time since started at which the node becomes idle, unless another request arrives.
	busyUntil    atomic.Int64
	peersServing atomic.Bool
	// sendingUntil is the time since started at which snapshot transfers count as ended, unless one sends again.
	sendingUntil atomic.Int64

	mu       sync.Mutex
	rate     float64   // the share, in cores
	settled  time.Time // when debts were last paid
	accounts [kinds]account
	queues   [kinds]jobQueue
	// retry calls dispatch at retryAt, for the jobs that wait for time to pass. It is nil until one has done so.
	retry   *time.Timer
	retryAt time.Time
}

// account holds the running totals of one kind of work.
type account struct {
	charged, paid time.Duration
	waited        time.Duration
}

func (a *account) debt() time.Duration { return a.charged - a.paid }

// New returns a scheduler for a node with the given number of cores. It has the default share and no copy rate.
func New(cores int) *Scheduler {
	now := time.Now()
	s := &Scheduler{
		copies: pacing.NewByteLimiter(copyBurst, copyDebt), sends: newSendRate(now),
		cores: cores, started: now, settled: now, rate: DefaultShare * float64(cores),
	}
	s.SetCopyRate(-1)
	return s
}

// Cores returns the number of cores that the node has. GOMAXPROCS may be higher.
func (s *Scheduler) Cores() int {
	if s == nil {
		return runtime.GOMAXPROCS(0)
	}
	return s.cores
}

// UsableCores returns the number of cores that background work can now keep busy.
func (s *Scheduler) UsableCores() int {
	if !s.Pacing() {
		return s.Cores()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return min(s.cores, int(math.Ceil(s.rate)))
}

// SetShare sets the part of the cores that background work gets, which must be positive. It also affects waiting work.
func (s *Scheduler) SetShare(share float64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.settle()
	s.rate = share * float64(s.cores)
}

// NoteRequest records that a client's request has arrived, or that other urgent work needs the cores. It takes no lock.
func (s *Scheduler) NoteRequest() {
	if s == nil {
		return
	}
	// Most calls only read, so that the cores do not compete for the cache line.
	if until := int64(time.Since(s.started) + idleAfter); until-s.busyUntil.Load() > int64(time.Millisecond) {
		s.busyUntil.Store(until)
	}
}

// Serving reports whether requests are arriving at this node.
func (s *Scheduler) Serving() bool {
	return s != nil && int64(time.Since(s.started)) < s.busyUntil.Load()
}

// SetPeersServing records whether requests that depend on this node are arriving at others. They usually do: it leads
// some of their shards, and their nodes must apply whatever its background work writes.
func (s *Scheduler) SetPeersServing(serving bool) { s.peersServing.Store(serving) }

// Pacing reports whether requests are arriving at any node, so that background work is limited to its share.
func (s *Scheduler) Pacing() bool { return s != nil && (s.peersServing.Load() || s.Serving()) }

// Charge records the cost of work that must not wait.
func (s *Scheduler) Charge(kind Kind, cost time.Duration) {
	if cost > 0 && s.Pacing() {
		s.charge(kind, cost)
	}
}

// Spend records the CPU time that a piece of work costs, and waits until the share has paid for it. It waits for a
// second at most, and returns an error only if ctx has ended.
func (s *Scheduler) Spend(ctx context.Context, kind Kind, cost time.Duration) error {
	return s.SpendWithin(ctx, kind, cost, maxWait)
}

// SpendWithin is like Spend, but waits no longer than limit. It is for work that holds something that others need.
func (s *Scheduler) SpendWithin(ctx context.Context, kind Kind, cost, limit time.Duration) error {
	if cost <= 0 || !s.Pacing() {
		return context.Cause(ctx)
	}
	total, debt := s.charge(kind, cost)
	if debt <= sleepDebt {
		return context.Cause(ctx)
	}
	began := time.Now()
	for ctx.Err() == nil && s.Pacing() {
		wait := min(s.timeToPay(kind, total-wakeDebt), min(limit, maxWait)-time.Since(began), recheckEvery)
		if wait < time.Microsecond {
			break
		}
		pacing.Sleep(ctx, wait)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.accounts[kind].waited += time.Since(began)
	return context.Cause(ctx)
}

// charge adds cost to a kind's account, and returns its total charges and its debt. Debt that the whole share could
// not pay within maxWait is written off, so that a burst does not slow work down long after it has ended.
func (s *Scheduler) charge(kind Kind, cost time.Duration) (total, debt time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.settle()
	a := &s.accounts[kind]
	a.charged = min(a.charged+cost, a.paid+max(a.debt(), time.Duration(s.rate*float64(maxWait))))
	return a.charged, a.debt()
}

// timeToPay estimates how long it takes until a kind has paid the given total.
func (s *Scheduler) timeToPay(kind Kind, total time.Duration) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.settle()
	owed := max(total-s.accounts[kind].paid, 0)
	var all time.Duration // every other kind is paid its part meanwhile, if it owes that much
	for i := range s.accounts {
		all += min(owed*Kind(i).weight()/kind.weight(), s.accounts[i].debt())
	}
	return time.Duration(float64(all) / s.rate)
}

// settle accounts for the time since its last call. It charges each kind in full for the cores that its jobs occupy, and
// divides the share by weight among the kinds that are in debt. What one kind does not need goes to the others.
// The caller holds s.mu.
func (s *Scheduler) settle() {
	now := time.Now()
	elapsed := min(now.Sub(s.settled), time.Hour)
	budget := time.Duration(float64(elapsed) * s.rate)
	s.settled = now
	if s.Pacing() {
		for i := range s.accounts {
			s.accounts[i].charged += elapsed * time.Duration(s.queues[i].computing)
		}
	}
	for {
		var weights time.Duration
		for i := range s.accounts {
			if s.accounts[i].debt() > 0 {
				weights += Kind(i).weight()
			}
		}
		if weights == 0 || budget < weights {
			return
		}
		each := budget / weights
		for i := range s.accounts {
			payment := min(each*Kind(i).weight(), s.accounts[i].debt())
			s.accounts[i].paid += payment
			budget -= payment
		}
	}
}

// Usage describes one kind of work. It covers only the time during which requests were arriving.
type Usage struct {
	Kind Kind
	// Charged is the CPU time that the work has drawn from the share, and Backlog is the part that is not yet paid.
	Charged, Backlog time.Duration
	// Waited is the total time that its workers have slept.
	Waited time.Duration
}

// Usage returns the figures of every kind of work, indexed by Kind.
func (s *Scheduler) Usage() []Usage {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.settle()
	all := make([]Usage, kinds)
	for i, a := range s.accounts {
		all[i] = Usage{Kind: Kind(i), Charged: a.charged, Backlog: a.debt(), Waited: a.waited}
	}
	return all
}
