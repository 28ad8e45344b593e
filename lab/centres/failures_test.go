package centres

import (
	"context"
	"fmt"
	"net/netip"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/api"
	"vertebra/bench/call"
	"vertebra/cluster"
	"vertebra/cluster/clustertest"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/lab/simnet"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// failingCluster is a cluster whose data centres fail one at a time. At first dc1 leads every group.
type failingCluster struct {
	*clients
	clocks [centres]clustertest.PausableClock
}

func startFailing(t *testing.T, count int) *failingCluster {
	f := new(failingCluster)
	f.clients = startSmall(t, count, func(c *cluster.Config) {
		c.SpreadLeaders, c.Clock = false, &f.clocks[(c.NodeID[1]-'1')%centres]
	})
	f.leadFrom(0)
	return f
}

func (f *failingCluster) host(n *node) *simnet.Host {
	return clustertest.SimulatedHost(f.t).Network().Host(n.Config().Network.PeerAddress)
}

// leadFrom transfers the leadership of every group to a data centre.
func (f *failingCluster) leadFrom(centre int) {
	for _, s := range f.nodes[0].Table().Shards() {
		for _, n := range f.nodes {
			if r := n.Table().ShardByID(s.ID).Local(); n.centre == centre && r != nil && r.Votes() {
				clustertest.NoError(f.t, n.TransferLeader(f.t.Context(), placement.ShardID(s.ID), n.Config().NodeID))
				break
			}
		}
	}
}

// degrade degrades the links between a data centre and the others for some time.
func (f *failingCluster) degrade(centre int, conditions simnet.Conditions, lasts time.Duration) {
	for _, from := range f.nodes {
		for _, to := range f.nodes {
			if (from.centre == centre) != (to.centre == centre) {
				defer f.host(from).To(f.host(to)).Degrade(conditions)()
			}
		}
	}
	clustertest.Pause(f.t, lasts)
}

// restart stops a node cleanly, and starts it again.
func (f *failingCluster) restart(i int) {
	old, host := f.nodes[i], f.host(f.nodes[i])
	config, services := old.Config(), api.NewNode()
	address := config.Network.PeerAddress
	clustertest.CloseNode(f.t, old.Node)
	config = clustertest.NetworkConfig(f.t, filepath.Dir(config.Dir), config.NodeID, func(c *cluster.Config) {
		_, _ = c.Network.Peer.Close(), c.Network.GossipTransport.Shutdown()
		c.Network.Peer, c.Network.PeerAddress = host.Listen(int(netip.MustParseAddrPort(address).Port())), address
		c.Network.GossipTransport, c.Network.Dial = host.Listen(0), host.Dial
		c.DataCentre, c.ReadLeases, c.Profiles, c.Queries, c.Logger = config.DataCentre, true, nil, nil, nil
	})
	started := clustertest.StartJoining(f.t, f.nodes[(i+1)%len(f.nodes)].Node, services.Configure(config))
	services.Started(started)
	f.nodes[i] = &node{Node: started, centre: old.centre, metrics: prometheus.NewRegistry()}
	f.nodes[i].serve(f.t, services, host)
}

// awaitLeases reads on every node until the replicas outside a data centre have leases. That one may count as unsteady.
func (f *failingCluster) awaitLeases(except int) {
	clustertest.Until(f.t, "every replica has a lease", func() bool {
		f.readAndSearch(len(f.read))
		for _, n := range f.nodes {
			for _, s := range n.Table().Shards() {
				if r := s.Local(); r != nil && n.centre != except && !r.Lease.IsValid() {
					return false
				}
			}
		}
		return true
	})
	clustertest.Pause(f.t, time.Second) // the last connection may still be redialled
}

// expectLocalReads runs a fault, from a random moment. Until two seconds after it, the nodes outside the given data centre
// serve reads and searches, none of which may wait, and writes of other subjects, some of them to the control group.
func (f *failingCluster) expectLocalReads(except int, fault func()) {
	f.awaitLeases(except)
	ctx, stop := context.WithCancel(f.t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	began := time.Now()
	for _, n := range f.nodes {
		if n.centre == except {
			continue
		}
		running.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				if i%2 == 0 {
					running.Go(func() { writeAnother(ctx, n, i) })
				}
				sent := time.Now()
				f.get(n, kindRead, patientPath(f.read[i%len(f.read)]))
				f.get(n, kindExactSearch, call.Demographics+"/Patient?family=Quarrington&gender=female&birthdate=eq1950-01-01")
				if took := time.Since(sent); took > 2*localTime {
					f.t.Errorf("after %v, a read and a search on %s take %v", sent.Sub(began), n.Config().NodeID, took)
					return
				}
				clustertest.Pause(f.t, 40*time.Millisecond)
			}
		})
	}
	clustertest.Pause(f.t, shard.RefreshInterval)
	clustertest.ThinkTime(f.t, shard.RefreshInterval)
	fault()
	clustertest.Pause(f.t, 2*time.Second)
}

