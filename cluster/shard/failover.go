package shard

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"vertebra/consensus/pacing"
	"vertebra/consensus/transport"
)

const (
	// incidentPoll is the interval between checks while a leader is in doubt.
	incidentPoll = 10 * time.Millisecond
	// incidentTime is how long after its limit a silent leader is followed closely. By then raft's timer has fired, and
	// the transport has closed the connection.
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
//  5. If a voter still hears the leader, only the link has failed. Calls go through that voter until the leader is
//     heard again, or leads no more.
//
// Raft tolerates any election, so no step affects correctness. If one fails, raft's timer elects a leader.
type failover struct {
	host   *Host
	survey survey
	// Only the goroutine of [Table.WatchLeaders] writes the remaining fields. due is the uptime of its next check, and
	// resumed that of the last check that started late.
	due, resumed atomic.Int64
	latest       atomic.Pointer[verdict]
}

// verdict is the immutable result of a check.
type verdict struct {
	// silent lists the servers that do not respond, and replaced those of them that have just lost a leadership.
	silent, replaced []string
	// relays has the voter through which a silent leader can be reached.
	relays map[string]string
	// urgent means that an incident has just begun.
	urgent bool
}

// verdict returns the result of the last check. It takes no lock.
func (f *failover) verdict() verdict {
	if v := f.latest.Load(); v != nil {
		return *v
	}
	return verdict{}
}

// Relay returns the voter through which calls to a silent leader should go, or "" for the direct link.
func (h *Host) Relay(server string) string { return h.failover.verdict().relays[server] }

// overdue applies [overdue] to a server. A node that was paused has yet to read what its peers sent meanwhile, and may
// have shared the pause with them, so it counts their silence from when it resumed.
func (f *failover) overdue(server string) time.Duration {
	return f.lateness(f.host.Peers.Contact(server))
}

// unresponsive is like overdue, but also counts the time for which a server that can be heard has ignored this node.
// It is negative for a server that has never been connected.
func (f *failover) unresponsive(server string) time.Duration {
	c := f.host.Peers.Contact(server)
	if !c.Known {
		return -silenceLimit
	}
	c.Silence = max(c.Silence, c.Ignored)
	return f.lateness(c)
}

func (f *failover) lateness(c transport.Contact) time.Duration {
	now := f.uptime()
	attentive := now - time.Duration(f.resumed.Load())
	if f.isLate(now) {
		attentive = 0
	}
	return overdue(c, attentive, f.host.ElectionTimeout)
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
	return slices.Contains(f.verdict().replaced, server)
}

// leaderWatch is the state of [Table.WatchLeaders].
type leaderWatch struct {
	*failover
	incidents map[string]*incident
	// late caches each leader's result of unresponsive during one check.
	late map[string]time.Duration
}

// incident is the silence of one leader.
type incident struct {
	// terms holds the shards that it led, each with the local replica's term, or 0 if there is no replica.
	terms map[*Shard]uint64
	// stood holds the term in which this node last started an election for a shard.
	stood    map[*Shard]uint64
	replaced bool
	// If set, relay is a voter that hears the leader. leads means that this check has met a shard that it still leads.
	relay string
	leads bool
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
		if s.openReplica() != nil && s.Follows(leader) {
			s.SetLeaderHint(leader) // raft forgets a leader that it cannot hear
		}
		late, known := w.late[leader]
		if !known {
			late = w.unresponsive(leader)
			w.late[leader] = late
		}
		switch r := s.openReplica(); {
		case r == nil, late > incidentTime: // without a replica there are no heartbeats, so short silences are normal
		case late >= -doubtLead:
			w.elect(ctx, r, leader, w.overdue(leader))
		default:
			soonest = min(soonest, -doubtLead-late)
		}
		if late >= 0 {
			w.findRoute(s, leader, late)
		}
	}
	if w.publish().urgent {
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
	voters := w.survey.add(r.Shard, leader)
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

// findRoute learns from the voters' reports who leads a shard, and which of them still hears its silent leader. When a
// data centre is lost, one voter notices before another, so a relay must wait for rivalPatience.
func (w *leaderWatch) findRoute(s *Shard, leader string, late time.Duration) {
	in := w.follow(leader, s, 0)
	in.leads = true
	var newest replicaReport
	for _, voter := range w.survey.add(s, leader) {
		report := w.survey.recent(voter)
		if report == nil || voter == leader {
			continue
		}
		of := report.Shards[s.ID]
		if of.Term > newest.Term || of.Term == newest.Term && of.Leader != "" {
			newest = of
		}
		contact, asked := report.Servers[leader]
		switch reaches := asked && !contact.Doubts && !contact.Ignored; {
		case !reaches && in.relay == voter:
			in.relay = ""
		case reaches && in.relay == "" && of.Leader == leader && late >= rivalPatience:
			in.relay = voter
		}
	}
	if newest.Leader != "" {
		s.SetLeaderHint(newest.Leader)
		in.replaced = in.replaced || newest.Leader != leader
	}
}

// publish ends the incidents that are over, and abandons the calls to each silent server that has a relay or has lost a
// leadership. It does not act on this node's doubt alone, because the server may only be busy.
func (w *leaderWatch) publish() *verdict {
	v := &verdict{relays: map[string]string{}}
	v.silent = slices.DeleteFunc(w.host.Peers.Others(), func(server string) bool { return w.unresponsive(server) < 0 })
	for server, in := range w.incidents {
		late := w.unresponsive(server)
		recent := late <= incidentTime
		if late < -doubtLead || !recent && !in.leads {
			delete(w.incidents, server)
			continue
		}
		for s, term := range in.terms {
			if r := s.openReplica(); r != nil && term != 0 && r.Group().Term() > term {
				in.replaced = true
			}
		}
		if !in.leads || w.unresponsive(in.relay) >= 0 {
			in.relay = ""
		}
		if in.relay != "" {
			v.relays[server] = in.relay
		} else if in.replaced && recent {
			v.replaced = append(v.replaced, server)
		}
		in.leads = false
		v.urgent = v.urgent || recent
	}
	w.latest.Store(v)
	for _, server := range slices.Concat(v.replaced, slices.Sorted(maps.Keys(v.relays))) {
		w.host.Peers.Abandon(server)
	}
	return v
}
