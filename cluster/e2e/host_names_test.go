package e2e

import (
	"context"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"vertebra/cluster"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/placement"
	"vertebra/storage/record"
)

// nameServer resolves nK to the host of node K, after a delay.
type nameServer struct {
	*Centres
	delay atomic.Int64
}

func (s *nameServer) resolve(ctx context.Context, host string) ([]netip.Addr, error) {
	select {
	case <-time.After(time.Duration(s.delay.Load())):
		return []netip.Addr{netip.MustParseAddr(s.Host(int(host[1] - '1')).IP())}, nil
	case <-ctx.Done():
		return nil, &net.DNSError{Name: host, IsTimeout: true}
	}
}

// configure makes a node advertise its name, with fixed ports.
func (s *nameServer) configure(c *cluster.Config) {
	s.Configure(c)
	host, network := s.Host(int(c.NodeID[1]-'1')), c.Network
	_, _ = network.Peer.Close(), network.GossipTransport.Shutdown()
	network.Peer, network.PeerAddress = host.Listen(7080), c.NodeID+":7080"
	network.GossipTransport, network.GossipAdvertise = host.Listen(7946), c.NodeID+":7946"
	network.Resolve = s.resolve
}

func TestNodesReconnectWithoutNameServers(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		names := &nameServer{Centres: NewCentres(t, 3)}
		nodes := StartCluster(t, 3, OneShard, names.configure)
		Pause(t, 2*time.Second) // every node has dialled its peers
		names.delay.Store(int64(time.Hour))
		expectWriteWithin := func(limit time.Duration, fault func()) {
			t.Helper()
			fault()
			began := time.Now()
			AwaitReady(t, nodes[2])
			Update(t, nodes[2], "s", record.RequestID{}, Put("s", "ann", "leeds"))
			if took := time.Since(began); took > limit {
				t.Errorf("the cluster served again after %v", took)
			}
		}
		expectWriteWithin(5*time.Second, func() {
			CloseNode(t, nodes[0])
			restore := names.Isolate(2)
			Pause(t, 3*time.Second)
			restore()
		})
		// Neither survivor then remembers a look-up.
		expectWriteWithin(5*time.Second, func() {
			CloseNode(t, nodes[1])
			CloseNode(t, nodes[2])
			for i := 1; i < len(nodes); i++ {
				old := nodes[i].Config()
				config := NetworkConfig(t, filepath.Dir(old.Dir), old.NodeID, names.configure)
				config.Network.Join = []string{"n1:7946", "n2:7946", "n3:7946"}
				n, err := cluster.Start(t.Context(), config)
				NoError(t, err)
				t.Cleanup(func() { _ = n.Close() })
				nodes[i] = n
			}
		})
	})
}

func TestANodeThatCannotDialIsNoSpare(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		var blocked [3]atomic.Bool
		nodes := StartCluster(t, 3, OneShard, func(c *cluster.Config) {
			dial, own := c.Network.Dial, &blocked[c.NodeID[1]-'1']
			c.Network.Dial = func(ctx context.Context, address string) (net.Conn, error) {
				if own.Load() {
					<-ctx.Done()
					return nil, ctx.Err()
				}
				return dial(ctx, address)
			}
		})
		status := func() placement.Status {
			Pause(t, 11*time.Second) // earlier trials expire
			s, err := nodes[0].Status(t.Context())
			NoError(t, err)
			return s
		}
		if s := status(); !s.CanStop("n1").CanStop {
			t.Fatalf("at first:\n%s", s.Text())
		}
		blocked[2].Store(true)
		s := status()
		named := slices.ContainsFunc(s.Problems, func(p placement.Problem) bool {
			return strings.HasPrefix(p.Text, "n3 (dc-n3) cannot open new connections to n1 and n2")
		})
		if s.CanStop("n1").CanStop || !s.CanStop("n3").CanStop || !s.Healthy || !named {
			t.Errorf("if n3 cannot dial: %s%s", s.CanStop("n1").Text(), s.Text())
		}
		blocked[1].Store(true)
		if s := status(); s.Healthy {
			t.Errorf("if neither n2 nor n3 can dial:\n%s", s.Text())
		}
	})
}
