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
}

// nodeReports holds the parts of all nodes' reports that only the status shows.
type nodeReports struct {
	notices  []placement.Problem
	backlogs []placement.Backlog
}

// groups builds this node's report. It omits groups with an uncommitted configuration, which could still be rolled
// back.
func (g *Control) groups() (says groupsResponse) {
	self, _ := placement.ParseServer(g.Host.Server)
	says.Origins = map[shard.ShardID]map[string]float64{}
	says.Notices = g.config.Notices()
	for _, backlog := range g.Jobs.Backlogs.Report() {
		says.Backlogs = append(says.Backlogs, placement.Backlog(backlog))
	}
	for _, s := range g.Table.Shards() {
		r := s.Local.Load()
		if r == nil || r.Group() == nil {
			continue
		}
		if s.ID > 0 { // every node has the control group: it is never released
			says.Holding = append(says.Holding, s.ID)
		}
		term, _, leading := r.Tenure()
		members := r.Group().Membership.Members()
		if !leading || !members.Committed || r.Pace.IsStuck.Load() {
			continue
		}
		led := placement.Group{Shard: placement.ShardID(s.ID), Index: members.Index, Leader: self}
		led.Bytes, led.Generation = jobs.Of(r).Size()
		led.Changed = cmp.Or(r.State.Bounds().FrozenAt, r.State.AppliedIndex())
		if err := jobs.Of(r).SplitWaits(); err != nil {
			led.SplitWaits = err.Error()
		}
		last := r.Group().LastIndex()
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
			if role == placement.Voter && server != self && has < members.Index {
				led.Behind = append(led.Behind, server)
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
	says := make([]groupsResponse, len(nodes))
	var asking sync.WaitGroup
	for i, of := range nodes {
		server := of.Server().String()
		switch {
		case server == g.Host.Server:
			says[i] = g.groups()
		case !of.Down:
			asking.Go(func() {
				ctx, cancel := context.WithTimeout(ctx, time.Second)
				defer cancel()
				if g.Host.CallJSON(ctx, server, shard.CallGroups, struct{}{}, &says[i]) != nil {
					says[i], nodes[i].Down = groupsResponse{}, true // the next round retries
				}
			})
		}
	}
	asking.Wait()
	e := g.Directory.Load()
	settings := e.Settings
	settings.PinnedLeaders = e.PinnedAt(g.Now())
	settings.Origins = map[placement.ShardID]map[string]float64{}
	byShard := map[placement.ShardID]placement.Group{}
	holding := map[placement.ShardID][]placement.Server{}
	var reports nodeReports
	for i, said := range says {
		g.Table.ApplyClaims(said.Claims...)
		for _, notice := range said.Notices {
			notice.Node = nodes[i].ID
			notice.Text = fmt.Sprintf("%s (%s): %s", nodes[i].ID, nodes[i].DataCentre, notice.Text)
			reports.notices = append(reports.notices, notice)
		}
		reports.backlogs = append(reports.backlogs, said.Backlogs...)
		for _, g := range said.Leads {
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
