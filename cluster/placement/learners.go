package placement

import "slices"

// reconcileLearners adds learners in read-only data centres. It removes learners from nodes that are gone and, except for
// Everywhere shards, from all other data centres.
func (d *draft) reconcileLearners() (change, bool) {
	for _, s := range d.unplannedShards() {
		for _, server := range d.serversWithRole(s.ID, Learner) {
			switch {
			case d.gone(server):
				return change{shard: s.ID, remove: server, reason: server.Node + " is lost"}, true
			case !s.Everywhere && !d.isReadOnlyCentre(d.centre(server)):
				return change{shard: s.ID, remove: server, reason: d.centre(server) + " has no learners"}, true
			}
		}
		if s.Everywhere {
			continue
		}
		for _, centre := range d.settings.ReadingCentres {
			if c, ok := d.reconcileCentre(s, centre); ok {
				return c, true
			}
		}
	}
	return change{}, false
}

// addControlLearner adds every running node as a learner of the Everywhere shards. It has the highest priority because a node
// cannot open any other shard until it has read the placement from the control group.
func (d *draft) addControlLearner() (change, bool) {
	for _, s := range d.unplannedShards() {
		if !s.Everywhere {
			continue
		}
		for _, n := range d.nodes {
			follows := n.State == Joining || n.State == Active || n.State == Draining
			if follows && !n.Down && d.role(s.ID, n.Server()) == "" {
				return change{shard: s.ID, add: n.Server(), as: Learner, reason: n.ID + " follows"}, true
			}
		}
	}
	return change{}, false
}

// reconcileCentre brings a shard to the configured number of learners in one data centre. A draining learner is replaced if
// possible and otherwise just removed, which costs no vote.
func (d *draft) reconcileCentre(s Shard, centre string) (change, bool) {
	learners := d.serversWithRole(s.ID, Learner)
	learners = slices.DeleteFunc(learners, func(server Server) bool { return d.centre(server) != centre })
	var target Node
	found := false
	for _, n := range d.nodes {
		if n.DataCentre == centre && d.mayTake(n, s, Learner) && (!found || d.compareFill(n, target, s, Learner) < 0) {
			target, found = n, true
		}
	}
	if i := slices.IndexFunc(learners, d.draining); i >= 0 {
		c := change{shard: s.ID, remove: learners[i], reason: "draining " + learners[i].Node}
		if found {
			c.add, c.as = target.Server(), Learner
		}
		return c, true
	}
	switch {
	case len(learners) < d.settings.LearnersPerCentre && found:
		return change{shard: s.ID, add: target.Server(), as: Learner, reason: centre + " only reads"}, true
	case len(learners) > d.settings.LearnersPerCentre:
		return change{shard: s.ID, remove: learners[len(learners)-1], reason: "too many learners"}, true
	}
	return change{}, false
}
