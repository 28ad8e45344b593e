package shard

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"vertebra/storage/record"
)

// A node's routes are what it knows of splits and merges. They may be behind: the replica that is asked has the last word, and answers
// ErrMoved for a slot that it has given away. They are never ahead: a split is learned from a replica that shows it, or from a
// node or a placement that learned it so. A new shard is opened only where the routes have it, so it answers nothing while the
// shard that it came from still could. A shard that was absorbed is retired: it is still found by its number, for the requests
// that are on their way to it, and answers them with ErrMoved.

// ErrMoved: a split or a merge has given the subject to another shard, or is about to. Nothing was done. The table follows
// subjects; to a caller that asked one shard as a whole it is ErrUnavailable.
var ErrMoved = fmt.Errorf("%w: its slots are moving to another shard", Retry(ErrUnavailable, time.Second))

// MaxShards bounds the numbers of shards: a position has room for so many.
const MaxShards = maxPositionShards

// The bounds of the decisions that wait on a node, for one subject and for one shard.
const (
	perSubjectQueue = 64
	totalQueue      = 8192
)

// routes are one state of a table; they are never changed.
type routes struct {
	bySlot [record.Slots + 1]ShardID
	// byID has nil for numbers that are not known here; shards and claims have those that are not retired, in the order of
	// their numbers.
	byID   []*Shard
	shards []*Shard
	claims []Claim
	// first is how many data shards the cluster was formed with.
	first int
	// reshaped: a split or a merge is known.
	reshaped bool
}

// claim returns what is known of a shard; the zero Claim for one that is unknown or retired.
func (r *routes) claim(id ShardID) Claim {
	at, known := slices.BinarySearchFunc(r.claims, id, func(c Claim, id ShardID) int { return cmp.Compare(c.Shard, id) })
	if !known {
		return Claim{}
	}
	return r.claims[at]
}

func (r *routes) shardOf(subject record.Subject) *Shard { return r.byID[r.bySlot[subject.Slot()]] }

// fresh returns a freshness that these routes can serve. A position from behind a split that they lack may be of a write to a
// shard that they do not lead to; a linearizable read sees that write too, and meets the split on its way.
func (r *routes) fresh(f Freshness) Freshness {
	for _, at := range f.Position.places {
		if at.Generation > 0 && at.Generation > r.claim(at.Shard).Generation {
			f.Level = Linearizable
		}
	}
	return f
}

// NewRoutes makes the way to the shards that a cluster was formed with. It comes before any other use of the table.
func (t *Table) NewRoutes(h *Host, shards int) {
	t.Host = h
	t.routes.Store(t.routesOf(&routes{first: shards}, FirstClaims(shards)))
}

