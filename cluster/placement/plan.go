package placement

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"
)

// ErrNoNodes is returned when no node can hold a voter.
var ErrNoNodes = errors.New("placement: no node can take a shard")

// Decision is the result of [Plan].
type Decision struct {
	// Placement includes the new moves and preferred leaders. The caller should store it if Changed is set.
	Placement Placement
	// New lists the added moves.
	New []Move
	// Blocked lists the required changes that are currently impossible.
	Blocked []Blocked
	// Changed reports whether Placement differs from the input.
	Changed bool
}

// Initial places shards on empty nodes. The result is balanced, so [Plan] adds no moves to it.
//
// With Settings.CountReplicas the result must never change between releases, because the nodes that formed a cluster
// compute it again whenever they start.
func Initial(nodes []Node, shards []Shard, settings Settings) (Placement, error) {
	d := newDraft(shards, nil, nodes, settings, time.Time{})
	for c, ok := d.next(); ok; c, ok = d.next() {
		d.apply(c)
	}
	p := Placement{Version: 1, Shards: d.shards, NextMove: 1}
	for _, s := range d.shards {
		if len(d.serversWithRole(s.ID, Voter)) == 0 {
			return Placement{}, fmt.Errorf("%w: shard %d", ErrNoNodes, s.ID)
		}
		p.Replicas = append(p.Replicas, d.replicas[s.ID]...)
	}
	p.Leaders = d.leaders(p)
	return p, nil
}

// Plan chooses the next moves and the preferred leaders. It adds moves up to the limits in settings; call it again when
// a move finishes or a node changes.
//
// In order of priority, it handles nodes that do not follow the control group yet, dead voters, missing voters,
// draining nodes, learners, merges, spread across data centres, and balance. See moveLimits for how many of them run
// at once.
func Plan(p Placement, nodes []Node, settings Settings, now time.Time) Decision {
	d := newDraft(p.Shards, p.Replicas, nodes, settings, now)
	d.merges = p.Merges
	for _, node := range settings.Vacated {
		d.busy[node] = true
	}
	next := p.clone()
	changed := d.abandon(next.Moves)
	limits := newMoveLimits(d)
	for _, m := range next.Moves {
		limits.count(m.change())
		d.settled[m.Shard] = true
		if !m.Abandoned {
			d.apply(m.change())
		}
	}
	decision := Decision{}
	// A shard gets one move, and the move of one shard makes no change of another more urgent.
	for c, ok := d.next(); ok; c, ok = d.resume() {
		d.settled[c.shard] = true
		if !limits.admit(c) {
			continue // wait for the best node rather than pick another
		}
		s, _ := d.shard(c.shard) // a change always names a known shard
		move := Move{
			ID: next.NextMove, Shard: c.shard, Add: c.add, As: c.as, Remove: c.remove, Reason: c.reason, Started: d.now,
			Demote: c.remove != (Server{}) && d.role(s.ID, c.remove) == Voter && d.demotes(s, c.remove),
			Keep:   d.role(s.ID, c.add) == Learner,
		}
		d.apply(c)
		next.NextMove++
		next.Moves = append(next.Moves, move)
		decision.New = append(decision.New, move)
	}
	next.Leaders = d.leaders(next)
	decision.Changed = changed || len(decision.New) > 0 || !slices.Equal(next.Leaders, p.Leaders)
	if decision.Changed {
		next.Version++
	}
	decision.Placement, decision.Blocked = next, d.unmet()
	return decision
}

// repairs reports whether c restores a missing or dead replica, or concerns an Everywhere shard.
func (d *draft) repairs(c change) bool {
	s, _ := d.shard(c.shard)
	if c.remove == (Server{}) {
		return s.Everywhere || c.as == Voter
	}
	return s.Everywhere || d.writtenOff(c.remove)
}

// abandon marks as abandoned the moves whose target is no longer eligible, and those that block a repair. While a voter
// is permanently gone, it may never be safe to add or remove a different one.
func (d *draft) abandon(moves []Move) (changed bool) {
	for i := range moves {
		m := &moves[i]
		if m.Abandoned {
			continue
		}
		adds := m.Add != (Server{}) && d.role(m.Shard, m.Add) != m.As
		stuck := slices.ContainsFunc(d.serversWithRole(m.Shard, Voter), func(s Server) bool {
			return s != m.Remove && d.writtenOff(s)
		})
		group := viewGroup(Group{Servers: d.replicas[m.Shard]}, d.nodes)
		grows := adds && m.As == Voter && group.role(m.Remove) != Voter && !group.survivesPromotion()
		takes := d.role(m.Shard, m.Remove) == Voter && !d.writtenOff(m.Remove)
		if stuck && (grows || takes) || adds && !d.mayStillTake(*m) {
			m.Abandoned, changed = true, true
		}
	}
	return d.abandonOverfilling(moves) || changed
}

// mayStillTake reports whether the target of m can still receive its replica. A joining node that is down gets no grace
// period: it has no data worth keeping, and its move may block a repair of the control group. A draining node may still
// become a learner of the control group.
func (d *draft) mayStillTake(m Move) bool {
	n, known := d.node(m.Add)
	s, _ := d.shard(m.Shard)
	switch {
	case !known:
		return false
	case n.State == Joining:
		return !n.Down
	case n.State == Draining:
		return s.Everywhere && m.As == Learner
	}
	// A maintenance window does not prolong the wait, because the move may be a repair.
	return n.State == Active || n.State == Lost && d.now.Sub(n.Since) < d.settings.Grace
}

// next returns the change with the highest priority.
func (d *draft) next() (change, bool) {
	d.rule = 0
	return d.resume()
}

