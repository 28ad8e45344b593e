package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"vertebra/api/server/sandbox"
	"vertebra/cluster"
	"vertebra/lab/labdisk"
	"vertebra/lab/wan"
)

// fleet is the nodes of a sandbox, with what can go wrong with them.
type fleet struct {
	program *program
	log     *slog.Logger
	// group runs the nodes: one that fails, and was not stopped, ends all.
	group *errgroup.Group
	ctx   context.Context
	// found is closed when the first node gossips.
	found chan struct{}
	nodes []*fleetNode

	mu sync.Mutex
	// file is what is between the nodes when none is isolated.
	file    wan.File
	network *wan.Network // nil in a sandbox of one
}

// fleetNode is one node: running, or stopped for a while.
type fleetNode struct {
	// disk outlives the process that a node is, as a disk does.
	disk *labdisk.Disk

	// The fleet's lock is held for what follows.
	settings settings
	gossip   string // where it gossips; empty until it does
	isolated bool
	cancel   context.CancelFunc // nil: stopped
	done     chan struct{}      // closed when a run has ended
}

// run runs the sandbox's nodes, each in a data centre of its own, until the
// context ends or one of them fails, which ends all. The first fills the sandbox and
// says what to try, once the others are ready too.
func (f *fleet) run(ctx context.Context, s settings) error {
	f.group, f.ctx = errgroup.WithContext(ctx)
	f.group.Go(func() error { <-f.ctx.Done(); return nil }) // all may be stopped and none have ended
	f.group.Go(func() error { return f.follow(f.ctx, s) })
	var others sync.WaitGroup
	others.Add(len(f.nodes) - 1)
	also := make([]string, len(f.nodes)-1) // where the others answer
	f.start(f.nodes[0], func(ctx context.Context, running *running, admin *adminServer) error {
		all := make(chan struct{})
		go func() { others.Wait(); close(all) }()
		if err := awaitEnd(ctx, all); err != nil {
			return err
		}
		if err := f.fill(ctx, s, running); err != nil {
			return err
		}
		return f.printTry(ctx, s, running, admin, also)
	})
	for k, n := range f.nodes[1:] {
		ready := sync.OnceFunc(others.Done)
		ended := f.start(n, func(_ context.Context, running *running, _ *adminServer) error {
			also[k] = "http://" + running.httpAddress
			ready()
			return nil
		})
		f.group.Go(func() error { // a node that is stopped at once keeps nobody waiting
			<-ended
			ready()
			return nil
		})
	}
	return f.group.Wait()
}

// newFleet makes the nodes and what is between them; none runs yet.
func newFleet(p *program, s settings, log *slog.Logger) (f *fleet, err error) {
	f = &fleet{program: p, log: log, found: make(chan struct{})}
	if s.Nodes > 1 {
		if f.file, err = fleetFile(s); err != nil {
			return nil, misuse(&settingError{"wan", err.Error()})
		}
		f.network = newLabNetwork(f.file)
	}
	s.audiences = &audiences{}
	for k := range s.Nodes {
		n := &fleetNode{disk: labdisk.New(nil, time.Sleep)}
		if n.settings, err = s.nodeOf(k); err != nil {
			return nil, err
		}
		n.settings.fault = func(ctx context.Context, fault sandbox.Fault) error { return f.fault(ctx, n, fault) }
		if s.Nodes > 1 {
			n.settings.lab = lab{network: f.network, disk: n.disk}
			n.settings.onPeers = func(peer, gossip string) {
				// Noted so that the node can be started at the same addresses again.
				f.mu.Lock()
				defer f.mu.Unlock()
				n.settings.Peer, n.settings.Gossip = peer, gossip
				if n == f.nodes[0] && n.gossip == "" {
					close(f.found)
				}
				n.gossip = gossip
			}
		}
		f.nodes = append(f.nodes, n)
	}
	return f, nil
}

