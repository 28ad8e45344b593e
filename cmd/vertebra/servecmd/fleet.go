package servecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"vertebra/api/server/sandbox"
	"vertebra/bench/history"
	"vertebra/cluster"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/node"
	"vertebra/lab/diskfault"
	"vertebra/lab/labdisk"
	"vertebra/lab/wan"
)

// fleet runs the nodes of a sandbox and injects faults into them.
type fleet struct {
	runner *node.Runner
	log    *slog.Logger
	// group runs the nodes. If one fails unexpectedly, all of them stop.
	group *errgroup.Group
	ctx   context.Context
	// firstGossiping is closed when the first node's gossip address is known.
	firstGossiping chan struct{}
	// filled is closed when the starting data has been loaded.
	filled chan struct{}
	// restoring lets one restore run at a time.
	restoring sync.Mutex
	Nodes     []*fleetNode

	mu sync.Mutex
	// file holds the network conditions that apply when no node is isolated.
	file    wan.File
	Network *wan.Network // nil in a single-node sandbox
}

// fleetNode is a sandbox node, which may be running or stopped.
type fleetNode struct {
	// disk keeps its injected faults across restarts of the node.
	disk          *labdisk.Disk
	requestFaults sandbox.RequestFaults
	// running is the handle of the node's latest run, or nil before the first.
	running atomic.Pointer[node.Running]

	// The fields below are guarded by fleet.mu.
	settings node.Settings
	gossip   string // gossip address; empty until known
	isolated bool
	cancel   context.CancelFunc // nil while stopped
	done     chan struct{}      // closed when the current run ends
}

// run runs the nodes, each in its own data centre, until ctx is done or one of them fails. Once all are up, it loads
// the patients through the first node and prints example requests. No node is ready before then.
func (f *fleet) run(ctx context.Context, s node.Settings) error {
	f.group, f.ctx = errgroup.WithContext(ctx)
	f.group.Go(func() error { <-f.ctx.Done(); return nil }) // keep running even if every node is stopped
	f.group.Go(func() error { return f.Follow(f.ctx, s) })
	var others sync.WaitGroup
	others.Add(len(f.Nodes) - 1)
	also := make([]string, len(f.Nodes)-1) // URLs of the other nodes
	f.start(f.Nodes[0], func(ctx context.Context, running *node.Running, admin *node.AdminServer) error {
		all := make(chan struct{})
		go func() { others.Wait(); close(all) }()
		if err := awaitEnd(ctx, all); err != nil {
			return err
		}
		if err := f.fill(ctx, s, running, admin, also); err != nil {
			return err
		}
		close(f.filled)
		return nil
	})
	for k, n := range f.Nodes[1:] {
		ready := sync.OnceFunc(others.Done)
		ended := f.start(n, func(ctx context.Context, running *node.Running, _ *node.AdminServer) error {
			also[k] = "http://" + running.HTTPAddress
			ready()
			return awaitEnd(ctx, f.filled)
		})
		f.group.Go(func() error { // do not wait for a node that stops before it is ready
			<-ended
			ready()
			return nil
		})
	}
	return f.group.Wait()
}

// fill loads the starting data and prints the banner.
func (f *fleet) fill(ctx context.Context, s node.Settings, running *node.Running, admin *node.AdminServer, also []string) error {
	defer f.suspendLimits()()
	if err := fillSandbox(ctx, f.runner, s, running, history.Population.Write); err != nil {
		return err
	}
	return f.printExamples(ctx, s, running, admin, also)
}

