package lease

import (
	"slices"

	"github.com/hashicorp/raft"
)

// Ledger records the excuses that a leader has received in its term. The caller must serialise all calls.
type Ledger struct {
	leader raft.ServerID
	term   uint64
	voters map[raft.ServerID]*excuses
}

// excuses holds the index up to which one voter has excused each server.
type excuses struct {
	// named has the servers whose index may be below that of all others.
	named  map[raft.ServerID]uint64
	others uint64
}

// of returns a server's index. e may be nil.
func (e *excuses) of(server raft.ServerID) uint64 {
	if e == nil {
		return 0
	}
	if index, named := e.named[server]; named {
		return index
	}
	return e.others
}

// NewLedger returns the ledger for a leader's term.
func NewLedger(leader raft.ServerID, term uint64) Ledger {
	return Ledger{leader: leader, term: term, voters: map[raft.ServerID]*excuses{}}
}

// Term returns the ledger's term.
func (l *Ledger) Term() uint64 { return l.term }

// Note records that a voter had the log of a term's leader up to index, and afterwards listed its holders. Each such
// report stays true, so their order does not matter.
func (l *Ledger) Note(voter raft.ServerID, term, index uint64, holders Holders) {
	if term != l.term || holders.Unknown {
		return
	}
	e := l.voters[voter]
	if e == nil {
		e = &excuses{named: map[raft.ServerID]uint64{}}
		l.voters[voter] = e
	}
	for server, excused := range e.named {
		switch {
		case slices.Contains(holders.Servers, server):
		case index >= e.others:
			delete(e.named, server)
		default:
			e.named[server] = max(excused, index)
		}
	}
	for _, server := range holders.Servers {
		e.named[server] = e.of(server)
	}
	e.others = max(e.others, index)
}

// Limit returns the highest index, up to applied, that may be visible. log must be from the ledger's term, and match
// returns the index up to which a server has acknowledged it.
func (l *Ledger) Limit(applied uint64, log Log, match func(raft.ServerID) uint64) uint64 {
	members := log.Members
	limit := min(applied, l.excused("", members.Voters)) // "" stands for the servers that no voter has named
	for _, e := range l.voters {
		for holder := range e.named { // it may no longer be a member
			if holder != l.leader {
				limit = min(limit, max(match(holder), l.excused(holder, members.Voters)))
			}
		}
	}
	return limit
}

// LimitAt is like Limit, but for visibility at one member alone. That member shows only entries that it has, so its
// acknowledgement is not needed. Every other holder still counts.
func (l *Ledger) LimitAt(member raft.ServerID, applied uint64, log Log, match func(raft.ServerID) uint64) uint64 {
	return l.Limit(applied, log, func(server raft.ServerID) uint64 {
		if server == member {
			return applied
		}
		return match(server)
	})
}

// excused returns the index up to which a majority has excused a server.
func (l *Ledger) excused(server raft.ServerID, voters []raft.ServerID) uint64 {
	indexes := make([]uint64, 0, 8)
	for _, voter := range voters {
		indexes = append(indexes, l.voters[voter].of(server))
	}
	slices.Sort(indexes)
	return indexes[(len(indexes)-1)/2]
}
