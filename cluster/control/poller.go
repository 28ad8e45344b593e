package control

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"vertebra/cluster/membership"
	"vertebra/cluster/placement"
	"vertebra/cluster/rpc"
	"vertebra/cluster/shard"
)

// poller collects the nodes' reports for the planner and the status. It is immutable and safe for concurrent use.
type poller struct {
	host      *shard.Host
	table     *shard.Table
	directory *Directory
	peers     *Connections
	// report and load describe this node.
	report func() groupsResponse
	load   func() membership.Load
}

func newPoller(
	host *shard.Host,
	table *shard.Table,
	directory *Directory,
	peers *Connections,
	report func() groupsResponse,
	load func() membership.Load,
) *poller {
	return &poller{host: host, table: table, directory: directory, peers: peers, report: report, load: load}
}

// nodeReports holds the parts of all nodes' reports that only the status shows.
type nodeReports struct {
	notices  []placement.Problem
	backlogs []placement.Backlog
	copies   []placement.Copy
	health   map[string]*placement.Health      // by node ID
	indexes  map[string]*placement.IndexReport // by node ID
}

// nodes returns the stored nodes with their current liveness and load.
func (p *poller) nodes() []placement.Node {
	nodes := slices.Clone(p.directory.Load().Nodes)
	loads := p.peers.Loads()
	if p.peers.Gossip == nil { // a standalone node still shows its load in the status
		loads[p.host.Server] = loadOf(p.load())
	}
	for i := range nodes {
		server := nodes[i].Server()
		nodes[i].Down = !p.peers.Alive(server)
		nodes[i].Load = loads[server.String()]
	}
	return nodes
}

// gatherGroups collects reports from all live nodes. It returns the groups, the settings with measurements filled in,
// and the nodes' problems and backlogs. It sets Down on each element of nodes that does not respond.
func (p *poller) gatherGroups(
	ctx context.Context, nodes []placement.Node,
) ([]placement.Group, placement.Settings, nodeReports) {
	polled := p.pollNodes(ctx, nodes)
	p.pollIndirectly(ctx, nodes, polled)
	return p.combineReports(nodes, polled)
}

// pollTimeout is the timeout for a node's report.
const pollTimeout = time.Second

// pollNodes returns the report of each node, and sets Down on those that do not respond.
func (p *poller) pollNodes(ctx context.Context, nodes []placement.Node) []groupsResponse {
	polled := make([]groupsResponse, len(nodes))
	var wg sync.WaitGroup
	for i, of := range nodes {
		server := of.Server().String()
		switch {
		case server == p.host.Server:
			polled[i] = p.report()
		case !of.Down:
			wg.Go(func() {
				ctx, cancel := context.WithTimeout(ctx, pollTimeout)
				defer cancel()
				if p.host.CallJSON(ctx, server, rpc.CallGroups, struct{}{}, &polled[i]) != nil {
					polled[i], nodes[i].Down = groupsResponse{}, true // the next round retries
				}
			})
		}
	}
	wg.Wait()
	return polled
}

// pollIndirectly fetches the missing reports through nodes that reach their authors, and clears Down on success. Every
// node then gives the same status, even if its own link to another is cut or congested.
func (p *poller) pollIndirectly(ctx context.Context, nodes []placement.Node, polled []groupsResponse) {
	relays := map[int]string{}
	for i, target := range nodes {
		var witnesses []string
		for j, via := range nodes {
			if server := via.Server().String(); target.Down && server != p.host.Server && polled[j].Health.Reaches(target.Server()) {
				witnesses = append(witnesses, server)
			}
		}
		if via := p.host.ChooseRelay(target.Server().String(), witnesses); via != "" {
			relays[i] = via
		}
	}
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for i, via := range relays {
		wg.Go(func() {
			var report groupsResponse
			if p.peers.relayJSON(ctx, via, nodes[i].Server().String(), rpc.CallGroups, &report) == nil {
				polled[i], nodes[i].Down = report, false
			}
		})
	}
	wg.Wait()
}

// combineReports turns the reports of the nodes into the results of gatherGroups.
func (p *poller) combineReports(
	nodes []placement.Node, polled []groupsResponse,
) ([]placement.Group, placement.Settings, nodeReports) {
	e := p.directory.Load()
	settings := e.Settings
	settings.PinnedLeaders = e.PinnedAt(p.host.Clock.Now())
	settings.Origins = map[placement.ShardID]map[string]float64{}
	byShard := map[placement.ShardID]placement.Group{}
	holding := map[placement.ShardID][]placement.Server{}
	reports := nodeReports{health: map[string]*placement.Health{}, indexes: map[string]*placement.IndexReport{}}
	disks := map[string]*placement.DiskReport{}
	localities := map[string]*placement.Locality{}
	for i, report := range polled {
		p.table.ApplyClaims(report.Claims...)
		for _, notice := range report.Notices {
			notice.Node = nodes[i].ID
			notice.Text = fmt.Sprintf("%s (%s): %s", nodes[i].ID, nodes[i].DataCentre, notice.Text)
			reports.notices = append(reports.notices, notice)
		}
		reports.backlogs = append(reports.backlogs, report.Backlogs...)
		reports.copies = append(reports.copies, report.Copies...)
		reports.health[nodes[i].ID] = report.Health
		reports.indexes[nodes[i].ID] = report.Index
		disks[nodes[i].ID] = report.Disk
		localities[nodes[i].ID] = report.Locality
		for _, g := range report.Leads {
			if has, known := byShard[g.Shard]; !known || has.Index < g.Index {
				byShard[g.Shard] = g // if two nodes claim to lead, the newer configuration wins
			}
		}
		for _, id := range report.Holding {
			holding[placement.ShardID(id)] = append(holding[placement.ShardID(id)], nodes[i].Server())
		}
		for id, from := range report.Origins {
			settings.Origins[placement.ShardID(id)] = from
		}
	}
	for i, report := range polled {
		for _, id := range report.Behind {
			if g, led := byShard[id]; led {
				byShard[id] = g.WithBehind(nodes[i].Server())
			}
		}
	}
	settings.Blame = placement.NewBlame(nodes, reports.health)
	settings.Geography = placement.NewGeography(nodes, localities)
	groups := make([]placement.Group, 0, len(byShard))
	for _, id := range slices.Sorted(maps.Keys(byShard)) {
		g := byShard[id]
		g.Holding = holding[id]
		if m, moving := e.Placement.MoveOf(id); moving {
			g = g.WithIndexes(m, nodes, reports.indexes)
		}
		groups = append(groups, g)
	}
	settings.Space = placement.NewSpace(nodes, disks, reports.copies)
	return groups, settings, reports
}