// NewFleet configures the nodes and their simulated network without starting them.
func NewFleet(p *node.Runner, s node.Settings, log *slog.Logger) (f *fleet, err error) {
	f = &fleet{runner: p, log: log, firstGossiping: make(chan struct{}), filled: make(chan struct{})}
	if s.Nodes > 1 {
		if f.file, err = FleetFile(s); err != nil {
			return nil, cli.UsageError(&cli.SettingError{Name: "wan", Reason: err.Error()})
		}
		f.Network = node.NewLabNetwork(f.file)
	}
	s.Audiences, s.InternalPorts = &node.Audiences{}, &node.InternalPorts{}
	for k := range s.Nodes {
		n := &fleetNode{disk: labdisk.New(nil, nil)}
		if n.settings, err = nodeOf(s, k); err != nil {
			return nil, err
		}
		n.settings.Fault = func(ctx context.Context, fault sandbox.Fault) error { return f.fault(ctx, n, fault) }
		n.settings.RequestFaults = &n.requestFaults
		n.settings.Restore = func(ctx context.Context, empty func(context.Context) error) error {
			return f.restore(ctx, s, n, empty)
		}
		if s.Nodes > 1 {
			n.settings.Lab = node.Lab{Network: f.Network, Disk: n.disk}
			n.settings.OnPeers = func(peer, gossip string) {
				// Remember the addresses for a restart.
				f.mu.Lock()
				defer f.mu.Unlock()
				n.settings.Peer, n.settings.Gossip = peer, gossip
				if n == f.Nodes[0] && n.gossip == "" {
					close(f.firstGossiping)
				}
				n.gossip = gossip
			}
		}
		f.Nodes = append(f.Nodes, n)
	}
	return f, nil
}

