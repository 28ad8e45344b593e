package shard

import (
	"cmp"
	"context"
	"slices"
	"time"

	"vertebra/cluster/background"
	"vertebra/cluster/base"
	"vertebra/cluster/rpc"
	"vertebra/cluster/shard/readtrace"
	"vertebra/consensus/pacing"
	"vertebra/storage/record"
)

// A node's routes map slots to shards. They may be stale, in which case the replica returns ErrMoved for a slot that it
// no longer owns. They are never ahead, because every update originates from a replica on which the split or merge is
// visible. A new shard is opened only once it is in the routes, so it never serves a slot while its parent still could.
// An absorbed shard is retired: requests in flight can still find it by ID, and get ErrMoved.

// Limits on the transactions queued on a node, per subject and per shard.
const (
	perSubjectQueue = 64
	totalQueue      = 8192
)

// Routes is an immutable snapshot of the routing table.
type Routes struct {
	bySlot [record.Slots + 1]base.ShardID
	// byID is nil at unknown IDs. shards and claims omit retired shards and are sorted by ID.
	byID   []*Shard
	shards []*Shard
	claims []Claim
	// first is the initial number of data shards.
	first int
	// reshaped is set once any split or merge is known.
	reshaped bool
}

// Claim returns a shard's claim, or the zero Claim if the shard is unknown or retired.
func (r *Routes) Claim(id base.ShardID) Claim {
	at, known := slices.BinarySearchFunc(r.claims, id, func(c Claim, id base.ShardID) int { return cmp.Compare(c.Shard, id) })
	if !known {
		return Claim{}
	}
	return r.claims[at]
}

// ShardOf returns the shard that owns a subject.
func (r *Routes) ShardOf(subject record.Subject) *Shard { return r.byID[r.bySlot[subject.Slot()]] }

// ShardsIn returns the shards that own a slot from low to high, sorted by ID.
func (r *Routes) ShardsIn(low, high record.Slot) (shards []*Shard) {
	for i, c := range r.claims {
		if c.Low <= high && low <= c.High {
			shards = append(shards, r.shards[i])
		}
	}
	return shards
}

// Shards is like [Table.Shards].
func (r *Routes) Shards() []*Shard { return r.shards }

// Routes returns the current routes, or nil before InitRoutes.
func (t *Table) Routes() *Routes { return t.routes.Load() }

// InitRoutes initialises the table with the cluster's original shards. It must be called before the table is used.
func (t *Table) InitRoutes(shards int) {
	t.routes.Store(t.routesOf(&Routes{first: shards}, FirstClaims(shards)))
}

// routesOf builds routes from claims sorted by shard ID, reusing the Shard values in was.
func (t *Table) routesOf(was *Routes, claims []Claim) *Routes {
	next := &Routes{claims: claims, byID: make([]*Shard, max(int(claims[len(claims)-1].Shard)+1, len(was.byID))), first: was.first}
	copy(next.byID, was.byID)
	for _, c := range claims {
		if next.byID[c.Shard] == nil {
			s := &Shard{ID: c.Shard, Slots: SlotRange{c.Low, c.High}, Host: t.Host, Queue: NewSubjectQueue(perSubjectQueue, totalQueue), table: t}
			if len(was.byID) > 0 {
				s.parent = was.byID[was.bySlot[c.Low]]
			}
			next.byID[c.Shard] = s
		}
		next.byID[c.Shard].generation.Store(c.Generation)
		next.shards, next.reshaped = append(next.shards, next.byID[c.Shard]), next.reshaped || c.Generation > 0
		for slot := c.Low; slot <= c.High; slot++ {
			next.bySlot[slot] = c.Shard
		}
	}
	return next
}

// ApplyClaims adds claims of newer generations to the routes, and retires the shards that they supersede. It does nothing
// unless every slot ends up with exactly one shard: an intermediate step is then missing, and the claims will arrive
// again with it.
func (t *Table) ApplyClaims(claims ...Claim) {
	t.learning.Lock()
	defer t.learning.Unlock()
	was := t.routes.Load()
	next, changed := slices.Clone(was.claims), false
	claims = slices.DeleteFunc(slices.Clone(claims), func(c Claim) bool { return c.High > record.ControlSlot || was.isSuperseded(c) })
	for _, c := range claims {
		at, known := slices.BinarySearchFunc(next, c.Shard, func(c Claim, id base.ShardID) int { return cmp.Compare(c.Shard, id) })
		switch {
		case known && c.Generation > next[at].Generation:
			next[at], changed = c, true
		case !known && c.Generation > 0 && c.Shard <= base.MaxShardID:
			next, changed = slices.Insert(next, at, c), true
		}
	}
	if !changed {
		return
	}
	next = slices.DeleteFunc(next, func(old Claim) bool {
		return slices.ContainsFunc(claims, func(c Claim) bool { return c.Supersedes(old) })
	})
	if Covers(next) {
		t.routes.Store(t.routesOf(was, next))
		t.notify()
	}
}

// isSuperseded reports whether the routes give a claim's first slot to a later generation.
func (r *Routes) isSuperseded(c Claim) bool {
	return c.Low <= c.High && r.Claim(r.bySlot[c.Low]).Supersedes(c)
}

// IsAbsorbed reports whether the routes show that the claim's shard was merged into another.
func (t *Table) IsAbsorbed(c Claim) bool {
	r := t.routes.Load()
	return r.Claim(c.Shard) == Claim{} && r.isSuperseded(c)
}

