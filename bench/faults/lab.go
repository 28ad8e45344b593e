package faults

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"vertebra/bench/meter"
	"vertebra/lab/freeport"
	"vertebra/lab/labdisk"
	"vertebra/lab/wan"
)

// lab is a cluster of processes into which faults can be injected.
type lab struct {
	dir    string
	config Config
	nodes  []*node
	// can lists the kinds of fault injection that the binary supports.
	can capabilities

	// cutting guards the current cuts and links, which mirror the network file that the processes poll.
	cutting sync.Mutex
	cuts    []wan.CutLine
	links   []wan.LinkLine
	// generation counts the nodes that replaced others.
	generation int

	victims victims
	// injected counts the faults that have begun.
	injected atomic.Int64
	// replacing is held from a node's loss of data until its recovery or replacement.
	replacing sync.Mutex
	// suspect is set after a finding, to keep the nodes' data and logs.
	suspect bool
}

// inLab starts a cluster, calls run and stops the cluster. It keeps the nodes' directories after an error or a finding.
func inLab(ctx context.Context, c Config, name string, run func(*lab) error) error {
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
	if l.suspect {
		return nil
	}
	return os.RemoveAll(dir)
}

// capabilities records whether a binary has the fault injection flags and the admin API. help is the help text of
// serve, which lists fewer flags in older releases.
type capabilities struct {
	wan, disk, operator bool
	help                string
}

// known filters flag and value pairs, keeping those that the binary supports.
func (c capabilities) known(flags []string) (known []string) {
	for i := 0; i+1 < len(flags); i += 2 {
		if strings.Contains(c.help, flags[i]+" ") {
			known = append(known, flags[i], flags[i+1])
		}
	}
	return known
}

// newLab starts a cluster in dir and waits until all nodes are ready.
func newLab(ctx context.Context, c Config, dir string) (_ *lab, err error) {
	// Detect the supported flags from the help text.
	out, err := exec.CommandContext(ctx, c.Binary, "serve", "--help").CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("faults: %s serve --help: %w", filepath.Base(c.Binary), err)
	}
	text := string(out)
	can := capabilities{wan: strings.Contains(text, "--wan"), disk: strings.Contains(text, "--lab-disk"), help: text}
	can.wan, can.disk = can.wan && !c.Bare, can.disk && !c.Bare
	l := &lab{dir: dir, config: c, can: can}
	for k := range c.Nodes {
		n, err := newNode(dir, fmt.Sprintf("n%d", k+1))
		if err != nil {
			return nil, err
		}
		l.nodes = append(l.nodes, n)
	}
	for k, n := range l.nodes {
		n.binary, n.dataCentre = c.Binary, fmt.Sprintf("dc%d", k%c.centres()+1)
		mix, err := mixOf(c.Mix)
		if err == nil && slices.Contains(mix, "log") {
			if n.words, err = listen(filepath.Join(n.dir, "log.pipe"), n.logPath()); err != nil {
				return nil, err
			}
		}
		if err := n.become(n.id, l.arguments(n, n.id, c.Nodes)); err != nil {
			return nil, err
		}
	}
	if err := l.writeCuts(); err != nil {
		return nil, err
	}
	if err := l.startAll(ctx); err != nil {
		return nil, errors.Join(err, l.close())
	}
	_, err = l.status(ctx)
	l.can.operator = err == nil
	return l, nil
}

func newNode(dir, id string) (*node, error) {
	row, err := freeport.Reserve(5)
	if err != nil {
		return nil, err
	}
	ports := row.Addresses()
	n := &node{id: id, http: ports[0], grpc: ports[1], admin: ports[2], peer: ports[3], gossip: ports[4], ports: row, dir: filepath.Join(dir, id)}
	n.disk = filepath.Join(n.dir, "disk.json")
	if err := os.MkdirAll(n.dir, 0o700); err != nil {
		return nil, err
	}
	return n, n.setDisk(labdisk.Faults{})
}

