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

// lab is a cluster of processes, and the ways to break it.
type lab struct {
	dir    string
	config Config
	nodes  []*node
	// can says in which ways this binary can be broken.
	can capabilities

	// cuts are in force; the file that the processes follow has the same.
	cutting sync.Mutex
	cuts    []wan.CutLine
	links   []wan.LinkLine
	// generation counts the nodes that replaced others.
	generation int

	victims victims
	// injected counts the faults that have begun.
	injected atomic.Int64
	// replacing is held while a node is lost for good and not replaced.
	replacing sync.Mutex
	// suspect: something was found, so that the nodes' data and logs are kept.
	suspect bool
}

// inLab runs a scenario in a cluster of its own. The nodes' folders are left when it fails, or suspects something.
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

// capabilities are the flags of serve that only a lab uses, and whether the operator's
// calls are answered. Help names all flags: an older build has fewer.
type capabilities struct {
	wan, disk, operator bool
	help                string
}

// known leaves out flags, each with a value, that the build does not have.
func (c capabilities) known(flags []string) (known []string) {
	for i := 0; i+1 < len(flags); i += 2 {
		if strings.Contains(c.help, flags[i]+" ") {
			known = append(known, flags[i], flags[i+1])
		}
	}
	return known
}

// newLab forms a cluster in a folder and returns when all its nodes are ready.
func newLab(ctx context.Context, c Config, dir string) (_ *lab, err error) {
	// The binary's help says what it can.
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

// arguments are serve's for a node: one of those that found the cluster, or, when it
// expects no others, one that joins it.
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

// upgrade restarts one node after the other with another binary.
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

// healAll takes every fault back.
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

// comeBack heals everything, and returns when all nodes are ready.
func (l *lab) comeBack(ctx context.Context) error { return errors.Join(l.healAll(), l.startAll(ctx)) }

// crashes lists the processes that ended by themselves.
func (l *lab) crashes() (all []error) {
	for _, n := range l.nodes {
		all = append(all, n.allCrashes()...)
	}
	return all
}

// close ends all processes in order, also where what is broken cannot be healed before: nothing else
// would end them.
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

// replaced makes another node stand at a place, one unknown to the others: at other
// addresses for nodes, or, like one whose disk was replaced, at the same.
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

// writeCuts puts the file in place that all nodes follow. The lock is held.
func (l *lab) writeCuts() error {
	file := wan.File{Nodes: map[string]wan.Place{}, Cuts: l.cuts, Links: l.links}
	for _, n := range l.nodes {
		file.Nodes[n.now()] = wan.Place{DataCentre: n.dataCentre, Peer: n.peer, Gossip: n.gossip}
	}
	return file.Write(l.wanPath())
}

// leading asks a node how many shards it leads; 0 when it does not say in time.
func (n *node) leading(ctx context.Context) int {
	if !n.answers() {
		return 0
	}
	ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
	defer cancel()
	figures, _ := meter.ReadFigures(ctx, n.admin) // a node that does not answer counts as no leader
	return int(figures["vertebra_consensus_leading_shards"])
}
