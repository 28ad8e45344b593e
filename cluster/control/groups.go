package control

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster/health"
	"vertebra/cluster/jobs"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
)

// groupsResponse is a node's report on its replicas.
type groupsResponse struct {
	Holding []shard.ShardID   `json:"holding"`
	Leads   []placement.Group `json:"leads"`
	// Origins holds the recent writes by data centre for each shard that the node leads.
	Origins map[shard.ShardID]map[string]float64 `json:"origins,omitempty"`
	// Notices lists the node's problems. It is sent from VersionNotices on.
	Notices []placement.Problem `json:"notices,omitempty"`
	// Claims holds all shards' slots if there has been a split or merge.
	Claims []shard.Claim `json:"claims,omitempty"`
	// Backlogs lists the work that waits on the shards that the node leads. Earlier releases omit and ignore it.
	Backlogs []placement.Backlog `json:"backlogs,omitempty"`
	// Health is nil in the report of an earlier release, whose groups have no Lag either.
	Health *placement.Health `json:"health,omitempty"`
}

// nodeReports holds the parts of all nodes' reports that only the status shows.
type nodeReports struct {
	notices  []placement.Problem
	backlogs []placement.Backlog
	health   map[string]*placement.Health // by node ID
}

// groups builds this node's report. It omits groups with an uncommitted configuration, which could still be rolled
// back.
func (g *Control) groups() (says groupsResponse) {
	self, _ := placement.ParseServer(g.Host.Server)
	says.Origins = map[shard.ShardID]map[string]float64{}
	says.Notices, says.Health = g.config.Notices(), g.Monitor.report()
	for _, backlog := range g.Jobs.Backlogs.Report() {
		says.Backlogs = append(says.Backlogs, placement.Backlog(backlog))
	}
	for _, s := range g.Table.Shards() {
		r := s.Local()
		if r == nil || r.Group() == nil {
			continue
		}
		if s.ID > 0 { // every node has the control group: it is never released
			says.Holding = append(says.Holding, s.ID)
		}
		term, marker, leading := r.Tenure()
		members := r.Group().Membership.Members()
		if !leading || !members.Committed || r.IsStuck() {
			continue
		}
		led := placement.Group{Shard: placement.ShardID(s.ID), Index: members.Index, Leader: self}
		led.Bytes, led.Generation = jobs.Of(r).Size()
		led.Changed = cmp.Or(r.State.Bounds().FrozenAt, r.State.AppliedIndex())
		if err := jobs.Of(r).SplitWaits(); err != nil {
			led.SplitWaits = err.Error()
		}
		last, now := r.Group().LastIndex(), g.Monitor.uptime()
		led.Lag = map[placement.Server]time.Duration{}
		for _, of := range members.Servers {
			server, err := placement.ParseServer(string(of.ID))
			if err != nil {
				continue
			}
			role := placement.Voter
			if of.Suffrage != raft.Voter {
				role = placement.Learner
			}
			led.Servers = append(led.Servers, placement.Replica{Shard: led.Shard, Server: server, Role: role})
			// A returning server may be barred from voting until it has the entry that added it; see consensus.SaveElectionState.
			has := r.AsLeader.Matches.In(term, of.ID)
			if server == self || has >= members.Index && has+shard.CaughtUpBy >= last && r.AsLeader.Reports.CaughtUp(string(of.ID)) {
				led.CaughtUp = append(led.CaughtUp, server)
			}
			if role != placement.Voter || server == self {
				continue
			}
			if has < members.Index {
				led.Behind = append(led.Behind, server)
			}
			if lag := g.Monitor.lags.Of(now, led.Shard, health.LogEnd{Term: term, Marker: marker, Last: last}, has); lag > 0 {
				led.Lag[server] = lag
			}
		}
		says.Leads = append(says.Leads, led)
		if from := r.AsLeader.Origins.Shares(g.Host.Clock.Base.Now()); len(from) > 0 {
			says.Origins[s.ID] = from
		}
	}
	says.Claims = g.Table.Claims() // read last, so that they are as recent as the configurations
	return says
}

// gatherGroups collects reports from all live nodes. It returns the groups, the settings with write origins filled in,
// and the nodes' problems and backlogs. It sets Down on each element of nodes that does not respond.
func (g *Control) gatherGroups(ctx context.Context, nodes []placement.Node) ([]placement.Group, placement.Settings, nodeReports) {
	return g.combineReports(nodes, g.pollNodes(ctx, nodes))
}

