package shard

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"vertebra/cluster/shard/reach"
	"vertebra/consensus/pacing"
)

const (
	// incidentPoll is the interval between checks while a leader is in doubt.
	incidentPoll = 10 * time.Millisecond
	// incidentTime is how long after its limit a silent leader is followed closely. By then raft's timer has fired, and
	// the transport has closed the connection.
	incidentTime = 2 * time.Second
	// deposedTime is how long a request may still be waiting at a former leader. It is a request's default timeout.
	deposedTime = 10 * time.Second
	// maxWakeDelay is how late a check may start before this node counts as paused or starved.
	maxWakeDelay = 50 * time.Millisecond
)

// failover gathers the evidence for package reach, and acts on its decisions. It replaces a silent node's leaders without
// waiting for raft's timers, in these steps:
//
//  1. A leader that has been silent for nearly its limit, or is erratic, is in doubt. This costs no messages.
//  2. The survey asks the voters of its shards whether they doubt it too, and how far their logs reach.
//  3. At the limit, the voter with the best log starts an election if a majority agrees.
//  4. Every node abandons its calls to the silent node. A node without a replica finds the new leader in the reports.
//  5. If a voter still hears the leader, only the link has failed, and calls go through that voter.
//  6. A former leader that is silent or erratic may still hold calls, however this node learnt of its successor. They are
//     abandoned too.
//
// Raft tolerates any election, so no step affects correctness. If one fails, raft's timer elects a leader.
type failover struct {
	host    *Host
	survey  survey
	routes  reach.Table
	history reach.History
	// Only the goroutine of [Table.WatchLeaders] writes the remaining fields. due is the uptime of its next check, and
	// resumed that of the last check that started late.
	due, resumed atomic.Int64
	latest       atomic.Pointer[verdict]
}

