package reach

import (
	"cmp"
	"time"
)

// Voter is what a voter has reported about a shard whose leader is silent.
type Voter struct {
	// Last is the index of its last log entry.
	Term, Last uint64
	MayStand   bool
	// Doubts means that the leader is in doubt at that voter too.
	Doubts bool
	// Rank decides between equal logs.
	Rank uint64
}

// Ballot is one voter's knowledge of a shard whose leader is silent.
type Ballot struct {
	Own    Voter
	Others []Voter
	// Voters is the size of the configuration. Awaited counts its voters that are not in doubt but have not reported.
	Voters, Awaited int
	// Late is the result of [Limits.Overdue] at this voter.
	Late time.Duration
}

// ShouldStand reports whether the voter should start an election. It needs a majority that doubts the leader and would
// vote for it. All voters apply the same order to the same reports, so that only one of them stands.
func (b Ballot) ShouldStand() bool {
	patient := b.Late < patience
	if b.Late < 0 || !b.Own.MayStand || patient && b.Awaited > 0 {
		return false
	}
	votes := 1
	for _, v := range b.Others {
		better := cmp.Or(cmp.Compare(v.Last, b.Own.Last), cmp.Compare(v.Rank, b.Own.Rank)) > 0
		switch {
		case v.Term > b.Own.Term: // an election has begun
			return false
		case v.Term < b.Own.Term:
		case better && v.MayStand && (v.Doubts || patient):
			return false
		case v.Doubts && v.Last <= b.Own.Last:
			votes++
		}
	}
	return votes > b.Voters/2
}

// ShouldTakeOver reports whether the voter should start a second election, because its log has overtaken that of the
// first candidate. Own and Others are in the term of the first election, and Doubts means that a voter knows no leader.
// The candidate cannot win this voter's vote, and its own election lasts until raft's timer fires.
func (b Ballot) ShouldTakeOver() bool {
	if !b.Own.MayStand {
		return false
	}
	votes := 1
	for _, v := range b.Others {
		switch {
		case v.Term < b.Own.Term:
		case v.Term > b.Own.Term, !v.Doubts, v.Last >= b.Own.Last:
			return false
		default:
			votes++
		}
	}
	return votes > b.Voters/2
}