// writeAnother writes a subject that no request reads. The write may fail.
func writeAnother(ctx context.Context, n *node, i int) {
	subject := record.Subject(fmt.Sprint("other/", n.Config().NodeID, time.Now().UnixNano()))
	if i%6 == 0 {
		subject = record.ControlPrefix + subject
	}
	_, _ = n.Update(ctx, subject, record.RequestID{}, func(record.Reader) (record.Mutation, error) {
		key := record.Key{Subject: subject, Table: record.PointerPermissions}
		return record.Mutation{Writes: []record.Write{{Key: key, Version: 1, Body: []byte("{}")}}}, nil
	})
}

// centreFaults returns the ways in which a data centre fails. Each function returns when its fault has ended.
func centreFaults() map[string]func(f *failingCluster, centre int) {
	cut := simnet.Conditions{Cut: true}
	return map[string]func(*failingCluster, int){
		"cut off": func(f *failingCluster, centre int) { f.degrade(centre, cut, 3*time.Second) },
		"paused": func(f *failingCluster, centre int) {
			for _, lasts := range []time.Duration{300 * time.Millisecond, 1500 * time.Millisecond} {
				f.clocks[centre].Pause(lasts)
				f.degrade(centre, cut, lasts)
				clustertest.Pause(f.t, time.Second)
			}
		},
		"killed": func(f *failingCluster, centre int) {
			for i := centre; i < len(f.nodes); i += centres {
				host := f.host(f.nodes[i])
				host.Reset()
				host.SetOff(true)
				f.t.Cleanup(func() { host.SetOff(false) })
			}
		},
		"intermittent": func(f *failingCluster, centre int) {
			for _, ms := range []time.Duration{150, 250, 350, 450, 900, 2200} {
				f.degrade(centre, cut, ms*time.Millisecond)
				clustertest.Pause(f.t, 400*time.Millisecond)
			}
		},
		"farther away": func(f *failingCluster, centre int) {
			f.degrade(centre, simnet.Conditions{Delay: 100 * time.Millisecond}, 8*time.Second)
		},
	}
}

func TestReadsDoNotPauseWhenACentreFails(t *testing.T) {
	for count := centres; count <= testenv.Size(centres, 2*centres); count += centres {
		for name, fault := range centreFaults() {
			clustertest.RunSimulated(t, fmt.Sprintf("%d nodes, dc1 %s", count, name), func(t *testing.T) {
				if name != "cut off" {
					testenv.RequireLong(t)
				}
				f := startFailing(t, count)
				f.expectLocalReads(0, func() { fault(f, 0) })
			})
		}
		for centre := 1; centre < testenv.Size(1, centres); centre++ {
			clustertest.RunSimulated(t, fmt.Sprintf("%d nodes, dc%d", count, centre+1), func(t *testing.T) {
				f := startFailing(t, count)
				for _, name := range []string{"farther away", "paused", "cut off", "intermittent", "killed"} {
					t.Log(name)
					f.expectLocalReads(centre, func() { centreFaults()[name](f, centre) })
				}
			})
		}
	}
}

func TestReadsDoNotPauseForTransfersOrRestarts(t *testing.T) {
	testenv.RequireLong(t)
	for _, count := range []int{centres, 2 * centres} {
		clustertest.RunSimulated(t, fmt.Sprint(count, " nodes"), func(t *testing.T) {
			f := startFailing(t, count)
			f.expectLocalReads(-1, func() {
				for _, centre := range []int{2, 1, 0} {
					f.leadFrom(centre)
				}
			})
			for i := range count {
				f.expectLocalReads(i%centres, func() { f.restart(i) })
			}
		})
	}
}