// follow takes over what a file of --wan says whenever it changes. One that is bad is
// reported, and what it said before stands.
func (f *fleet) follow(ctx context.Context, s settings) error {
	if s.WAN == "" || isPreset(s.WAN) {
		return nil
	}
	followFile(ctx, s.WAN, nil, func() {
		file, err := fleetFile(s)
		if err != nil {
			f.log.Error("a changed file of conditions is not followed; what it said before stands", "file", s.WAN, "error", err)
			return
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		f.file = file
		f.change()
	})
	return nil
}

func isPreset(name string) bool { return name == "uk" || name == "wide" }

// fleetFile is what --wan says about the nodes of a sandbox.
func fleetFile(s settings) (f wan.File, err error) {
	nodes := map[string]wan.Place{}
	var centres []string
	for k := range s.Nodes {
		node, err := s.nodeOf(k)
		if err != nil {
			return f, err
		}
		nodes[node.NodeID] = wan.Place{DataCentre: node.DataCentre}
		centres = append(centres, node.DataCentre)
	}
	switch {
	case s.WAN == "":
	case isPreset(s.WAN):
		f, err = wan.Preset(s.WAN, centres)
	default:
		f, err = readWAN(s.WAN)
	}
	// The nodes are this sandbox's own, whatever the file calls them; Check finds lines
	// about others.
	f.Nodes = nodes
	return f, errors.Join(err, f.Check())
}

// start runs a node until it is stopped; prepare is called when it is up. The channel
// is closed when the run has ended.
func (f *fleet) start(n *fleetNode, prepare func(context.Context, *running, *adminServer) error) <-chan struct{} {
	ctx, cancel := context.WithCancel(f.ctx)
	f.mu.Lock()
	defer f.mu.Unlock()
	done := make(chan struct{})
	n.cancel, n.done = cancel, done
	f.group.Go(func() error {
		defer close(done)
		defer cancel()
		s, err := f.settingsOf(ctx, n)
		if err != nil {
			return notInterrupted(ctx, err)
		}
		log := f.log
		if n != f.nodes[0] { // which has most to say
			log = log.With("node", n.settings.NodeID)
		}
		err = f.program.runNode(ctx, s, log, func(ctx context.Context, up *running, admin *adminServer) error {
			f.mu.Lock() // the ports that it was given stay, for when it is started again
			n.settings.HTTP, n.settings.GRPC, n.settings.Admin = up.httpAddress, up.grpcAddress, admin.address()
			f.mu.Unlock()
			return prepare(ctx, up, admin)
		})
		if ctx.Err() != nil && f.ctx.Err() == nil {
			return nil // it was stopped, perhaps before it was up
		}
		return err
	})
	return done
}

// settingsOf is how a node is to run now: it joins those that gossip. All but the
// first wait until that one does.
func (f *fleet) settingsOf(ctx context.Context, n *fleetNode) (settings, error) {
	if n != f.nodes[0] {
		select {
		case <-f.found:
		case <-ctx.Done():
			return settings{}, ctx.Err()
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	s := n.settings
	s.Join = nil
	for _, other := range f.nodes {
		if other != n && other.gossip != "" && other.cancel != nil {
			s.Join = append(s.Join, other.gossip)
		}
	}
	return s, nil
}

// fault makes something go wrong; by is the node that was asked to.
func (f *fleet) fault(ctx context.Context, by *fleetNode, fault sandbox.Fault) error {
	if len(f.nodes) == 1 {
		return fmt.Errorf("%w: this sandbox is one node: start it with --nodes 3", sandbox.ErrFault)
	}
	i := slices.IndexFunc(f.nodes, func(n *fleetNode) bool { return n.settings.NodeID == fault.Node })
	if i < 0 {
		return fmt.Errorf("%w: node: there are n1 to n%d", sandbox.ErrFault, len(f.nodes))
	}
	n := f.nodes[i]
	switch fault.Kind {
	case "stop":
		return f.stop(ctx, n, n == by)
	case "start":
		return f.startAgain(ctx, n)
	case "isolate":
		f.isolate(n, true)
		select {
		case <-time.After(cluster.LeaseGiven): // until then the node may still answer linearizable reads
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	case "heal":
		f.isolate(n, false)
		return n.disk.Set(labdisk.Faults{})
	case "slow-disk":
		delay := time.Duration(fault.Delay)
		if delay <= 0 {
			return fmt.Errorf("%w: delay: how much slower each fsync is, such as PT0.2S", sandbox.ErrFault)
		}
		if err := n.disk.Set(labdisk.Faults{FsyncDelay: labdisk.Duration(delay)}); err != nil {
			return fmt.Errorf("%w: delay: %w", sandbox.ErrFault, err)
		}
		return nil
	}
	return fmt.Errorf("%w: kind: unknown", sandbox.ErrFault)
}

// stop ends a node. One that is asked to stop itself answers first.
func (f *fleet) stop(ctx context.Context, n *fleetNode, itself bool) error {
	f.mu.Lock()
	cancel, done := n.cancel, n.done
	n.cancel = nil
	f.mu.Unlock()
	if cancel == nil {
		return fmt.Errorf("%w: %s is stopped already", sandbox.ErrFault, n.settings.NodeID)
	}
	cancel()
	if itself {
		return nil
	}
	return awaitEnd(ctx, done)
}

func awaitEnd(ctx context.Context, done <-chan struct{}) error {
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// startAgain starts a node that was stopped, and returns when it serves.
func (f *fleet) startAgain(ctx context.Context, n *fleetNode) error {
	f.mu.Lock()
	runs, last := n.cancel != nil, n.done
	f.mu.Unlock()
	if runs {
		return fmt.Errorf("%w: %s runs already", sandbox.ErrFault, n.settings.NodeID)
	}
	if err := awaitEnd(ctx, last); err != nil {
		return err
	}
	up := make(chan struct{})
	f.mu.Lock()
	n.settings.onReady = func() { close(up) }
	f.mu.Unlock()
	f.start(n, func(context.Context, *running, *adminServer) error { return nil })
	return awaitEnd(ctx, up)
}

// isolate cuts a node off from all others, both ways, or heals that.
func (f *fleet) isolate(n *fleetNode, cut bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	n.isolated = cut
	f.change()
}

// change sets what is between the nodes: what the file says, and who is isolated. The
// lock is held.
func (f *fleet) change() {
	now := f.file
	now.Cuts = slices.Clone(f.file.Cuts)
	for _, other := range f.nodes {
		if other.isolated {
			now.Cuts = append(now.Cuts, wan.CutLine{From: other.settings.NodeID, To: wan.Any, Cut: wan.Stall, BothWays: true})
		}
	}
	f.network.Change(now.Conditions)
}
