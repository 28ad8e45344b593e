package shard

import (
	"context"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"vertebra/consensus/pacing"
)

const (
	// incidentPoll is the interval between checks while a leader is in doubt.
	incidentPoll = 10 * time.Millisecond
	// incidentTime is how long after its limit a silent leader is followed. By then raft's timer has fired, and the
	// transport has closed the connection.
	incidentTime = 2 * time.Second
	// maxWakeDelay is how late a check may start before this node counts as paused or starved.
	maxWakeDelay = 50 * time.Millisecond
)

// failover replaces a silent node's leaders without waiting for raft's timers, in these steps:
//
//  1. A leader that has been silent for nearly its limit (see [overdue]) is in doubt. This costs no messages.
//  2. The survey asks the voters of its shards whether they doubt it too, and how far their logs reach.
//  3. At the limit, the voter with the best log starts an election if a majority agrees (see [ballot.shouldStand]).
//  4. Every node abandons its calls to the silent node. A node without a replica finds the new leader in the reports.
//
// Raft tolerates any election, so no step affects correctness. If one fails, raft's timer elects a leader.
type failover struct {
	host   *Host
	survey survey
	// Only the goroutine of [Table.WatchLeaders] writes the remaining fields. due is the uptime of its next check, and
	// resumed that of the last check that started late.
	due, resumed atomic.Int64
	// replaced lists the silent servers that have lost a leadership.
	replaced atomic.Pointer[[]string]
}

// overdue applies [overdue] to a server. A node that was paused has yet to read what its peers sent meanwhile, and may
// have shared the pause with them, so it counts their silence from when it resumed.
func (f *failover) overdue(server string) time.Duration {
	now := f.uptime()
	attentive := now - time.Duration(f.resumed.Load())
	if f.isLate(now) {
		attentive = 0
	}
	return overdue(f.host.Peers.Contact(server), attentive, f.host.ElectionTimeout)
}

func (f *failover) uptime() time.Duration { return f.host.Uptime(f.host.Clock.Base.Now()) }

// isLate reports whether the next check should have started well before an uptime.
func (f *failover) isLate(uptime time.Duration) bool {
	return uptime-time.Duration(f.due.Load()) > maxWakeDelay
}

// doubts reports whether a server is near or past its limit.
func (f *failover) doubts(server string) bool { return f.overdue(server) >= -doubtLead }

// isReplaced reports whether a server is silent and has just lost a leadership. It takes no lock.
func (f *failover) isReplaced(server string) bool {
	replaced := f.replaced.Load()
	return replaced != nil && slices.Contains(*replaced, server)
}

// leaderWatch is the state of [Table.WatchLeaders].
type leaderWatch struct {
	*failover
	incidents map[string]*incident
	// late caches each leader's result of overdue during one check.
	late map[string]time.Duration
}

// incident is the silence of one leader.
type incident struct {
	// terms holds the shards that it led, each with the local replica's term, or 0 if there is no replica.
	terms map[*Shard]uint64
	// stood holds the term in which this node last started an election for a shard.
	stood    map[*Shard]uint64
	replaced bool
}

// WatchLeaders replaces the leaders that fall silent, and moves waiting requests to their successors, until ctx is done.
func (t *Table) WatchLeaders(ctx context.Context) {
	w := leaderWatch{&t.Host.failover, map[string]*incident{}, map[string]time.Duration{}}
	clock := t.Host.Clock.Base
	for {
		if now := w.uptime(); w.isLate(now) {
			w.resumed.Store(int64(now))
		}
		soonest := w.check(ctx, t.Shards())
		pause := untilTick(clock.Now(), Tick)
		if soonest+incidentPoll < pause { // otherwise share the wake-up with the node's other periodic work
			pause = soonest
		}
		w.due.Store(int64(w.uptime() + pause))
		if !pacing.SleepOn(ctx, clock, pause) {
			return
		}
	}
}

