package faults

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"vertebra/bench/meter"
	"vertebra/bench/prescribing"
	"vertebra/lab/diskfault"
	"vertebra/lab/freeport"
	"vertebra/lab/wan"
)

// Lab is a cluster of processes into which faults can be injected.
type Lab struct {
	Dir    string
	Config Config
	Nodes  []*Node

	// networkMu guards the current cuts and links, which mirror the network file that the processes poll.
	networkMu sync.Mutex
	cuts      []wan.CutRule
	links     []wan.LinkRule
	degraded  []*wan.File // delay and loss that faults add to the links
	// generation counts the nodes that replaced others.
	generation int

	victims victims
	// injected counts the faults that have begun.
	injected atomic.Int64
	// replacing is held from a node's loss of data until its recovery or replacement.
	replacing sync.Mutex
	// KeepData is set after a finding, to keep the nodes' data and logs.
	KeepData bool
}

// WithLab starts a cluster, calls run and stops the cluster. It keeps the nodes' directories after an error or a
// finding.
func WithLab(ctx context.Context, c Config, name string, run func(*Lab) error) error {
	dir, err := os.MkdirTemp(c.Dir, "vertebra-"+name+"-")
	if err != nil {
		return err
	}
	l, err := newLab(ctx, c, dir)
	if err != nil {
		return err
	}
	if err := errors.Join(run(l), l.close()); err != nil {
		return fmt.Errorf("%w; the nodes' logs are in %s", err, dir)
	}
	if l.KeepData {
		return nil
	}
	return os.RemoveAll(dir)
}

// newLab starts a cluster in dir and waits until all nodes are ready.
func newLab(ctx context.Context, c Config, dir string) (_ *Lab, err error) {
	l := &Lab{Dir: dir, Config: c}
	for k := range c.Nodes {
		n, err := newNode(dir, fmt.Sprintf("n%d", k+1))
		if err != nil {
			return nil, err
		}
		l.Nodes = append(l.Nodes, n)
	}
	for k, n := range l.Nodes {
		n.Binary, n.DataCentre = c.Binary, fmt.Sprintf("dc%d", k%c.centres()+1)
		mix, err := MixOf(c.Mix)
		if err == nil && slices.Contains(mix, "log") {
			if n.logPipe, err = newLogPipe(filepath.Join(n.Dir, "log.pipe"), n.logPath()); err != nil {
				return nil, err
			}
		}
		if err := n.reset(n.ID, l.arguments(n, n.ID, c.bootstrapExpect(k))); err != nil {
			return nil, err
		}
	}
	if c.CopyRate > 0 {
		if err := l.writeSettings(Pacing{CopyRate: c.CopyRate}); err != nil {
			return nil, errors.Join(err, l.close())
		}
	}
	if err := prescribing.WriteAuthority(l.Dir); err != nil {
		return nil, errors.Join(err, l.close())
	}
	if c.Secure {
		if err := l.issueCertificates(ctx); err != nil {
			return nil, errors.Join(err, l.close())
		}
	}
	if c.Import != nil {
		if err := l.importInto(ctx, l.Nodes[0]); err != nil {
			return nil, errors.Join(err, l.close())
		}
	}
	if err := l.SetLinks(c.Links); err != nil {
		return nil, err
	}
	if err := l.StartAll(ctx); err != nil {
		return nil, errors.Join(err, l.close())
	}
	if c.Import != nil && c.Nodes > 1 {
		if err := l.spreadImport(ctx); err != nil {
			return nil, errors.Join(err, l.close())
		}
	}
	return l, nil
}

func newNode(dir, id string) (*Node, error) {
	row, err := freeport.Reserve(5)
	if err != nil {
		return nil, err
	}
	ports := row.Addresses()
	n := &Node{ID: id, HTTP: ports[0], GRPC: ports[1], Admin: ports[2], Peer: ports[3], Gossip: ports[4], ports: row, Dir: filepath.Join(dir, id)}
	n.disk = filepath.Join(n.Dir, "disk.json")
	if err := os.MkdirAll(n.Dir, 0o700); err != nil {
		return nil, err
	}
	return n, n.SetDisk(diskfault.Faults{})
}

// arguments returns a node's command line. If expect is 0, the node joins an existing cluster.
func (l *Lab) arguments(n *Node, member string, expect int) []string {
	var join []string
	for _, other := range l.Nodes {
		if expect > 0 || other != n {
			join = append(join, other.Gossip)
		}
	}
	arguments := []string{
		"serve", "--node-id", member, "--dc", n.DataCentre, "--data", n.DataPath(),
		"--http", n.HTTP, "--grpc", n.GRPC, "--admin", n.Admin, "--peer", n.Peer, "--gossip", n.Gossip,
		"--bootstrap-expect", strconv.Itoa(expect), "--join", strings.Join(join, ","), "--replicas", strconv.Itoa(l.Config.Replicas),
		"--shards", strconv.Itoa(l.Config.Shards), "--election-timeout", l.Config.ElectionTimeout.String(),
	}
	arguments = append(arguments, prescribing.AuthorityFlags(l.Dir)...)
	if l.Config.Secure {
		arguments = append(arguments, "--certs", l.certsPath(), "--public-url", "https://"+n.HTTP)
	} else {
		arguments = append(arguments, "--access", "gateway")
	}
	if l.Config.CopyRate > 0 {
		arguments = append(arguments, "--config", l.settingsPath())
	}
	if !l.Config.Bare {
		arguments = append(arguments, "--wan", l.wanPath(), "--lab-disk", n.disk)
	}
	if l.Config.ReadLeases != "" {
		arguments = append(arguments, "--read-leases="+l.Config.ReadLeases)
	}
	if l.Config.InventedAccesses {
		arguments = append(arguments, "--lab-history")
	}
	if l.Config.NoAudit {
		arguments = append(arguments, "--audit=false")
	}
	return arguments
}