// IsRetired reports whether a merge has removed the shard from the node's routes.
func (s *Shard) IsRetired() bool {
	if s.table == nil {
		return false
	}
	r := s.table.routes.Load()
	return r.reshaped && int(s.ID) < len(r.byID) && r.Claim(s.ID) == Claim{}
}

// Retired lists the shards absorbed since the node started.
func (t *Table) Retired() (all []*Shard) {
	if r := t.routes.Load(); r != nil {
		all = slices.DeleteFunc(slices.Clone(r.byID), func(s *Shard) bool { return s == nil || r.Claim(s.ID) != Claim{} })
	}
	return all
}

// WatchSplits returns a channel that is signalled when a split or merge reaches the routes or a local replica. It must
// be called before the first such event.
func (t *Table) WatchSplits() <-chan struct{} {
	watcher := make(chan struct{}, 1)
	t.watchers = append(t.watchers, watcher)
	return watcher
}

func (t *Table) notify() {
	for _, watcher := range t.watchers {
		select {
		case watcher <- struct{}{}:
		default:
		}
	}
}

// Shards returns the known shards sorted by ID, control group first, or nil before InitRoutes. The caller must not
// modify the slice.
func (t *Table) Shards() []*Shard {
	if r := t.routes.Load(); r != nil {
		return r.shards
	}
	return nil
}

// ShardByID returns the shard with the given ID, which may be retired, or nil if it is unknown.
func (t *Table) ShardByID(id base.ShardID) *Shard {
	if r := t.routes.Load(); r != nil && int(id) < len(r.byID) {
		return r.byID[id]
	}
	return nil
}

// Claims returns the claims of all known shards, or nil if no split or merge is known. The caller must not modify the
// slice.
func (t *Table) Claims() []Claim {
	if r := t.routes.Load(); r != nil && r.reshaped {
		return r.claims
	}
	return nil
}

// FirstShard returns the shard that owned a subject when the cluster was created, regardless of later splits and
// merges.
func (t *Table) FirstShard(subject record.Subject) base.ShardID {
	slot := int(subject.Slot())
	if slot == int(record.ControlSlot) {
		return 0
	}
	return base.ShardID(((slot+1)*t.routes.Load().first + record.Slots - 1) / record.Slots) // the inverse of SlotsOf
}

// ShardCounts returns the number of data shards when the cluster was created, and the number in the routes.
func (t *Table) ShardCounts() (first, now int) {
	r := t.routes.Load()
	return r.first, len(r.shards) - 1
}

// Claim returns the shard's claim in the node's routes, or the zero Claim if it is retired. The local replica may be in
// an earlier or later generation.
func (s *Shard) Claim() Claim {
	if s.table == nil {
		return Claim{Shard: s.ID, Low: s.Slots.Low, High: s.Slots.High}
	}
	return s.table.routes.Load().Claim(s.ID)
}

// Follow returns the shard at which to retry after ErrMoved. That can be s itself if its replica has yet to apply a
// merge, so the retry must be linearizable. Follow sets *since on the first call for a request, and uses it to limit
// the total wait.
func (s *Shard) Follow(ctx context.Context, subject record.Subject, since *time.Time) (*Shard, error) {
	now := s.Host.Clock.Base.Now()
	first := since.IsZero()
	if first {
		*since = now
	} else if now.Sub(*since) > LeaderTimeout {
		return s, base.Retry(base.ErrUnavailable, time.Second)
	}
	if r := s.Local(); first && r != nil && r.State.Bounds().Generation < s.Claim().Generation {
		return s.table.ShardOf(subject), nil
	}
	err := s.AwaitRoutes(ctx, func(asked int) bool {
		return s.table.ShardOf(subject) != s || s.Host.Clock.Base.Now().Sub(now) > rerouteTimeout && asked >= len(s.RemoteReplicas())
	})
	return s.table.ShardOf(subject), err
}

const (
	// claimsTimeout is the timeout for fetching a peer's claims.
	claimsTimeout = 500 * time.Millisecond
	// rerouteTimeout is how long a request waits for new routes before it retries the same shard.
	rerouteTimeout = 50 * time.Millisecond
)

// AwaitRoutes fetches claims from the shard's replicas until known, which receives the number of attempts, returns
// true. Using the replicas keeps requests independent of the control group.
func (s *Shard) AwaitRoutes(ctx context.Context, known func(asked int) bool) error {
	defer background.Waiting(ctx).Done()
	defer readtrace.Begin(ctx, readtrace.Resharding).End()
	ctx, cancel := context.WithTimeout(ctx, LeaderTimeout)
	defer cancel()
	for attempt, wait := 0, leaderSoon; !known(attempt); attempt, wait = attempt+1, pacing.Double(wait, LeaderPoll) {
		if away := s.RemoteReplicas(); len(away) > 0 {
			callCtx, cancel := context.WithTimeout(ctx, claimsTimeout)
			var resp SplitResponse
			if s.Host.CallJSON(callCtx, away[attempt%len(away)].Server, rpc.CallSplit, SplitRequest{}, &resp) == nil {
				s.table.ApplyClaims(resp.Claims...)
			}
			cancel()
			if known(attempt + 1) {
				break
			}
		}
		if !pacing.SleepOn(ctx, s.Host.Clock.Base, wait) {
			return base.Retry(base.ErrUnavailable, time.Second)
		}
	}
	return nil
}