// check inspects the leader of every shard, and returns how soon another check is needed.
func (w *leaderWatch) check(ctx context.Context, shards []*Shard) (soonest time.Duration) {
	clear(w.late)
	soonest = Tick
	for _, s := range shards {
		leader := s.Leader()
		if leader == "" || leader == w.host.Server {
			continue
		}
		late, known := w.late[leader]
		if !known {
			late = w.overdue(leader)
			w.late[leader] = late
		}
		switch r := s.openReplica(); {
		case late > incidentTime:
		case r != nil && late >= -doubtLead:
			w.elect(ctx, r, leader, late)
		case r != nil:
			soonest = min(soonest, -doubtLead-late)
		case late >= 0: // without a replica there are no heartbeats, so shorter silences are normal
			w.findSuccessor(s, leader)
		}
	}
	w.releaseRequests()
	if len(w.incidents) > 0 {
		return incidentPoll
	}
	return soonest
}

// follow adds a shard to the incident of its leader.
func (w *leaderWatch) follow(leader string, s *Shard, term uint64) *incident {
	in := w.incidents[leader]
	if in == nil {
		in = &incident{terms: map[*Shard]uint64{}, stood: map[*Shard]uint64{}}
		w.incidents[leader] = in
	}
	if _, listed := in.terms[s]; !listed {
		in.terms[s] = term
	}
	return in
}

// elect starts an election if the voters' reports make this replica the successor of its leader.
func (w *leaderWatch) elect(ctx context.Context, r *Replica, leader string, late time.Duration) {
	own := r.electionReport()
	in := w.follow(leader, r.Shard, own.Term)
	voters := w.survey.add(r.Shard)
	if own.Leader != leader || in.stood[r.Shard] == own.Term || !slices.Contains(voters, r.Server) {
		return
	}
	b := ballot{own: voterState{own, true, rankOf(r.Server, r.ID)}, voters: len(voters), late: late}
	for _, voter := range voters {
		if voter == r.Server || voter == leader {
			continue
		}
		if report := w.survey.recent(voter); report != nil && report.Shards[r.ID].Term != 0 {
			state := voterState{report.Shards[r.ID], report.Servers[leader].Doubts, rankOf(voter, r.ID)}
			b.others = append(b.others, state)
		} else if !w.doubts(voter) {
			b.awaited++
		}
	}
	if !b.shouldStand() {
		return
	}
	in.stood[r.Shard] = own.Term // a second trigger could depose the winner of the first
	if r.Group().Membership.TriggerElection(ctx, r.Server) == nil {
		w.host.Counts.failovers.Inc()
		w.host.Log.Warn("starting an election because the leader is silent", "shard", r.ID, "leader", leader)
	}
}

// rankOf orders a shard's voters. The order differs between shards, which spreads the new leaders.
func rankOf(server string, id ShardID) uint64 {
	return xxhash.Sum64String(server + strconv.Itoa(int(id)))
}

// findSuccessor sets the leader hint of a shard without a local replica, once its replicas report a new leader.
func (w *leaderWatch) findSuccessor(s *Shard, leader string) {
	in := w.follow(leader, s, 0)
	var newest replicaReport
	for _, server := range w.survey.add(s) {
		report := w.survey.recent(server)
		if report == nil {
			continue
		}
		if of := report.Shards[s.ID]; of.Term > newest.Term || of.Term == newest.Term && of.Leader != "" {
			newest = of
		}
	}
	if newest.Leader != "" && newest.Leader != leader {
		s.SetLeaderHint(newest.Leader)
		in.replaced = true
	}
}

// releaseRequests abandons the calls to each silent server that has lost a leadership, and ends the incidents that are
// over. It does not act on this node's doubt alone, because the server may only be busy.
func (w *leaderWatch) releaseRequests() {
	if len(w.incidents) == 0 {
		return
	}
	var replaced []string
	for server, in := range w.incidents {
		if late := w.overdue(server); late < -doubtLead || late > incidentTime {
			delete(w.incidents, server)
			continue
		}
		for s, term := range in.terms {
			if r := s.openReplica(); r != nil && term != 0 && r.Group().Term() > term {
				in.replaced = true
			}
		}
		if in.replaced {
			replaced = append(replaced, server)
		}
	}
	w.replaced.Store(&replaced)
	for _, server := range replaced {
		w.host.Peers.Abandon(server)
	}
}