// routesOf makes the routes of claims, which are in the order of their shards. Shards that were known stay the same.
func (t *Table) routesOf(was *routes, claims []Claim) *routes {
	next := &routes{claims: claims, byID: make([]*Shard, max(int(claims[len(claims)-1].Shard)+1, len(was.byID))), first: was.first}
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

// Learn takes over claims of later generations, if that leaves each slot with one shard. Otherwise a step in between is not
// known yet, and they come again with it. A shard whose slots later claims have is retired.
func (t *Table) Learn(claims ...Claim) {
	t.learning.Lock()
	defer t.learning.Unlock()
	was := t.routes.Load()
	next, changed := slices.Clone(was.claims), false
	claims = slices.DeleteFunc(slices.Clone(claims), func(c Claim) bool { return c.High > record.ControlSlot || was.isSuperseded(c) })
	for _, c := range claims {
		at, known := slices.BinarySearchFunc(next, c.Shard, func(c Claim, id ShardID) int { return cmp.Compare(c.Shard, id) })
		switch {
		case known && c.Generation > next[at].Generation:
			next[at], changed = c, true
		case !known && c.Generation > 0 && c.Shard < MaxShards:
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
func (r *routes) isSuperseded(c Claim) bool {
	return c.Low <= c.High && r.claim(r.bySlot[c.Low]).Supersedes(c)
}

// IsAbsorbed reports whether the routes show that a shard which had a claim has ended.
func (t *Table) IsAbsorbed(c Claim) bool {
	r := t.routes.Load()
	return r.claim(c.Shard) == Claim{} && r.isSuperseded(c)
}

// IsRetired reports whether the node's routes have had the shard, and have it no more.
func (s *Shard) IsRetired() bool {
	if s.table == nil {
		return false
	}
	r := s.table.routes.Load()
	return r.reshaped && int(s.ID) < len(r.byID) && r.claim(s.ID) == Claim{}
}

// Retired lists the shards that were absorbed since the node began.
func (t *Table) Retired() (all []*Shard) {
	if r := t.routes.Load(); r != nil {
		all = slices.DeleteFunc(slices.Clone(r.byID), func(s *Shard) bool { return s == nil || r.claim(s.ID) != Claim{} })
	}
	return all
}

// WatchSplits returns a channel that is told when a split or a merge was learned, or has come to a replica here. Call it before the first.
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

// Shards lists the shards that are known here in the order of their numbers, the control group first; none before NewRoutes.
// The slice must not be written to.
func (t *Table) Shards() []*Shard {
	if r := t.routes.Load(); r != nil {
		return r.shards
	}
	return nil
}

// Numbered returns the shard of a number, which may be retired; nil if none is known here.
func (t *Table) Numbered(id ShardID) *Shard {
	if r := t.routes.Load(); r != nil && int(id) < len(r.byID) {
		return r.byID[id]
	}
	return nil
}

// Claims lists the slots of all shards as far as they are known here; nil while no split or merge is. It must not be written to.
func (t *Table) Claims() []Claim {
	if r := t.routes.Load(); r != nil && r.reshaped {
		return r.claims
	}
	return nil
}

// FirstShard returns the shard that had a subject when the cluster was formed. No split or merge changes that.
func (t *Table) FirstShard(subject record.Subject) ShardID {
	slot := int(subject.Slot())
	if slot == int(record.ControlSlot) {
		return 0
	}
	return ShardID(((slot+1)*t.routes.Load().first + record.Slots - 1) / record.Slots) // the inverse of SlotsOf
}

// Claim is what the node's routes say of the shard. Its replica here may be before or behind that. It is zero for
// a retired one.
func (s *Shard) Claim() Claim {
	if s.table == nil {
		return Claim{Shard: s.ID, Low: s.Slots.Low, High: s.Slots.High}
	}
	return s.table.routes.Load().claim(s.ID)
}

// follow returns the shard to ask after this one has said ErrMoved of a subject. That may be the same one, which is then asked
// for a linearizable view: a replica that lacks a merge does not have the slots yet. since is when the request first met ErrMoved,
// and is set then.
func (s *Shard) follow(ctx context.Context, subject record.Subject, since *time.Time) (*Shard, error) {
	now := s.Host.Clock.Base.Now()
	first := since.IsZero()
	if first {
		*since = now
	} else if now.Sub(*since) > LeaderPatience {
		return s, Retry(ErrUnavailable, time.Second)
	}
	if r := s.Held.Load(); first && r != nil && r.State.Bounds().Generation < s.Claim().Generation {
		return s.table.ShardOf(subject), nil
	}
	err := s.awaitRoutes(ctx, func(asked int) bool {
		return s.table.ShardOf(subject) != s || s.Host.Clock.Base.Now().Sub(now) > followPatience && asked >= len(s.Away())
	})
	return s.table.ShardOf(subject), err
}

const (
	// askPatience is how long a node is given to say what it knows of splits and merges.
	askPatience = 500 * time.Millisecond
	// followPatience is how long a request waits for other routes before it asks the same shard again.
	followPatience = 50 * time.Millisecond
)

// awaitRoutes returns when a split or a merge is known here that one of the shard's replicas has met. It asks those replicas, so
// requests do not depend on the control group. known is told how often it has.
func (s *Shard) awaitRoutes(ctx context.Context, known func(asked int) bool) error {
	ctx, cancel := context.WithTimeout(ctx, LeaderPatience)
	defer cancel()
	for attempt, wait := 0, leaderSoon; !known(attempt); attempt, wait = attempt+1, min(2*wait, LeaderPoll) {
		if away := s.Away(); len(away) > 0 {
			asking, cancel := context.WithTimeout(ctx, askPatience)
			var said SplitAnswer
			if s.Host.Ask(asking, away[attempt%len(away)].server, CallSplit, SplitRequest{}, &said) == nil {
				s.table.Learn(said.Claims...)
			}
			if cancel(); known(attempt + 1) {
				break
			}
		}
		select {
		case <-s.Host.Clock.Base.After(wait):
		case <-ctx.Done():
			return Retry(ErrUnavailable, time.Second)
		}
	}
	return nil
}
