package simulation

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"path/filepath"
	"sync"
	"time"

	"vertebra/api"
	"vertebra/api/adapter"
	"vertebra/api/framework/access"
	"vertebra/api/server/audit"
	"vertebra/api/server/audit/archive"
	"vertebra/cluster"
	"vertebra/consensus"
	"vertebra/storage"
)

// The ports of every machine.
const (
	peerPort   = 7000
	gossipPort = 7946
	httpPort   = 8080
	grpcPort   = 8081
	adminPort  = 8082
)

const (
	// grace is how long a lost node keeps its replicas.
	grace = 30 * time.Second
	// accessFolder is the subdirectory of the audit log.
	accessFolder = "audit"
)

// run runs a node as `vertebra serve` does, until the context ends or the node fails.
func (m *machine) run(ctx context.Context) error {
	w, s := m.world, m.world.plan.Shape
	log := slog.New(slog.NewTextHandler(nodeLog{m}, &slog.HandlerOptions{Level: w.level}))
	peer, gossip := m.host.Listen(peerPort), m.host.Listen(gossipPort)
	defer peer.Close()
	defer gossip.Close()
	network := &cluster.Network{
		Cluster: "simulated", Peer: peer, PeerAddress: m.address(peerPort), Dial: m.dialPeer, GossipTransport: gossip,
		Expect: s.Nodes, HTTP: m.address(httpPort), GRPC: m.address(grpcPort),
	}
	if m.joins {
		network.Expect = 0
	}
	for _, other := range w.others(m) {
		network.Join = append(network.Join, other.address(gossipPort))
	}
	var limits consensus.Limits
	if s.ShortLogs {
		limits = consensus.Limits{SnapshotEntries: 192, TrailingEntries: 16}
	}
	services := api.NewNode()
	services.SpeedUpAudit(archive.Speedup(s.AuditSpeedup))
	config := services.Configure(cluster.Config{
		NodeID: m.name, DataCentre: s.centreOf(m.number), Dir: m.dir, FS: m.faultyDisk.FS, ExtraDirs: []string{accessFolder}, Network: network,
		Shards: s.Shards, Voters: s.Voters, Grace: grace, ElectionTimeout: m.ElectionTimeout, ReadLeases: m.ReadLeases,
		CacheBytes: 8 << 20, Logger: log, Clock: m.clock, OnFaultPoint: m.reachPoint, WrapArchive: m.wrapArchive,
		MaxVersion: m.Knows, Machine: m.describe(), RaftLimits: limits,
	})
	config.Timers[alarmTable] = ring
	node, err := cluster.Start(ctx, config)
	if err != nil {
		return err
	}
	services.Started(node)
	m.node.Store(node)
	if old := m.rolledBack.Load(); old != nil && *old != node.Identity().String() {
		m.rolledBack.Store(nil) // from now on, giving up the directory would be a false alarm
	}
	if m.isClone {
		w.report("clone started", "%s", node.Identity())
	}
	serving, stop := context.WithCancelCause(ctx)
	go func() {
		select {
		case err := <-node.Failed():
			w.logf("%s cannot go on: %v", m.name, err)
			stop(err)
		case <-serving.Done():
		}
	}()
	stop(m.serve(serving, node, services, log))
	m.mu.Lock()
	m.node.Store(nil)
	m.mu.Unlock()
	if err := node.Close(); err != nil && ctx.Err() != nil && !m.host.IsOff() {
		w.report("not closed", "%s: %v", m.name, err)
	}
	return context.Cause(serving)
}

// serve opens the node's audit log and its ports, until the context ends.
func (m *machine) serve(ctx context.Context, node *cluster.Node, services *api.Node, log *slog.Logger) error {
	over, name := adapter.Node{Node: node}, node.Identity().String()
	options := audit.Options{FS: logFiles{node.Disk()}, Dir: filepath.Join(m.dir, accessFolder), Name: name, Random: rand.Reader, Now: m.clock.Now, Logger: log}
	accesses, err := archive.OpenLog(ctx, over, options)
	if err != nil {
		return err
	}
	defer accesses.Close()
	e, err := services.Open(api.Config{
		Cluster: over, Access: access.Gateway{}, Random: rand.Reader, Log: log, Audit: accesses,
		Numbers:  allocateNumber,
		CoreWait: func() time.Duration { return 0 }, // the simulated machine has cores of its own
	})
	if err != nil {
		return err
	}
	handler, err := e.Handler()
	if err != nil {
		return err
	}
	web, admin, rpc := e.Server(handler), &http.Server{Handler: e.Operator()}, e.GRPCServer(nil, nil)
	shipper := services.NewShipper(over, accesses, log)
	shipper.Keep, shipper.KeepLocal = 365*24*time.Hour, 24*time.Hour
	var work sync.WaitGroup
	work.Go(func() { m.watchShipping(ctx, accesses) })
	work.Go(func() { _ = web.Serve(m.host.Listen(httpPort)) })
	work.Go(func() { _ = admin.Serve(m.host.Listen(adminPort)) })
	work.Go(func() { _ = rpc.Serve(m.host.Listen(grpcPort)) })
	shipper.Run(ctx)
	_, _ = web.Close(), admin.Close() // clients retry
	rpc.Stop()
	work.Wait()
	return ctx.Err()
}

// logFiles adapts a node's disk to audit.FS.
type logFiles struct{ storage.FS }

// MakeDir implements audit.FS.
func (f logFiles) MakeDir(path string) error { return f.MkdirAll(path, 0o700) }

// Create implements audit.FS.
func (f logFiles) Create(path string) (audit.File, error) { return f.FS.Create(path, "audit") }

// Join implements audit.FS.
func (f logFiles) Join(elements ...string) string { return f.PathJoin(elements...) }

// SyncDir implements audit.FS.
func (f logFiles) SyncDir(path string) error {
	dir, err := f.OpenDir(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// Open implements audit.FS.
func (f logFiles) Open(path string) (audit.FileReader, error) {
	file, err := f.FS.Open(path)
	return logFile{file, file, func() (int64, error) {
		info, err := file.Stat()
		if err != nil {
			return 0, err
		}
		return info.Size(), nil
	}}, err
}

// logFile is an audit log file opened for reading.
type logFile struct {
	io.ReaderAt
	io.Closer
	size func() (int64, error)
}

// Size implements audit.FileReader.
func (f logFile) Size() (int64, error) { return f.size() }