// Follow applies the --wan file whenever it changes. An invalid file is logged and ignored.
func (f *fleet) Follow(ctx context.Context, s node.Settings) error {
	if s.WAN == "" || isPreset(s.WAN) {
		return nil
	}
	node.FollowFile(ctx, s.WAN, nil, func() {
		file, err := FleetFile(s)
		if err != nil {
			f.log.Error("cannot reload the --wan file; keeping the current conditions", "file", s.WAN, "error", err)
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

// FleetFile returns the network conditions that --wan selects for the sandbox's nodes.
func FleetFile(s node.Settings) (f wan.File, err error) {
	nodes := map[string]wan.Place{}
	var centres []string
	for k := range s.Nodes {
		member, err := nodeOf(s, k)
		if err != nil {
			return f, err
		}
		nodes[member.NodeID] = wan.Place{DataCentre: member.DataCentre}
		centres = append(centres, member.DataCentre)
	}
	switch {
	case s.WAN == "":
	case isPreset(s.WAN):
		f, err = wan.Preset(s.WAN, centres)
	default:
		f, err = node.ReadWAN(s.WAN)
	}
	// Replace the file's nodes with the sandbox's. Check rejects entries that refer to any others.
	f.Nodes = nodes
	return f, errors.Join(err, f.Check())
}

// start runs a node in the background and calls prepare once it is up. The returned channel is closed when the node has
// stopped.
func (f *fleet) start(n *fleetNode, prepare func(context.Context, *node.Running, *node.AdminServer) error) <-chan struct{} {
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
			return node.IgnoreIfCancelled(ctx, err)
		}
		log := f.log
		if n != f.Nodes[0] { // the first node logs the most, so its lines stay unlabelled
			log = log.With("node", n.settings.NodeID)
		}
		err = f.runner.RunNode(ctx, s, log, func(ctx context.Context, up *node.Running, admin *node.AdminServer) error {
			f.mu.Lock() // keep the assigned ports for a restart
			n.settings.HTTP, n.settings.GRPC, n.settings.Admin = up.HTTPAddress, up.GRPCAddress, admin.Address()
			f.mu.Unlock()
			n.running.Store(up)
			return prepare(ctx, up, admin)
		})
		if ctx.Err() != nil && f.ctx.Err() == nil {
			return nil // stopped deliberately, perhaps during startup
		}
		return err
	})
	return done
}

// settingsOf returns a node's settings, with the running nodes as its join list. Every node but the first waits for the
// first node's gossip address.
func (f *fleet) settingsOf(ctx context.Context, n *fleetNode) (node.Settings, error) {
	if n != f.Nodes[0] {
		select {
		case <-f.firstGossiping:
		case <-ctx.Done():
			return node.Settings{}, ctx.Err()
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	s := n.settings
	s.Join = nil
	for _, other := range f.Nodes {
		if other != n && other.gossip != "" && other.cancel != nil {
			s.Join = append(s.Join, other.gossip)
		}
	}
	return s, nil
}

// fault injects or clears a fault. by is the node that received the request.
func (f *fleet) fault(ctx context.Context, by *fleetNode, fault sandbox.Fault) error {
	if len(f.Nodes) == 1 && !fault.AffectsRequests() {
		return fmt.Errorf("%w: this sandbox is one node: start it with --nodes 3", sandbox.ErrFault)
	}
	fault.Node = cmp.Or(fault.Node, by.settings.NodeID)
	i := slices.IndexFunc(f.Nodes, func(n *fleetNode) bool { return n.settings.NodeID == fault.Node })
	if i < 0 {
		return fmt.Errorf("%w: node: there are n1 to n%d", sandbox.ErrFault, len(f.Nodes))
	}
	n := f.Nodes[i]
	if fault.AffectsRequests() {
		n.requestFaults.Set(fault)
		return nil
	}
	switch fault.Kind {
	case "stop":
		return f.stop(ctx, n, n == by)
	case "start":
		return f.restart(ctx, n)
	case "isolate":
		f.Isolate(n, true)
		select {
		case <-time.After(cluster.LeaseDuration): // until its leases expire, the node may still serve linearizable reads
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	case "heal":
		f.Isolate(n, false)
		n.requestFaults.Clear()
		return n.disk.Set(diskfault.Faults{})
	case "slow-disk":
		delay := time.Duration(fault.Delay)
		if delay <= 0 {
			return fmt.Errorf("%w: delay: how much slower each fsync is, such as PT0.2S", sandbox.ErrFault)
		}
		if err := n.disk.Set(diskfault.Faults{FsyncDelay: diskfault.Duration(delay)}); err != nil {
			return fmt.Errorf("%w: delay: %w", sandbox.ErrFault, err)
		}
		return nil
	}
	return fmt.Errorf("%w: kind: unknown", sandbox.ErrFault)
}

// stop stops a node and waits for it. A node that is stopping itself cannot wait, because it must respond first.
func (f *fleet) stop(ctx context.Context, n *fleetNode, itself bool) error {
	f.mu.Lock()
	cancel, done := n.cancel, n.done
	n.cancel = nil
	f.mu.Unlock()
	if cancel == nil {
		return fmt.Errorf("%w: %s is stopped already", sandbox.ErrFault, n.settings.NodeID)
	}
	// A node that gives up on a slow shutdown keeps its directory locked, which only the end of a process would release.
	if err := n.disk.Set(diskfault.Faults{}); err != nil {
		return err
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

// restart restarts a stopped node and waits until it is ready.
func (f *fleet) restart(ctx context.Context, n *fleetNode) error {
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
	n.settings.OnReady = func() { close(up) }
	f.mu.Unlock()
	f.start(n, func(context.Context, *node.Running, *node.AdminServer) error { return nil })
	return awaitEnd(ctx, up)
}

// Isolate partitions a node from all others in both directions, or heals the partition.
func (f *fleet) Isolate(n *fleetNode, cut bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	n.isolated = cut
	f.change()
}

// change applies f.file and the current partitions to the network. f.mu must be held.
func (f *fleet) change() {
	now := f.file
	now.Cuts = slices.Clone(f.file.Cuts)
	for _, other := range f.Nodes {
		if other.isolated {
			now.Cuts = append(now.Cuts, wan.CutRule{From: other.settings.NodeID, To: wan.Any, Cut: wan.Stall, BothWays: true})
		}
	}
	f.Network.Change(now.Conditions)
}