// pollTimeout is the timeout for a node's report.
const pollTimeout = time.Second

// pollNodes returns the report of each node, and sets Down on those that do not respond.
func (g *Control) pollNodes(ctx context.Context, nodes []placement.Node) []groupsResponse {
	says := make([]groupsResponse, len(nodes))
	var asking sync.WaitGroup
	for i, of := range nodes {
		server := of.Server().String()
		switch {
		case server == g.Host.Server:
			says[i] = g.groups()
		case !of.Down:
			asking.Go(func() {
				ctx, cancel := context.WithTimeout(ctx, pollTimeout)
				defer cancel()
				if g.Host.CallJSON(ctx, server, shard.CallGroups, struct{}{}, &says[i]) != nil {
					says[i], nodes[i].Down = groupsResponse{}, true // the next round retries
				}
			})
		}
	}
	asking.Wait()
	return says
}

// pollIndirectly fetches the missing reports through nodes that reach their authors, and clears Down on success. Every
// node then gives the same status, even if its own link to another is cut or congested.
func (g *Control) pollIndirectly(ctx context.Context, nodes []placement.Node, says []groupsResponse) {
	relays := map[int]string{}
	for i, target := range nodes {
		for j, via := range nodes {
			if server := via.Server().String(); target.Down && server != g.Host.Server && says[j].Health.Reaches(target.Server()) {
				relays[i] = server
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	var asking sync.WaitGroup
	for i, via := range relays {
		asking.Go(func() {
			var report groupsResponse
			if g.Connections.relayJSON(ctx, via, nodes[i].Server().String(), shard.CallGroups, &report) == nil {
				says[i], nodes[i].Down = report, false
			}
		})
	}
	asking.Wait()
}

// lagOfEarlierRelease derives the lag of a group whose leader does not measure it. A voter that has not caught up is
// briefly behind, which keeps it from being relied on but never makes the status unhealthy.
func lagOfEarlierRelease(g placement.Group) map[placement.Server]time.Duration {
	lag := map[placement.Server]time.Duration{}
	for _, r := range g.Servers {
		if r.Role == placement.Voter && !slices.Contains(g.CaughtUp, r.Server) {
			lag[r.Server] = placement.BriefLag
		}
	}
	return lag
}

// combineReports turns the reports of the nodes into the results of gatherGroups.
func (g *Control) combineReports(nodes []placement.Node, says []groupsResponse) ([]placement.Group, placement.Settings, nodeReports) {
	e := g.Directory.Load()
	settings := e.Settings
	settings.PinnedLeaders = e.PinnedAt(g.Now())
	settings.Origins = map[placement.ShardID]map[string]float64{}
	byShard := map[placement.ShardID]placement.Group{}
	holding := map[placement.ShardID][]placement.Server{}
	reports := nodeReports{health: map[string]*placement.Health{}}
	for i, said := range says {
		g.Table.ApplyClaims(said.Claims...)
		for _, notice := range said.Notices {
			notice.Node = nodes[i].ID
			notice.Text = fmt.Sprintf("%s (%s): %s", nodes[i].ID, nodes[i].DataCentre, notice.Text)
			reports.notices = append(reports.notices, notice)
		}
		reports.backlogs = append(reports.backlogs, said.Backlogs...)
		reports.health[nodes[i].ID] = said.Health
		for _, g := range said.Leads {
			if said.Health == nil {
				g.Lag = lagOfEarlierRelease(g)
			}
			if has, known := byShard[g.Shard]; !known || has.Index < g.Index {
				byShard[g.Shard] = g // if two nodes claim to lead, the newer configuration wins
			}
		}
		for _, id := range said.Holding {
			holding[placement.ShardID(id)] = append(holding[placement.ShardID(id)], nodes[i].Server())
		}
		for id, from := range said.Origins {
			settings.Origins[placement.ShardID(id)] = from
		}
	}
	groups := make([]placement.Group, 0, len(byShard))
	for _, id := range slices.Sorted(maps.Keys(byShard)) {
		g := byShard[id]
		g.Holding = holding[id]
		groups = append(groups, g)
	}
	return groups, settings, reports
}
