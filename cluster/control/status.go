package control

import (
	"context"
	"fmt"
	"slices"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/membership"
	"vertebra/cluster/placement"
	"vertebra/storage/record"
)

// Status returns this node's view of the cluster. It works without a quorum, which is when operators need it most.
func (g *Control) Status(ctx context.Context) (placement.Status, error) { return g.status(ctx, true) }

// StartupStatus is like Status, but does not measure bandwidth. A starting node needs its links for catching up.
func (g *Control) StartupStatus(ctx context.Context) (placement.Status, error) {
	return g.status(ctx, false)
}

func (g *Control) status(ctx context.Context, measure bool) (placement.Status, error) {
	nodes := g.poller.nodes()
	groups, settings, reports := g.poller.gatherGroups(ctx, nodes)
	g.space.Store(settings.Space)
	p := g.Directory.Load().Placement
	s := placement.Describe(p, nodes, groups, settings, g.Now())
	s.From = g.startup.identity.Node
	if measure {
		g.measureLinks(ctx, &s, reports.health)
	}
	s.AddCopies(reports.copies...)
	s.AddHealth(reports.health)
	s.AddSearches(reports.indexes)
	s.AddCopyBacklog(p, nodes, settings, g.moveHistory())
	s.AddProblems(reports.notices...)
	s.AddProblems(upgradeProblems(nodes, g.Versions.supportedVersions())...)
	s.AddProblems(g.Versions.problems()...)
	s.AddBacklogs(reports.backlogs...)
	if gossip := g.Connections.Gossip; gossip != nil {
		members := gossip.Members()
		risks, foreign := ancestorNodes(gossip.ForeignNodes(), g.Directory.Load().ancestors)
		s.AddProblems(append(risks, secondClusterProblems(foreign)...)...)
		s.Problems = append(s.Problems, unreachableProblems(members, nodes, s.At)...) // notes come last
		s.Problems = append(s.Problems, foreignNodeProblems(members, nodes, g.Host.Clock.Base.Now())...)
	} else if settings.Voters != 1 { // more replicas are wanted, but a joining node would wait forever
		s.Problems = append(s.Problems, placement.Problem{Severity: placement.Note, Node: s.From, Text: fmt.Sprintf(
			"%s was started to stand alone, and no node can join it: start it again with join, which may name its own gossip address", s.From)})
	}
	return s, nil
}

// foreignAfter is how long an unknown node in gossip is assumed to be joining.
const foreignAfter = 10 * time.Second

// missedWithin is how long gossip across data centres may take to detect a failure. Detection relies on confirmation by
// peers, and is slowest when two of three data centres fail together.
const missedWithin = 3 * time.Minute

// unreachableProblems reports lost nodes that still gossip, which means that they are running but unreachable at their
// peer address.
func unreachableProblems(
	members []membership.Member, nodes []placement.Node, now time.Time,
) (found []placement.Problem) {
	for _, of := range nodes {
		gossips := slices.ContainsFunc(members, func(m membership.Member) bool {
			return m.ID == of.ID && m.Incarnation == of.Incarnation && m.Liveness == membership.Alive
		})
		if !gossips || of.State != placement.Lost || now.Sub(of.Since) < missedWithin {
			continue
		}
		found = append(found, placement.Problem{Severity: placement.Note, Node: of.ID, Text: fmt.Sprintf(
			"%s (%s) gossips, and does not answer at %s: it hangs, or advertise-peer or a firewall is wrong",
			of.ID, of.DataCentre, of.Addresses.Peer)})
	}
	return found
}

// foreignNodeProblems reports nodes that gossip with this cluster without belonging to it. Typically such a node first
// started without a join address and formed its own cluster. It then serves its own data, and clients see no error.
func foreignNodeProblems(
	members []membership.Member, nodes []placement.Node, now time.Time,
) (found []placement.Problem) {
	for _, m := range members {
		known := slices.ContainsFunc(nodes, func(of placement.Node) bool { return of.ID == m.ID && of.Incarnation == m.Incarnation })
		if known || m.Liveness != membership.Alive || now.Sub(m.Since) < foreignAfter {
			continue
		}
		found = append(found, placement.Problem{Severity: placement.Note, Node: m.ID, Text: fmt.Sprintf(
			// Do not advise emptying a data directory: on the wrong node, that would lose all data.
			"%s (%s) gossips here from %s and is not of this cluster: was a node started without join, and formed one of its own?",
			m.ID, m.DataCentre, m.Address)})
	}
	return found
}

// Explain returns the route from this node to a subject's shard.
func (g *Control) Explain(ctx context.Context, subject record.Subject) (placement.Route, error) {
	nodes := g.poller.nodes()
	groups, _, _ := g.poller.gatherGroups(ctx, nodes)
	route, ok := placement.Explain(g.Directory.Load().Placement, nodes, groups, uint16(subject.Slot()), g.startup.identity.Node)
	if !ok {
		return route, base.ErrNoSuchShard
	}
	return route, nil
}
