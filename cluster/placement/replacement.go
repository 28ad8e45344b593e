package placement

import (
	"slices"
	"time"
)

// irreplaceable counts, for each lost server, the replicas that no other node can take once its grace period is over.
// It plans the replacements, because two lost voters of a shard may compete for one free node.
func irreplaceable(p Placement, nodes []Node, settings Settings) map[Server]int {
	var lastDue time.Time
	for _, n := range nodes {
		if n.State == Lost && settings.replaceAt(n).After(lastDue) {
			lastDue = settings.replaceAt(n)
		}
	}
	if lastDue.IsZero() {
		return nil
	}
	d := newDraft(p.Shards, p.Replicas, nodes, settings, lastDue)
	for _, m := range p.Moves {
		if !m.Abandoned && (m.Add == Server{} || !d.gone(m.Add)) {
			d.apply(m.change())
		}
	}
	for c, ok := d.replaceDead(); ok; c, ok = d.replaceDead() {
		d.apply(c)
	}
	left := map[Server]int{}
	for _, s := range d.shards {
		for _, r := range d.replicas[s.ID] {
			takes := func(n Node) bool { return n.DataCentre == d.centre(r.Server) && d.mayTake(n, s, Learner) }
			if d.gone(r.Server) && (r.Role == Voter || !s.Everywhere && !slices.ContainsFunc(d.nodes, takes)) {
				left[r.Server]++
			}
		}
	}
	return left
}