func (l *Lab) wanPath() string { return filepath.Join(l.Dir, "wan.json") }

// StartAll starts every node that has no process, and waits until all are ready.
func (l *Lab) StartAll(ctx context.Context) error {
	for _, n := range l.Nodes {
		if err := n.Start(); err != nil {
			return err
		}
	}
	waiting, ctx := errgroup.WithContext(ctx)
	for _, n := range l.Nodes {
		waiting.Go(func() error { return n.WaitReady(ctx) })
	}
	return waiting.Wait()
}

// Upgrade performs a rolling restart with another binary.
func (l *Lab) Upgrade(ctx context.Context, binary string) error {
	for _, n := range l.Nodes {
		if err := n.Stop(); err != nil {
			return err
		}
		n.Binary = binary
		if err := errors.Join(l.StartAll(ctx), l.WaitHealthy(ctx, settleTimeout)); err != nil {
			return err
		}
	}
	return nil
}

// healAll heals all network, disk, pause and log faults.
func (l *Lab) healAll() error {
	var faults []error
	l.networkMu.Lock()
	l.cuts = nil
	faults = append(faults, l.writeCuts())
	l.networkMu.Unlock()
	for _, n := range l.Nodes {
		faults = append(faults, n.SetDisk(diskfault.Faults{}), n.Resume())
		if n.logPipe != nil {
			n.logPipe.resume()
			faults = append(faults, n.logPipe.startReader())
		}
	}
	return errors.Join(faults...)
}

// Recover heals all faults and waits until every node is ready.
func (l *Lab) Recover(ctx context.Context) error { return errors.Join(l.healAll(), l.StartAll(ctx)) }

// Crashes returns an error for each process that exited unexpectedly.
func (l *Lab) Crashes() (all []error) {
	for _, n := range l.Nodes {
		all = append(all, n.allCrashes()...)
	}
	return all
}

// close stops all processes gracefully. It does so even if healing fails, since they would otherwise leak.
func (l *Lab) close() error {
	healed := l.healAll()
	stopping := make([]error, len(l.Nodes))
	var group sync.WaitGroup
	for i, n := range l.Nodes {
		group.Go(func() { stopping[i] = errors.Join(n.Stop(), n.Release()) })
	}
	group.Wait()
	return errors.Join(healed, errors.Join(stopping...))
}

// replaceMember gives n a new member ID and an empty data directory. If elsewhere is set, it also gets new peer and gossip
// addresses.
func (l *Lab) replaceMember(n *Node, elsewhere bool) (member string, err error) {
	l.networkMu.Lock()
	defer l.networkMu.Unlock()
	if elsewhere {
		row, err := freeport.Reserve(2)
		if err != nil {
			return "", err
		}
		if n.moved != nil {
			err = n.moved.Close()
		}
		n.moved, n.Peer, n.Gossip = row, row.Addresses()[0], row.Addresses()[1]
		if err != nil {
			return "", err
		}
	}
	l.generation++
	member = fmt.Sprintf("%s-%d", n.ID, l.generation)
	if err := n.reset(member, l.arguments(n, member, 0)); err != nil {
		return "", err
	}
	return member, l.writeCuts()
}

// writeCuts replaces the network file that all nodes poll. The caller holds l.cutting.
func (l *Lab) writeCuts() error {
	file := wan.File{Nodes: map[string]wan.Place{}, Cuts: l.cuts, Links: l.links}
	for _, n := range l.Nodes {
		file.Nodes[n.MemberID()] = wan.Place{DataCentre: n.DataCentre, Peer: n.Peer, Gossip: n.Gossip}
	}
	return withDegraded(file, l.degraded).Write(l.wanPath())
}

// ledShards returns the number of shards that the node leads, or 0 if it does not respond in time.
func (n *Node) ledShards(ctx context.Context) int {
	if !n.responsive() {
		return 0
	}
	ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
	defer cancel()
	figures, _ := meter.ReadMetrics(ctx, n.Admin) // 0 on error
	return int(figures["vertebra_consensus_leading_shards"])
}

// RunningNode returns the first node from index k on that is running and not paused.
func (l *Lab) RunningNode(k int) *Node {
	for i := range l.Nodes {
		if n := l.Nodes[(k+i)%len(l.Nodes)]; n.responsive() {
			return n
		}
	}
	return l.Nodes[0]
}