// resume is like next, but skips the rules that found nothing last time. Each of them scans all shards.
func (d *draft) resume() (change, bool) {
	rules := []func() (change, bool){
		d.addControlLearner, d.replaceDead, d.addVoter, d.replaceDraining, d.dropVoter, d.reconcileLearners, d.align, d.spread,
		func() (change, bool) { return d.rebalance(Voter) },
		func() (change, bool) { return d.rebalance(Learner) },
	}
	for ; d.rule < len(rules); d.rule++ {
		if c, ok := rules[d.rule](); ok {
			return c, true
		}
	}
	return change{}, false
}

// unplannedShards lists the shards that may get a move.
func (d *draft) unplannedShards() []Shard {
	shards := make([]Shard, 0, len(d.shards))
	for _, s := range d.shards {
		if !d.settled[s.ID] {
			shards = append(shards, s)
		}
	}
	return shards
}

func (d *draft) replaceDead() (change, bool) {
	return d.replaceVoter(d.gone, func(server Server) string { return server.Node + " is lost" })
}

// replaceDraining moves a voter off a draining node or out of a read-only data centre.
func (d *draft) replaceDraining() (change, bool) {
	leaves := func(server Server) bool { return d.draining(server) || d.isReadOnlyCentre(d.centre(server)) }
	return d.replaceVoter(leaves, func(server Server) string {
		if d.draining(server) {
			return "draining " + server.Node
		}
		return d.centre(server) + " only reads"
	})
}

// replaceVoter finds a voter for which must returns true, and a node to replace it. A shard with surplus voters gets no
// replacement. Dead voters go first, because removing a live one may be unsafe while they remain.
func (d *draft) replaceVoter(must func(Server) bool, reason func(Server) string) (change, bool) {
	for _, s := range d.unplannedShards() {
		var dead, live []Server
		for _, server := range d.serversWithRole(s.ID, Voter) {
			if d.dead(server) {
				dead = append(dead, server)
			} else {
				live = append(live, server)
			}
		}
		voters := append(dead, live...)
		for _, server := range voters {
			if !must(server) {
				continue
			}
			c := change{shard: s.ID, remove: server, reason: reason(server)}
			if len(voters) > d.wanted(s) {
				return c, true
			}
			if !d.writtenOff(server) && !d.healthy(s.ID, server) {
				continue
			}
			if n, found := d.target(s, server); found {
				c.add, c.as = n.Server(), Voter
				return c, true
			}
		}
	}
	return change{}, false
}

func (d *draft) addVoter() (change, bool) {
	for _, s := range d.unplannedShards() {
		if len(d.serversWithRole(s.ID, Voter)) >= d.wanted(s) || !d.healthy(s.ID, Server{}) {
			continue
		}
		if n, found := d.target(s, Server{}); found {
			return change{shard: s.ID, add: n.Server(), as: Voter, reason: "too few voters"}, true
		}
	}
	return change{}, false
}

// dropVoter removes a surplus voter. It prefers dead voters, then the data centre with the most voters, then the
// fullest node.
func (d *draft) dropVoter() (change, bool) {
	for _, s := range d.unplannedShards() {
		voters := d.serversWithRole(s.ID, Voter)
		if len(voters) <= d.wanted(s) {
			continue
		}
		if dead := slices.DeleteFunc(slices.Clone(voters), func(s Server) bool { return !d.dead(s) }); len(dead) > 0 {
			voters = dead
		}
		worst := slices.MaxFunc(voters, func(a, b Server) int {
			byCrowd := d.votersInCentre(s.ID, d.centre(a), Server{}) - d.votersInCentre(s.ID, d.centre(b), Server{})
			if byCrowd != 0 {
				return byCrowd
			}
			na, _ := d.node(a)
			nb, _ := d.node(b)
			return d.compareFill(na, nb, s, Voter)
		})
		return change{shard: s.ID, remove: worst, reason: "too many voters"}, true
	}
	return change{}, false
}

// unmet lists the requirements that the current nodes cannot satisfy.
func (d *draft) unmet() (blocked []Blocked) {
	for _, s := range d.shards {
		voters := d.serversWithRole(s.ID, Voter)
		if len(voters) < d.wanted(s) {
			reason := fmt.Sprintf("%d of %d voters", len(voters), d.wanted(s))
			if _, free := d.target(s, Server{}); !free {
				reason += ", and " + cmp.Or(d.obstacle(s, Server{}), "no node can take another: add one")
			}
			blocked = append(blocked, Blocked{Shard: s.ID, Reason: reason})
		}
		if len(voters) > d.wanted(s) {
			continue // a surplus voter needs no successor
		}
		for _, server := range voters {
			if !d.gone(server) && !d.draining(server) {
				continue
			}
			_, free := d.target(s, server)
			switch lack := d.obstacle(s, server); {
			case d.gone(server) && !free && lack != "":
				blocked = append(blocked, Blocked{s.ID, server, "lost, and " + lack})
			case !free && lack != "":
				blocked = append(blocked, Blocked{s.ID, server, "draining, and " + lack})
			case d.gone(server) && !free:
				blocked = append(blocked, Blocked{s.ID, server, "lost, and no node can take its place: start it again, or add another"})
			case d.draining(server) && !free:
				blocked = append(blocked, Blocked{s.ID, server, "draining, and no node can take its place: add another, or cancel the drain with cluster add " + server.Node})
			case d.draining(server) && !d.dead(server) && !d.healthy(s.ID, server):
				blocked = append(blocked, Blocked{s.ID, server, "draining, and waits until the shard's voters all answer"})
			}
		}
	}
	return blocked
}
