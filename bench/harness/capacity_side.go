package harness

import (
	"context"
	"errors"
	"fmt"
	"time"

	"vertebra/bench"
	"vertebra/bench/faults"
	"vertebra/bench/meter"
	"vertebra/bench/outcome"
)

// minClusterPeople is the smallest population of a cluster, which leaves patients that suit each workload.
const minClusterPeople = 16

// clusterPlan returns the plan for each cluster of one side. Every node of both sides gets the same number of clients
// and the same share of the people.
func (c Comparison) clusterPlan(p Plan, side Layout) Plan {
	nodes := c.Sides[1].totalNodes()
	p.Lab.Nodes, p.Lab.Shards, p.Lab.ReadLeases, p.Lab.Bare = side.Nodes, side.Shards, c.ReadLeases, len(p.Links) == 0
	p.Load.People = max(p.Load.People*side.Nodes/nodes, minClusterPeople)
	p.Load.Clients = (p.Load.Clients + nodes - 1) / nodes * side.Nodes
	return p
}

// side is the running clusters of a [Layout].
type side struct {
	layout Layout
	// plan applies to each cluster.
	plan     Plan
	clusters []*faults.Cluster
	servers  []meter.Server
}

// start starts and loads the clusters. The caller must stop the side, even after an error.
func (s *side) start(ctx context.Context) error {
	lab := s.plan.Lab
	for range s.layout.Clusters {
		s.plan.OnProgress(fmt.Sprintf("starting %d nodes with %d shards and %d people", lab.Nodes, lab.Shards, s.plan.Load.People))
		cluster, err := s.plan.startCluster(ctx, lab)
		if err != nil {
			return err
		}
		s.clusters = append(s.clusters, cluster)
		s.addServers(cluster)
		if err := s.plan.loadPeople(ctx, cluster, 0, s.plan.Load.People); err != nil {
			return err
		}
	}
	return nil
}

// restart restarts the clusters with the plan's setting for read leases.
func (s *side) restart(ctx context.Context) error {
	s.servers = nil
	for _, cluster := range s.clusters {
		if err := cluster.SetReadLeases(ctx, s.plan.Lab.ReadLeases); err != nil {
			return err
		}
		s.addServers(cluster)
	}
	return nil
}

func (s *side) addServers(cluster *faults.Cluster) {
	for _, server := range serversOf(cluster) {
		if _, local := server.CPU(); local {
			server.Admin = "" // a scrape leaves garbage in proportion to the shards, whose collection would count
		}
		s.servers = append(s.servers, server)
	}
}

func (s *side) stop() (err error) {
	for _, cluster := range s.clusters {
		err = errors.Join(err, cluster.Stop())
	}
	*s = side{}
	return err
}

// connect returns one stage for the clients of all clusters. They share a schedule of arrivals, as the clients of a
// single cluster do.
func (s *side) connect(ctx context.Context, mix bench.Mix) (stage *Stage, disconnect func(), err error) {
	stage = &Stage{plan: s.plan, measure: s.plan.Measure, existing: s.servers, recorder: outcome.NewRecorder(time.Now())}
	stage.plan.Load.Mix = mix
	var loads []*bench.LoadGenerator
	disconnect = func() {
		for _, load := range loads {
			load.Close()
		}
	}
	for _, cluster := range s.clusters {
		var targets []bench.Target
		for _, n := range nodesOf(cluster) {
			targets = append(targets, s.plan.target(n).BehindGateway())
		}
		load, err := bench.NewLoadGenerator(targets, stage.plan.Load, stage.recorder)
		if err == nil {
			loads = append(loads, load)
			err = load.OpenServices(ctx, targets[0])
		}
		if err != nil {
			disconnect()
			return nil, nil, err
		}
		stage.clients = append(stage.clients, load.Clients()...)
	}
	return stage, disconnect, nil
}

// sideUsage is the cumulative resource usage of a side's nodes.
type sideUsage struct {
	cpu    time.Duration
	memory int64
	at     time.Time
}

func (s *side) usage(ctx context.Context) (total sideUsage) {
	for _, server := range s.servers {
		u := server.Read(ctx)
		total.cpu, total.memory = total.cpu+u.CPU, total.memory+u.Memory
	}
	total.at = time.Now()
	return total
}