// verdict is the immutable result of a check.
type verdict struct {
	// replaced lists the silent servers that have just lost a leadership.
	replaced []string
	// deposed lists the silent or erratic servers that have lost a leadership within deposedTime.
	deposed []string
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

// Route returns how a server is reached. It takes no lock.
func (h *Host) Route(server string) reach.Route { return h.failover.routes.Routes()[server] }

// Relay returns the peer through which calls to a server should go, or "" for the direct link. It takes no lock.
func (h *Host) Relay(server string) string { return h.Route(server).Via }

// ChooseRelay returns the best of some peers that reach a server, for a caller whose own call to it has failed. It
// returns "" if none will do.
func (h *Host) ChooseRelay(server string, witnesses []string) string {
	return h.failover.routes.Relay(server, witnesses, func(witness string) bool { return !h.Route(witness).Silent })
}

// overdue applies [reach.Limits.Overdue] to a server.
func (f *failover) overdue(server string) time.Duration {
	peers := f.host.Peers
	return f.limits().Overdue(reach.Contact(peers.Contact(server)), func() bool { return peers.IsBusy(server) })
}

// unresponsive applies [reach.Limits.Unresponsive] to a server.
func (f *failover) unresponsive(server string) time.Duration {
	return f.limits().Unresponsive(reach.Contact(f.host.Peers.Contact(server)))
}

// isErratic reports whether a server has lately been silent, without busy cores to explain it.
func (f *failover) isErratic(server string) bool {
	return f.history.IsErratic(f.uptime(), server) && !f.host.Peers.IsBusy(server)
}

// limits returns this node's present circumstances.
func (f *failover) limits() reach.Limits {
	limits := reach.Limits{ElectionTimeout: f.host.ElectionTimeout}
	if now := f.uptime(); !f.isLate(now) {
		limits.Attentive = now - time.Duration(f.resumed.Load())
	}
	return limits
}

func (f *failover) uptime() time.Duration { return f.host.Uptime(f.host.Clock.Base.Now()) }

// isLate reports whether the next check should have started well before an uptime.
func (f *failover) isLate(uptime time.Duration) bool {
	return uptime-time.Duration(f.due.Load()) > maxWakeDelay
}

// doubts reports whether a server is near or past its limit.
func (f *failover) doubts(server string) bool { return f.overdue(server) >= -reach.DoubtLead }

// isReplaced reports whether a server is silent and has just lost a leadership. It takes no lock.
func (f *failover) isReplaced(server string) bool {
	return slices.Contains(f.verdict().replaced, server)
}

// isDeposed reports whether a call to a server should not wait for it, if the call's shard has another leader. It takes
// no lock.
func (f *failover) isDeposed(server string) bool {
	return f.isReplaced(server) || slices.Contains(f.verdict().deposed, server)
}

// leaderWatch is the state of [Table.WatchLeaders].
type leaderWatch struct {
	*failover
	incidents map[string]*incident
	// late caches each server's result of unresponsive during one check.
	late map[string]time.Duration
	// succeeded holds the uptime at which each server was last seen to lose a leadership.
	succeeded map[string]time.Duration
	// doubtsHolder means that this check has met a shard that this node may have to hand over.
	doubtsHolder bool
}

// incident is the silence of one leader.
type incident struct {
	// terms holds the shards that it led, each with the local replica's term, or 0 if there is no replica.
	terms map[*Shard]uint64
	// stood holds the term in which this node last started an election for a shard.
	stood map[*Shard]uint64
	// logs holds the end of each local replica's log.
	logs     map[*Shard]logEnd
	replaced bool
	// mayElect means that this check has met another voter that finds the leader erratic too.
	mayElect bool
	// leads means that this check has met a shard that it still leads.
	leads bool
}

// WatchLeaders replaces the leaders that fall silent, and moves waiting requests to their successors, until ctx is done.
// It also hands over the shards that this node leads across a cut link.
func (t *Table) WatchLeaders(ctx context.Context) {
	w := leaderWatch{
		failover: &t.Host.failover, incidents: map[string]*incident{},
		late: map[string]time.Duration{}, succeeded: map[string]time.Duration{},
	}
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
	soonest, w.doubtsHolder = Tick, false
	for _, s := range shards {
		leader := s.Leader()
		w.noteLeader(s, leader)
		if r := s.LocalLeader(); r != nil {
			soonest = min(soonest, w.watchHolders(ctx, r))
		}
		if leader == "" || leader == w.host.Server {
			continue
		}
		if s.Running() != nil && s.Follows(leader) {
			s.SetLeaderHint(leader) // raft forgets a leader that it cannot hear
		}
		late := w.lateness(leader)
		switch r := s.Running(); {
		case r == nil, late > incidentTime: // without a replica there are no heartbeats, so short silences are normal
		case late >= -reach.DoubtLead || w.isErratic(leader):
			w.elect(ctx, r, leader)
		default:
			soonest = min(soonest, -reach.DoubtLead-late)
		}
		// Without a replica, only the reports reveal that an erratic leader has been replaced.
		unaware := s.Running() == nil && w.isErratic(leader)
		if late >= 0 || unaware {
			w.findLeader(s, leader)
		}
	}
	if w.publish().urgent {
		return incidentPoll
	}
	return soonest
}

// noteLeader records a shard's leader, and when the previous one was succeeded.
func (w *leaderWatch) noteLeader(s *Shard, leader string) {
	former := s.watchedLeader
	s.watchedLeader = leader
	if former != leader && former != "" && former != w.host.Server {
		w.succeeded[former] = w.uptime()
	}
}

// deposed returns the former leaders that are silent or erratic, in order.
func (w *leaderWatch) deposed() (servers []string) {
	for server, at := range w.succeeded {
		if w.uptime()-at > deposedTime {
			delete(w.succeeded, server)
		} else if w.lateness(server) >= 0 || w.isErratic(server) {
			servers = append(servers, server)
		}
	}
	slices.Sort(servers)
	return servers
}

// lateness returns a server's result of unresponsive, which does not change during a check.
func (w *leaderWatch) lateness(server string) time.Duration {
	late, known := w.late[server]
	if !known {
		limits, contact := w.limits(), reach.Contact(w.host.Peers.Contact(server))
		late = limits.Unresponsive(contact)
		w.late[server] = late
		w.history.Note(w.uptime(), server, contact, limits.IsStalled(contact))
	}
	return late
}

// follow adds a shard to the incident of its leader.
func (w *leaderWatch) follow(leader string, s *Shard, term uint64) *incident {
	in := w.incidents[leader]
	if in == nil {
		in = &incident{terms: map[*Shard]uint64{}, stood: map[*Shard]uint64{}, logs: map[*Shard]logEnd{}}
		w.incidents[leader] = in
	}
	if _, listed := in.terms[s]; !listed {
		in.terms[s] = term
	}
	return in
}

// findLeader learns from the voters' reports who leads a shard whose leader is silent.
func (w *leaderWatch) findLeader(s *Shard, leader string) {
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
	}
	if newest.Leader != "" {
		s.SetLeaderHint(newest.Leader)
		in.replaced = in.replaced || newest.Leader != leader
	}
}

// publish updates the routes, and ends the incidents that are over. It abandons the calls to each silent server that has
// a relay or has lost a leadership. It does not act on this node's doubt alone, because the server may only be busy.
func (w *leaderWatch) publish() *verdict {
	v := &verdict{deposed: w.deposed(), urgent: w.doubtsHolder}
	routes := w.routes.Update(w.uptime(), w.host.Peers.Others(), w.lateness)
	for server, in := range w.incidents {
		late := w.lateness(server)
		recent := late <= incidentTime
		if late < -reach.DoubtLead && w.isErratic(server) {
			// The incident lasts, but there is nothing to abandon while the server is heard.
			v.urgent = v.urgent || in.mayElect
			in.mayElect = false
			continue
		}
		if late < -reach.DoubtLead || !recent && !in.leads {
			delete(w.incidents, server)
			continue
		}
		for s, term := range in.terms {
			if r := s.Running(); r != nil && term != 0 && r.Group().Term() > term {
				in.replaced = true
			}
		}
		if in.replaced && recent && (!in.leads || routes[server].Via == "") {
			v.replaced = append(v.replaced, server)
		}
		in.leads, in.mayElect = false, false
		v.urgent = v.urgent || recent
	}
	w.latest.Store(v)
	for _, server := range slices.Concat(v.replaced, v.deposed) {
		w.host.Peers.Abandon(server)
	}
	for _, server := range slices.Sorted(maps.Keys(routes)) {
		if route := routes[server]; route.Silent && route.Via != "" {
			w.host.Peers.Abandon(server)
		}
	}
	return v
}
