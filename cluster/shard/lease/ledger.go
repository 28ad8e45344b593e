package lease

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// Group is a leader's knowledge of its raft group. Its methods only return what is already known.
type Group interface {
	Members() Members
	// Match returns the index up to which a server has acknowledged the log of the term's leader, or 0.
	Match(server raft.ServerID, term uint64) uint64
	// LastHeard returns the latest time, on the leader's clock, at which a voter can have heard from a server before
	// the voter entered term. It returns false if that is unknown.
	LastHeard(voter, server raft.ServerID, term uint64) (time.Time, bool)
}

// Election describes the beginning of a leader's term.
type Election struct {
	Leader raft.ServerID
	Term   uint64
	// LeasesUnused means that no earlier leader can have granted a lease.
	LeasesUnused bool
	// Reshaped means that the shard results from a split or a merge.
	Reshaped bool
}

// firstTerm is the first term that can have a leader. Term 1 only holds a group's initial configuration.
const firstTerm = 2

// Ledger records the leases that a leader must honour. The zero value has begun no term.
//
// The caller must serialise all calls, and must not call Grant between Limit and the resulting advance of the visible
// index.
type Ledger struct {
	leader raft.ServerID
	term   uint64
	// earlier is the latest expiry of any lease from a previous leader, or zero if there is none.
	earlier time.Time
	// expiries holds the end of each server's last lease of this term.
	expiries map[raft.ServerID]time.Time
}

// Term returns the latest term that has begun.
func (l *Ledger) Term() uint64 { return l.term }

// Begin starts a term that the leader won before now, unless that or a later one has begun. Leases from earlier terms
// expire within LeaderDuration, because they were requested before a majority entered this term.
func (l *Ledger) Begin(e Election, now time.Time) {
	if e.Term <= l.term {
		return
	}
	*l = Ledger{leader: e.Leader, term: e.Term, expiries: map[raft.ServerID]time.Time{}}
	// Requests are waiting for the first leader after a split, which has no predecessor.
	isFirst := e.Reshaped && e.Term == firstTerm
	if !e.LeasesUnused && !isFirst {
		l.earlier = now.Add(LeaderDuration)
	}
}

// Grant records a lease for a request that arrived before now, and reports whether it is allowed.
func (l *Ledger) Grant(to raft.ServerID, term uint64, members Members, now time.Time) bool {
	if term != l.term || !members.MayHold(to) {
		return false
	}
	l.expiries[to] = now.Add(LeaderDuration)
	return true
}

// Expiry returns the end of the last lease that a server was granted in this term, or zero.
func (l *Ledger) Expiry(server raft.ServerID) time.Time { return l.expiries[server] }

// Count returns the number of this term's leases that have not expired.
func (l *Ledger) Count(now time.Time) (count int) {
	for _, until := range l.expiries {
		if now.Before(until) {
			count++
		}
	}
	return count
}

// IsEmpty reports whether no lease is recorded or assumed, in which case Limit allows every index.
func (l *Ledger) IsEmpty() bool { return l.earlier.IsZero() && len(l.expiries) == 0 }

// Limit returns the highest index, up to applied, that may be visible in the ledger's term. If that is less than
// applied, retry is the first expiry among the leases that are in the way.
func (l *Ledger) Limit(applied uint64, g Group, now time.Time) (limit uint64, retry time.Time) {
	limit = applied
	honour := func(match uint64, until time.Time) {
		if match >= applied || !now.Before(until) {
			return
		}
		limit = min(limit, match)
		if retry.IsZero() || until.Before(retry) {
			retry = until
		}
	}
	for server, until := range l.expiries {
		honour(g.Match(server, l.term), until)
	}
	if !now.Before(l.earlier) {
		l.earlier = time.Time{}
		return limit, retry
	}
	members := g.Members()
	if members.SinceRemoval < LeaderDuration {
		honour(0, l.earlier) // the removed server may hold a lease, and receives no entries
	}
	for _, s := range members.Servers {
		if s.ID != l.leader {
			honour(g.Match(s.ID, l.term), l.earlierExpiry(s.ID, members, g))
		}
	}
	return limit, retry
}

// earlierExpiry returns the time by which a member's leases from earlier terms have expired.
//
// A holder times a lease from before it asks a majority of the voters, directly, whether they are in the leader's term.
// Any majority of reports includes one of those voters, which heard the query before it entered a later term.
func (l *Ledger) earlierExpiry(holder raft.ServerID, members Members, g Group) time.Time {
	// A majority of earlier voters may have confirmed the lease, and need not overlap a majority of these.
	if !members.Committed || members.SinceChange < LeaderDuration {
		return l.earlier
	}
	var heard []time.Time
	voters := 0
	for _, s := range members.Servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		if at, known := g.LastHeard(s.ID, holder, l.term); known && s.ID != holder {
			heard = append(heard, at)
		}
	}
	majority := voters/2 + 1
	if len(heard) < majority {
		return l.earlier
	}
	slices.SortFunc(heard, time.Time.Compare)
	if end := heard[majority-1].Add(LeaderDuration); end.Before(l.earlier) {
		return end
	}
	return l.earlier
}
