package control

import (
	"cmp"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster/base"
	"vertebra/cluster/health"
	"vertebra/cluster/jobs"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
)

// groupsResponse is a node's report on its replicas.
type groupsResponse struct {
	Holding []base.ShardID    `json:"holding"`
	Leads   []placement.Group `json:"leads"`
	// Origins holds the recent writes by data centre for each shard that the node leads.
	Origins map[base.ShardID]map[string]float64 `json:"origins,omitempty"`
	// Notices lists the node's problems.
	Notices []placement.Problem `json:"notices,omitempty"`
	// Claims holds all shards' slots if there has been a split or merge.
	Claims []shard.Claim `json:"claims,omitempty"`
	// Backlogs lists the work that waits on the shards that the node leads.
	Backlogs []placement.Backlog `json:"backlogs,omitempty"`
	// Health is nil if the node did not respond.
	Health *placement.Health `json:"health,omitempty"`
	// Locality holds the measurements by which the planner places leaders.
	Locality *placement.Locality `json:"locality,omitempty"`
	// Behind lists the node's replicas that have not caught up.
	Behind []placement.ShardID `json:"behind,omitempty"`
	// Copies lists the node's replicas that are being copied.
	Copies []placement.Copy `json:"copies,omitempty"`
	// Disk is nil if the size of the node's disk is not known.
	Disk *placement.DiskReport `json:"disk,omitempty"`
	// Index is nil unless the node is building a search index.
	Index *placement.IndexReport `json:"index,omitempty"`
}

// groups builds this node's report. It omits groups with an uncommitted configuration, which could still be rolled
// back.
func (g *Control) groups() (report groupsResponse) {
	self, _ := placement.ParseServer(g.Host.Server)
	report.Origins = map[base.ShardID]map[string]float64{}
	report.Notices, report.Health = g.config.Notices(), g.Monitor.report()
	report.Locality, report.Copies = g.locality(), g.copies(self.Node)
	report.Disk, report.Index = g.diskReport(), g.indexReport()
	for _, b := range g.Jobs.Backlogs.Report() {
		report.Backlogs = append(report.Backlogs, placement.Backlog{
			Kind: b.Kind, Items: b.Items, PerSecond: b.PerSecond, SecondsLeft: b.SecondsLeft,
		})
	}
	for _, s := range g.Table.Shards() {
		r := s.Local()
		if r != nil && !r.CaughtUp() {
			report.Behind = append(report.Behind, placement.ShardID(s.ID))
		}
		if r == nil || r.Group() == nil {
			continue
		}
		if s.ID > 0 { // every node has the control group: it is never released
			report.Holding = append(report.Holding, s.ID)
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
		report.Leads = append(report.Leads, led)
		if from := r.AsLeader.Origins.Shares(g.Host.Clock.Base.Now()); len(from) > 0 {
			report.Origins[s.ID] = from
		}
	}
	report.Claims = g.Table.Claims() // read last, so that they are as recent as the configurations
	return report
}

// copies describes the snapshots that this node, which has the given ID, is receiving or catching up after.
func (g *Control) copies(node string) (copies []placement.Copy) {
	for _, s := range g.Table.Shards() {
		r := s.Local()
		if r == nil {
			continue
		}
		if c, copying := r.CopyStatus(); copying {
			c.Node = node
			copies = append(copies, c)
		}
	}
	return copies
}
