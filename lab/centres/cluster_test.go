package centres

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"vertebra/api"
	"vertebra/api/adapter"
	"vertebra/api/framework/access"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/server/apitest"
	"vertebra/api/server/audit"
	"vertebra/api/server/audit/archive"
	"vertebra/api/server/tokens"
	"vertebra/api/services/prescriptions/message"
	"vertebra/cluster"
	"vertebra/cluster/base"
	"vertebra/cluster/clustertest"
	"vertebra/cluster/jobs"
	"vertebra/lab/simnet"
)

const (
	centres = 3
	shards  = 6
	// baseURL stands for every node in requests and assertions. Nothing is sent to that address.
	baseURL = "http://127.0.0.1:8080"
)

// node is a cluster node with its services, under strict access and with an audit log.
type node struct {
	*cluster.Node
	centre     int
	web, admin http.Handler
	accesses   *audit.Log
	// dial connects to a server of web on the simulated network.
	dial    func(ctx context.Context, _, _ string) (net.Conn, error)
	locator vertebrav1.LocatorClient
	// metrics has the services' metrics, and counted their values at the last call of takeCounts.
	metrics *prometheus.Registry
	counted map[string]int
}

// startCluster starts the nodes with their default placement. Node i is in data centre i%centres.
func startCluster(t *testing.T, count int, changes ...func(*cluster.Config)) []*node {
	network := clustertest.NewCentres(t, count)
	var services []*api.Node
	started := clustertest.StartCluster(t, count, network.Configure, func(c *cluster.Config) {
		c.Shards, c.Profiles, c.Queries, c.Logger = shards, nil, nil, nil
		for _, change := range changes {
			change(c)
		}
		s := api.NewNode()
		services = append(services, s)
		*c = s.Configure(*c)
	})
	for i, n := range started {
		services[i].Started(n)
	}
	var nodes []*node
	for i, n := range started {
		nodes = append(nodes, &node{Node: n, centre: i % centres, metrics: prometheus.NewRegistry()})
		nodes[i].serve(t, services[i], network.Host(i))
	}
	return nodes
}

// awaitPlacement waits until the planner has moved the leaders to where writes are fastest. The control group has no leases,
// so dc2 is nearly as good for it as dc1.
func awaitPlacement(t *testing.T, nodes []*node) {
	clustertest.Until(t, "dc1 leads every data shard, and dc1 or dc2 the control group", func() bool {
		placed := 0
		for _, n := range nodes {
			for _, s := range n.Table().Shards() {
				if s.LocalLeader() != nil && (n.centre == 0 || n.centre == 1 && s.ID == 0) {
					placed++
				}
			}
		}
		return placed == shards+1
	})
	clustertest.Settle(t, nodes[0].Node)
	status, err := nodes[0].Status(t.Context())
	clustertest.NoError(t, err)
	t.Log("the control group is led by", status.Shards[0].Leader)
}

// serve opens the node's services until the test ends.
func (n *node) serve(t *testing.T, services *api.Node, host *simnet.Host) {
	over, log := adapter.Node{Node: n.Node}, slog.New(slog.DiscardHandler)
	accesses, err := archive.OpenLog(t.Context(), over, audit.Options{
		FS: apitest.Files{}, Dir: t.TempDir(), Name: n.Identity().String(), Random: rand.Reader, Now: n.Now, Logger: log,
	})
	clustertest.NoError(t, err)
	edge, err := services.Open(api.Config{
		Cluster: over, Random: rand.Reader, Audit: accesses, Numbers: api.Numbers(rand.Reader, false),
		Access:     access.Strict{Tokens: tokens.Store{Cluster: over, Cache: &tokens.Cache{}}},
		Audiences:  func(url string) bool { return url == baseURL+tokens.Path },
		Metrics:    n.metrics,
		Signatures: message.Signatures{Verified: true},
		CoreWait:   func() time.Duration { return 0 }, // the simulated machine has cores of its own
	})
	clustertest.NoError(t, err)
	n.accesses = accesses
	n.admin = edge.Operator()
	n.web, err = edge.Handler()
	clustertest.NoError(t, err)

	web, rpc := edge.Server(n.web), edge.GRPCServer(nil, nil)
	webPort, rpcPort := host.Listen(0), host.Listen(0)
	n.dial = func(ctx context.Context, _, _ string) (net.Conn, error) {
		return host.Dial(ctx, webPort.Addr().String())
	}
	conn, err := grpc.NewClient("passthrough:///"+rpcPort.Addr().String(),
		grpc.WithContextDialer(host.Dial), grpc.WithTransportCredentials(insecure.NewCredentials()))
	clustertest.NoError(t, err)
	n.locator = vertebrav1.NewLocatorClient(conn)

	shipper := services.NewShipper(over, accesses, log)
	shipper.Keep, shipper.KeepLocal = 24*time.Hour, time.Hour
	var running sync.WaitGroup
	running.Go(func() { _ = web.Serve(webPort) })
	running.Go(func() { _ = rpc.Serve(rpcPort) })
	running.Go(func() { shipper.Run(t.Context()) })
	t.Cleanup(func() {
		_, _ = conn.Close(), web.Close()
		rpc.Stop()
		running.Wait()
		_ = accesses.Close()
	})
}

// administer implements profile.Admin.
func (n *node) administer(ctx context.Context, method, path string, body any) error {
	data, err := json.Marshal(body)
	if err != nil {
		return err
	}
	req, resp := httptest.NewRequestWithContext(ctx, method, "/admin/v1/"+path, bytes.NewReader(data)), httptest.NewRecorder()
	req.Header.Set("Content-Type", "application/json")
	n.admin.ServeHTTP(resp, req)
	if resp.Code >= http.StatusBadRequest {
		return fmt.Errorf("status %d: %s", resp.Code, resp.Body)
	}
	return nil
}

// collectGarbage collects a shard's versions of a second ago, again and again until a time. A node keeps versions for a
// minute, so its own collection would not begin during the test. It reports whether the shard's floor has risen.
func collectGarbage(t *testing.T, nodes []*node, id base.ShardID, until time.Time) bool {
	for _, n := range nodes {
		r := n.Table().ShardByID(id).LocalLeader()
		if r == nil {
			continue
		}
		before := r.State.Floor()
		for time.Now().Before(until) {
			floor := r.Visible.Load()
			clustertest.Pause(t, time.Second)
			if err := jobs.Of(r).Collect(t.Context(), floor); err != nil {
				t.Errorf("collecting shard %d: %v", id, err)
			}
		}
		return r.State.Floor() > before
	}
	return false
}
