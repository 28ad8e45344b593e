package detour

import (
	"sync"
	"time"
)

const (
	// MinDelay is the shortest wait before a duplicate, unless the candidate is doubtful.
	MinDelay = 10 * time.Millisecond
	// One read in duplicateCost may be duplicated in vain, in bursts of up to burst.
	duplicateCost, burst = 20, 16
	// A node may repeat a failed call every repeatInterval, in bursts of up to repeatBurst.
	repeatInterval, repeatBurst = time.Millisecond, 1000
	// probeInterval is the time between the reads that try an avoided node, and avoidFor is how long a loss counts.
	probeInterval, avoidFor = 50 * time.Millisecond, 2 * time.Second
)

// Chooser remembers a node's recent races. The zero value is ready to use, and it is safe for concurrent use.
type Chooser struct {
	mu     sync.Mutex
	losses map[string]loss
	kinds  map[string]*kind
	// repeatsPaid is when the repeated calls so far will have been paid for.
	repeatsPaid time.Time
}

// loss holds when a node last lost a race, and when a read last tried it again.
type loss struct{ at, probed time.Time }

// kind is the state of one kind of work. Each has its own budget, so that exports cannot use up that of small reads.
type kind struct {
	// usual is the smoothed time beyond the round trip.
	usual time.Duration
	debt  int
}

// kind returns the state of a kind of work. The caller must hold c.mu.
func (c *Chooser) kind(work string) *kind {
	if c.kinds == nil {
		c.kinds = map[string]*kind{}
	}
	if c.kinds[work] == nil {
		c.kinds[work] = new(kind)
	}
	return c.kinds[work]
}

// Avoids returns the nodes that are a last resort for a read that begins now.
func (c *Chooser) Avoids(now time.Time) (servers []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for server, l := range c.losses {
		if now.Sub(l.at) >= avoidFor {
			delete(c.losses, server)
		} else if now.Sub(l.probed) < probeInterval {
			servers = append(servers, server)
		}
	}
	return servers
}

// HasLost reports whether a node has lost a race lately, and has won none since.
func (c *Chooser) HasLost(server string, now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	l, lost := c.losses[server]
	return lost && now.Sub(l.at) < avoidFor
}

// Duplicates reports whether a read should also ask the next candidate, having waited for one since a time. If paid is
// set, that has used the budget, which [Chooser.Refund] returns.
func (c *Chooser) Duplicates(work string, asked Candidate, since, now time.Time) (duplicates, paid bool) {
	if asked.IsDoubtful() {
		return true, false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if l, lost := c.losses[asked.Server]; lost {
		c.losses[asked.Server] = loss{at: l.at, probed: now}
		return true, false
	}
	k := c.kind(work)
	if now.Sub(since) < MinDelay+2*asked.RoundTrip+3*k.usual || k.debt > (burst-1)*duplicateCost {
		return false, false
	}
	k.debt += duplicateCost
	return true, true
}

// Repeats reports whether a read may now ask a node that has already failed it. If so, that has used the budget, which
// [Chooser.NoteWin] refunds. All kinds of work share this budget, because they wait for the same leaders.
func (c *Chooser) Repeats(now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.repeatsPaid.Before(now) {
		c.repeatsPaid = now
	}
	if c.repeatsPaid.Sub(now) >= repeatBurst*repeatInterval {
		return false
	}
	c.repeatsPaid = c.repeatsPaid.Add(repeatInterval)
	return true
}

// NoteWin records a success, whether or not it had a rival.
func (c *Chooser) NoteWin(work string, winner Candidate, took time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.losses, winner.Server)
	if winner.Failures > 0 {
		c.repeatsPaid = c.repeatsPaid.Add(-repeatInterval)
	}
	k := c.kind(work)
	k.debt = max(k.debt-1, 0)
	sample := min(max(took-winner.RoundTrip, 0), 2*k.usual+MinDelay) // a few long waits must not delay the next detour
	k.usual += (sample - k.usual) / 16
}

// Refund returns the cost of a duplicate that has won, and for which [Chooser.Duplicates] reported a payment.
func (c *Chooser) Refund(work string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	k := c.kind(work)
	k.debt = max(k.debt-duplicateCost, 0)
}

// NoteLoss records that a duplicate has overtaken a node.
func (c *Chooser) NoteLoss(server string, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.losses == nil {
		c.losses = map[string]loss{}
	}
	c.losses[server] = loss{at: now, probed: c.losses[server].probed}
}
