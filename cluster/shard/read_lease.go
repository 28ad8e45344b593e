package shard

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/consensus"
	"vertebra/storage/record"
)

// A read lease is a proof of leadership that lasts. Whoever has one answers linearizable reads
// without asking anybody: while it lasts, nothing becomes visible anywhere that is not in the
// log here. The leader that gave it sees to that (lease_grants.go), and so does every later one.
//
// It is asked for with the question that a read asks anyway, and only where reads come, so that
// writes wait for no replica that is not read; lease_demand.go says when it pays.
// docs/operations.md says what it assumes of clocks.

const (
	// LeaseHeld is how long a lease lasts for its holder, from when it asked; LeaseGiven for the
	// leader that gave it, from when it answered, and for a new leader, which cannot know. Clocks may run
	// at rates that differ by a half. Shorter ones would end between data centres before they are
	// renewed; longer ones hold up writes for longer when a node is lost.
	LeaseHeld = 320 * time.Millisecond
	// LeaseGiven is for how long the leader heeds a lease.
	LeaseGiven = 480 * time.Millisecond
	// LeaseRenewed is the age at which a read has a lease renewed, beside itself.
	LeaseRenewed = 100 * time.Millisecond
	// leaseWanted is how soon a read must follow another for a lease to be worth its price.
	leaseWanted = time.Second
	// leasePatience is how long a read waits for an entry in the log to become visible, before it
	// asks the leader for what is.
	leasePatience = 50 * time.Millisecond
	// leaseMargin is how long before its end a lease is to be renewed at the latest.
	leaseMargin = 50 * time.Millisecond
)

// lease is a replica's read lease.
type lease struct {
	// Touched is nil where no leases are taken.
	Touched *Touched
	Held    atomic.Pointer[HeldLease]
	// asked is the uptime of the last linearizable read, and wanted until when a lease is, on a node that always takes them.
	asked, wanted atomic.Int64
	// demand decides on the other nodes.
	demand leaseDemand
}

// HeldLease is never changed.
type HeldLease struct {
	Since time.Time // the question was sent
	// term is the one that this node leads, if it gave the lease to itself; 0 else.
	term uint64
}

// Lasts reports whether the lease is good at a time.
func (h *HeldLease) Lasts(now time.Time) bool { return h != nil && passed(h.Since, now) < LeaseHeld }

// hold takes a lease that somebody gave to a question sent at a time.
func (l *lease) hold(since time.Time, term uint64) {
	if have := l.Held.Load(); have == nil || have.Since.Before(since) {
		l.Held.Store(&HeldLease{since, term})
	}
}

// wholeShard is what a search reads, where a record is in one slot.
const wholeShard record.Slot = record.ControlSlot

// leased returns true when by a lease everything is visible here that was acknowledged before
// the call, of a slot or of the whole shard.
//
// What is visible may rise after that: it only has to hold at one moment between question and
// answer. So the lease may end, or the process stand still, before the state is read.
func (r *Replica) leased(ctx context.Context, slot record.Slot) bool {
	if !r.Lease.isTaken(r.Host) {
		return false
	}
	now := r.Clock.Base.Now()
	r.Lease.countRead(r.Host, now)
	held := r.Lease.Held.Load()
	if !held.Lasts(now) {
		return false
	}
	if now.Sub(held.Since) > LeaseRenewed {
		r.Pull()
	}
	if held.term != 0 {
		return r.leads(held)
	}
	need := r.Lease.Touched.Newest(slot)
	if r.Visible.Load() >= need {
		return true
	}
	patient, cancel := context.WithTimeout(ctx, leasePatience)
	defer cancel()
	return r.Visible.Wait(patient, need) == nil
}

// isTaken reports whether the replica takes a lease when it wants one.
func (l *lease) isTaken(h *Host) bool { return l.Touched != nil && h.ReadLeases.Begun.Load() }

// countRead notes that a linearizable read came.
func (l *lease) countRead(h *Host, now time.Time) {
	if !h.ReadLeases.Always {
		l.demand.reads.Add(1)
		return
	}
	uptime := h.Uptime(now)
	if before := l.asked.Load(); uptime-time.Duration(before) > LeaseRenewed/10 { // not by each: all cores write it
		l.asked.Store(int64(uptime))
		if before != 0 && uptime-time.Duration(before) < leaseWanted {
			l.wanted.Store(int64(uptime + leaseWanted))
		}
	}
}

// awaitRenewal is called after a refresh that began at a time. If that brought a lease which would end before the answer to the node's
// next regular pull, it waits until the lease is to be renewed and returns true. So a far replica keeps its lease between reads.
func (l *lease) awaitRenewal(r *Replica, began time.Time) bool {
	held := l.Held.Load()
	if held == nil || held.Since.Before(began) {
		return false
	}
	took := r.Clock.Base.Now().Sub(held.Since)
	if PullEvery+took+leaseMargin < LeaseHeld {
		return false
	}
	select {
	case <-r.Clock.Base.After(max(0, LeaseRenewed-took)):
		return true
	case <-r.Ctx.Done():
		return false
	}
}

// leads reports whether this node decides what becomes visible, by a lease that it gave itself and
// that lasted when the question came. Another that leads by now has not shown anything: it waits
// until the lease has ended, or until this node has its log, and with that its term.
func (r *Replica) leads(held *HeldLease) bool {
	term, _, leading := r.Tenure()
	return leading && term == held.term
}

// covers reports whether whoever shows so much can answer any question at a time, and waits for
// nothing.
func (l *lease) covers(now time.Time, visible uint64) bool {
	return l.Touched != nil && l.Held.Load().Lasts(now) && visible >= l.Touched.Last.Load()
}

// wantsLease reports whether to ask for one. A replica that was away is sent nothing for a while, since
// raft tries it ever more rarely: with a lease it would hold up the next writes.
func (r *Replica) wantsLease(now time.Time) bool {
	if !r.Lease.isTaken(r.Host) || !r.Lease.Touched.follows.Load() || r.Host.Retiring.Load() {
		return false
	}
	uptime := r.Host.Uptime(now)
	wanted := uptime < time.Duration(r.Lease.wanted.Load())
	if !r.Host.ReadLeases.Always {
		wanted = r.Lease.demand.pays(uptime, r.Established())
	}
	return wanted && r.MayBeLeased(r.Group().Members())
}

// MayBeLeased reports whether leases of a shard can be given: every server that could lead it next
// must know that there are any. What is not committed yet may name others.
func (r *Replica) MayBeLeased(members consensus.Members) bool {
	return members.Committed && r.Host.Places.Leases(members.Servers)
}

// leadOn keeps what a proof of leadership was as a lease, if there may be one: from a moment
// before the question.
func (r *Replica) leadOn(asked time.Time, term uint64) {
	if !r.wantsLease(asked) {
		return
	}
	// Looked up after the question: one that was removed meanwhile has no lease.
	if members := r.Group().Members(); r.MayBeLeased(members) && hasServer(members.Servers, r.Server) {
		r.Lease.hold(asked, term)
	}
}

func hasServer(servers []raft.Server, id string) bool {
	return slices.ContainsFunc(servers, func(s raft.Server) bool { return string(s.ID) == id })
}