// arguments returns a node's command line. If expect is 0, the node joins an existing cluster.
func (l *lab) arguments(n *node, member string, expect int) []string {
	var join []string
	for _, other := range l.nodes {
		if expect > 0 || other != n {
			join = append(join, other.gossip)
		}
	}
	arguments := []string{
		"--node-id", member, "--dc", n.dataCentre, "--data", n.dataPath(),
		"--http", n.http, "--grpc", n.grpc, "--admin", n.admin, "--peer", n.peer, "--gossip", n.gossip,
		"--bootstrap-expect", strconv.Itoa(expect), "--join", strings.Join(join, ","), "--replicas", strconv.Itoa(l.config.Replicas),
		"--shards", strconv.Itoa(l.config.Shards), "--access", "gateway", "--election-timeout", l.config.ElectionTimeout.String(),
	}
	if l.can.wan {
		arguments = append(arguments, "--wan", l.wanPath())
	}
	if l.can.disk {
		arguments = append(arguments, "--lab-disk", n.disk)
	}
	arguments = append([]string{"serve"}, l.can.known(arguments)...)
	if l.config.ReadLeases != "" {
		arguments = append(arguments, "--read-leases="+l.config.ReadLeases)
	}
	return arguments
}

func (l *lab) wanPath() string { return filepath.Join(l.dir, "wan.json") }

// startAll starts every node that has no process, and waits until all are ready.
func (l *lab) startAll(ctx context.Context) error {
	for _, n := range l.nodes {
		if err := n.start(); err != nil {
			return err
		}
	}
	waiting, ctx := errgroup.WithContext(ctx)
	for _, n := range l.nodes {
		waiting.Go(func() error { return n.waitReady(ctx) })
	}
	return waiting.Wait()
}

// upgrade performs a rolling restart with another binary.
func (l *lab) upgrade(ctx context.Context, binary string) error {
	for _, n := range l.nodes {
		if err := n.stop(); err != nil {
			return err
		}
		n.binary = binary
		if err := errors.Join(l.startAll(ctx), l.waitWell(ctx, settledPatience)); err != nil {
			return err
		}
	}
	return nil
}

// healAll heals all network, disk, pause and log faults.
func (l *lab) healAll() error {
	var faults []error
	l.cutting.Lock()
	l.cuts = nil
	faults = append(faults, l.writeCuts())
	l.cutting.Unlock()
	for _, n := range l.nodes {
		faults = append(faults, n.setDisk(labdisk.Faults{}), n.resume())
		if n.words != nil {
			n.words.goOn()
			faults = append(faults, n.words.hear())
		}
	}
	return errors.Join(faults...)
}

// comeBack heals all faults and waits until every node is ready.
func (l *lab) comeBack(ctx context.Context) error { return errors.Join(l.healAll(), l.startAll(ctx)) }

// crashes returns an error for each process that exited unexpectedly.
func (l *lab) crashes() (all []error) {
	for _, n := range l.nodes {
		all = append(all, n.allCrashes()...)
	}
	return all
}

// close stops all processes gracefully. It does so even if healing fails, since they would otherwise leak.
func (l *lab) close() error {
	healed := l.healAll()
	stopping := make([]error, len(l.nodes))
	var group sync.WaitGroup
	for i, n := range l.nodes {
		group.Go(func() { stopping[i] = errors.Join(n.stop(), n.release()) })
	}
	group.Wait()
	return errors.Join(healed, errors.Join(stopping...))
}

// replaced gives n a new member ID and an empty data directory. If elsewhere is set, it also gets new peer and gossip
// addresses.
func (l *lab) replaced(n *node, elsewhere bool) (member string, err error) {
	l.cutting.Lock()
	defer l.cutting.Unlock()
	if elsewhere {
		row, err := freeport.Reserve(2)
		if err != nil {
			return "", err
		}
		if n.moved != nil {
			err = n.moved.Close()
		}
		n.moved, n.peer, n.gossip = row, row.Addresses()[0], row.Addresses()[1]
		if err != nil {
			return "", err
		}
	}
	l.generation++
	member = fmt.Sprintf("%s-%d", n.id, l.generation)
	if err := n.become(member, l.arguments(n, member, 0)); err != nil {
		return "", err
	}
	return member, l.writeCuts()
}

// writeCuts replaces the network file that all nodes poll. The caller holds l.cutting.
func (l *lab) writeCuts() error {
	file := wan.File{Nodes: map[string]wan.Place{}, Cuts: l.cuts, Links: l.links}
	for _, n := range l.nodes {
		file.Nodes[n.now()] = wan.Place{DataCentre: n.dataCentre, Peer: n.peer, Gossip: n.gossip}
	}
	return file.Write(l.wanPath())
}

// leading returns the number of shards that the node leads, or 0 if it does not respond in time.
func (n *node) leading(ctx context.Context) int {
	if !n.answers() {
		return 0
	}
	ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
	defer cancel()
	figures, _ := meter.ReadFigures(ctx, n.admin) // 0 on error
	return int(figures["vertebra_consensus_leading_shards"])
}
