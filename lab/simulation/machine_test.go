package simulation

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/api"
	"vertebra/api/access"
	"vertebra/api/backend"
	"vertebra/cluster"
	"vertebra/lab/labdisk"
	"vertebra/storage"
)

// machine is one of the cluster. Its disk and its clock outlive its node. One goroutine at a time switches it on and off.
type machine struct {
	net    *network
	number int
	name   string
	ip     string
	of     int    // how many machines found the cluster
	dir    string // the search index is there on the real disk
	clock  *clock
	log    *slog.Logger
	// electionTimeout and readLeases are cluster.Config's.
	electionTimeout time.Duration
	readLeases      bool
	ended           func(m *machine, why error) // is told of a node that ended by itself, or does not start

	disk *storage.CrashableFS
	bad  *labdisk.Disk // the same with its faults
	life *life         // nil while it is off

	mu   sync.Mutex
	node *cluster.Node // nil while none runs
}

// life is the time from when a machine is switched on until it is switched off.
type life struct {
	end  context.CancelFunc
	done chan struct{}
	err  error // once done: what closing the node said
}

// The ports of every machine.
const (
	peerPort   = 7000
	gossipPort = 7946
	httpPort   = 8080
)

// grace is how long a lost node keeps its place.
const grace = 30 * time.Second

// fsyncTakes is how long a healthy disk needs for a sync.
const fsyncTakes = time.Millisecond

func newMachine(n *network, dir string, number, of int) *machine {
	name := fmt.Sprint("n", number)
	m := &machine{
		net: n, number: number, of: of, name: name, ip: ipOf(number), dir: filepath.Join(dir, name), clock: &clock{}, log: slog.New(slog.DiscardHandler),
	}
	m.insert(storage.NewCrashableMemFS())
	return m
}

func ipOf(number int) string { return fmt.Sprint("127.0.0.", number) }

// insert gives the machine a disk.
func (m *machine) insert(disk *storage.CrashableFS) {
	var syncs atomic.Uint64
	m.disk = disk
	m.bad = labdisk.New(disk, func(d time.Duration) { m.net.bus.pause(d, orderOf(m.net.seed, m.name, syncs.Add(1)), m.name+" sync") })
	m.breakDisk(labdisk.Faults{})
}

// breakDisk gives the disk these faults and no others.
func (m *machine) breakDisk(f labdisk.Faults) {
	if locksAreWaits {
		f.FsyncDelay += labdisk.Duration(fsyncTakes)
	}
	if err := m.bad.Set(f); err != nil {
		panic(err) // a mistake of the schedule
	}
}

func (m *machine) endpoint() string { return net.JoinHostPort(m.ip, fmt.Sprint(httpPort)) }

// running returns the machine's node, nil while it is off.
func (m *machine) running() *cluster.Node {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.node
}

// on switches the machine on. A node that ends by itself is started again, as a supervisor does.
func (m *machine) on() {
	ctx, end := context.WithCancel(context.Background())
	l := &life{end: end, done: make(chan struct{})}
	m.life = l
	go func() {
		defer close(l.done)
		for ctx.Err() == nil {
			why := m.run(ctx, &l.err)
			if ctx.Err() == nil {
				m.ended(m, why)
				select {
				case <-time.After(time.Second):
				case <-ctx.Done():
				}
			}
		}
	}()
}

// off ends the node in order and returns what that said.
func (m *machine) off() error {
	m.life.end()
	<-m.life.done
	err := m.life.err
	m.life = nil
	return err
}

// run runs the node until the context ends, or until it cannot go on.
func (m *machine) run(ctx context.Context, closed *error) error {
	services := api.NewNode()
	node, err := cluster.Start(ctx, services.Complete(m.config()))
	if err != nil {
		return err
	}
	services.Started(node)
	server, err := m.serve(node, services)
	if err == nil {
		m.runs(node)
		select {
		case err = <-node.Failed():
		case <-ctx.Done():
		}
		m.runs(nil)
		_ = server.Close()
	}
	*closed = node.Close()
	return err
}

func (m *machine) runs(node *cluster.Node) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.node = node
}

// config is that of the node.
func (m *machine) config() cluster.Config {
	peer, gossip := m.net.listen(m.ip, peerPort), m.net.listen(m.ip, gossipPort)
	var join []string
	for number := 1; number <= m.of; number++ {
		if number != m.number {
			join = append(join, net.JoinHostPort(ipOf(number), fmt.Sprint(gossipPort)))
		}
	}
	return cluster.Config{
		NodeID: m.name, DataCentre: "dc-" + m.name, Dir: m.dir, FS: m.bad.FS, Shards: shards, CacheBytes: 1 << 20, Logger: m.log, Clock: m.clock,
		ElectionTimeout: m.electionTimeout, ReadLeases: m.readLeases, Grace: grace,
		Network: &cluster.Network{
			Cluster: "simulated", Peer: peer, PeerAddress: peer.Addr().String(), Join: join, Expect: m.of, HTTP: m.endpoint(),
			Dial:            func(ctx context.Context, address string) (net.Conn, error) { return m.net.dial(ctx, m.ip, address) },
			GossipTransport: gossip,
		},
	}
}

// serve opens the node's port for clients.
func (m *machine) serve(node *cluster.Node, services *api.Node) (*http.Server, error) {
	e, err := services.Open(api.Config{
		Cluster: backend.Node{Node: node}, Access: access.Gateway{}, Random: rand.Reader, Log: m.log,
		Numbers:  api.Numbers(rand.Reader, true),
		CoreWait: func() time.Duration { return 0 }, // the simulated machine has cores of its own
	})
	if err != nil {
		return nil, err
	}
	handler, err := e.Handler()
	if err != nil {
		return nil, err
	}
	server, port := e.Server(handler), m.net.listen(m.ip, httpPort)
	go func() { _ = server.Serve(port) }()
	return server, nil
}

// losePower ends the node at once. Of what was not synced each piece is on the disk with a probability. It returns when
// what is left of the node in this process has ended, which nobody can see: it has neither a network nor a disk.
func (m *machine) losePower(unsyncedPercent int, order uint64) error {
	index, kept := m.indexPath(), m.dir+".off"
	lost := make(chan error, 1)
	var disk *storage.CrashableFS
	m.net.bus.at(time.Now(), order, m.name+" loses power", func() {
		disk = storage.CrashClone(m.disk, unsyncedPercent, order)
		err := os.RemoveAll(kept)
		if _, missing := os.Stat(index); missing == nil {
			err = errors.Join(err, os.CopyFS(kept, os.DirFS(index)))
		}
		m.net.restart(m.ip)
		lost <- err
	})
	err := <-lost
	m.breakDisk(labdisk.Faults{})
	_ = m.off() // it misses its network
	m.insert(disk)
	if err = errors.Join(err, os.RemoveAll(index)); err != nil {
		return err
	}
	if _, missing := os.Stat(kept); missing != nil {
		return nil // the node had just begun to start
	}
	return os.Rename(kept, index)
}
