package shard

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/cespare/xxhash/v2"

	"vertebra/cluster/base"
	"vertebra/cluster/shard/reach"
)

// elect starts an election if the voters' reports make this replica the successor of its leader.
func (w *leaderWatch) elect(ctx context.Context, r *Replica, leader string) {
	own := r.electionReport()
	in := w.follow(leader, r.Shard, own.Term)
	voters := w.survey.add(r.Shard, leader)
	if in.stood[r.Shard] == own.Term || !slices.Contains(voters, r.Server) {
		return
	}
	others := slices.DeleteFunc(slices.Clone(voters), func(v string) bool { return v == r.Server || v == leader })
	b := reach.Ballot{Own: own.voter(true, rankOf(r.Server, r.ID)), Voters: len(voters)}
	var stands bool
	switch own.Leader {
	case leader:
		stands = w.firstBallot(b, r, in, leader, others).ShouldStand()
	case "":
		stands = w.secondBallot(b, r, leader, others).ShouldTakeOver()
	}
	if !stands {
		return
	}
	in.stood[r.Shard] = own.Term // a second trigger could depose the winner of the first
	if r.Group().Membership.TriggerElection(ctx, r.Server) == nil {
		w.host.Counts.failovers.Inc()
		w.host.Log.Warn("starting an election because the leader is silent", "shard", r.ID, "leader", leader)
	}
}

// firstBallot completes the ballot of a replica that still follows the silent leader.
func (w *leaderWatch) firstBallot(b reach.Ballot, r *Replica, in *incident, leader string, others []string) reach.Ballot {
	b.Late = w.overdue(leader)
	if w.isErratic(leader) {
		b.Late = max(b.Late, 0)
	}
	// An erratic leader still delivers entries. If two voters each compared their new entries with the other's earlier
	// report, both would stand, and the split vote would have to wait for raft's timer.
	grew := in.noteLog(r.Shard, b.Own.Last, w.host.Clock.Base.Now())
	for _, voter := range others {
		report := w.survey.recent(voter)
		if report != nil && report.Shards[r.ID].Term != 0 && !report.asked.Before(grew) {
			// If that voter has been silent too, the fault is this node's or the whole network's.
			contact := report.Servers[leader]
			agrees := contact.Erratic && w.history.IsSteady(w.uptime(), voter)
			in.mayElect = in.mayElect || agrees
			b.Others = append(b.Others, report.Shards[r.ID].voter(contact.Doubts || agrees, rankOf(voter, r.ID)))
		} else if !w.doubts(voter) {
			b.Awaited++
		}
	}
	return b
}

// secondBallot completes the ballot of a replica that has left the silent leader for an election.
func (w *leaderWatch) secondBallot(b reach.Ballot, r *Replica, leader string, others []string) reach.Ballot {
	// A candidate may be about to win, and another trigger would then depose it.
	b.Own.MayStand = r.Group().IsFollower() && r.mayStandAfter(leaderTerm{leader, b.Own.Term - 1})
	for _, voter := range others {
		if report := w.survey.recent(voter); report != nil {
			of := report.Shards[r.ID]
			b.Others = append(b.Others, of.voter(of.Leader == "", rankOf(voter, r.ID)))
		}
	}
	return b
}

// rankOf orders a shard's voters. The order differs between shards, which spreads the new leaders.
func rankOf(server string, id base.ShardID) uint64 {
	return xxhash.Sum64String(server + strconv.Itoa(int(id)))
}

// logEnd is the last index of a log. If set, since is when the log was seen to reach it.
type logEnd struct {
	index uint64
	since time.Time
}

// noteLog records the end of a shard's log, and returns when that last changed during the incident.
func (in *incident) noteLog(s *Shard, index uint64, now time.Time) time.Time {
	end, known := in.logs[s]
	if known && end.index != index {
		end.since = now
	}
	end.index = index
	in.logs[s] = end
	return end.since
}
