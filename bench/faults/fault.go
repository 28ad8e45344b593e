package faults

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"vertebra/lab/diskfault"
	"vertebra/lab/wan"
)

// fault is a failure that can be injected and healed. One goroutine first injects it, which chooses the target, and
// then heals it.
type fault interface {
	// String names the fault and, once it is injected, its target.
	String() string
	inject(ctx context.Context, l *Lab) error
	heal(ctx context.Context, l *Lab) error
}

// errNoTarget means that a fault has no available target and is skipped.
var errNoTarget = errors.New("faults: no such node is free")

// role selects the target of a fault.
type role uint8

const (
	anyNode role = iota
	// leader is the node that leads most shards, follower the one that leads fewest.
	leader
	follower
)

func (r role) String() string { return [...]string{"any", "leader", "follower"}[r] }

// victims tracks the nodes that currently have a fault. A node has at most one at a time.
type victims struct {
	mu    sync.Mutex
	taken []*Node
	// counts is the history of len(taken).
	counts []count
}

// count is the number of faulty nodes from a given time on.
type count struct {
	from  time.Time
	nodes int
}

// note records the current number of faulty nodes. The caller holds v.mu.
func (v *victims) note() { v.counts = append(v.counts, count{time.Now(), len(v.taken)}) }

// intervalsWithAtLeast returns the intervals, relative to began, in which at least the given number of nodes had faults.
func (v *victims) intervalsWithAtLeast(nodes int, began time.Time) (spans []span) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for i, c := range v.counts {
		if c.nodes < nodes {
			continue
		}
		s := span{c.from.Sub(began), forever}
		if i+1 < len(v.counts) {
			s.to = v.counts[i+1].from.Sub(began)
		}
		spans = append(spans, s)
	}
	return spans
}

func (v *victims) take(nodes ...*Node) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, n := range nodes {
		if slices.Contains(v.taken, n) {
			return false
		}
	}
	v.taken = append(v.taken, nodes...)
	v.note()
	return true
}

func (v *victims) release(nodes ...*Node) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.taken = slices.DeleteFunc(v.taken, func(n *Node) bool { return slices.Contains(nodes, n) })
	v.note()
}

// choose returns the nodes sorted by how well they fit a role.
func (l *Lab) choose(ctx context.Context, r role, draw int) []*Node {
	nodes := slices.Clone(l.Nodes)
	first := draw % len(nodes)
	nodes = append(nodes[first:], nodes[:first]...)
	if r == anyNode {
		return nodes
	}
	leads := l.Leaders(ctx)
	slices.SortStableFunc(nodes, func(a, b *Node) int {
		if r == leader {
			return leads[b] - leads[a]
		}
		return leads[a] - leads[b]
	})
	return nodes
}

// Leaders counts the shards that each node leads.
func (l *Lab) Leaders(ctx context.Context) map[*Node]int {
	var mu sync.Mutex
	leads := map[*Node]int{}
	var asking sync.WaitGroup
	for _, n := range l.Nodes {
		asking.Go(func() {
			count := n.ledShards(ctx)
			mu.Lock()
			defer mu.Unlock()
			leads[n] = count
		})
	}
	asking.Wait()
	return leads
}

// faultTarget is the target node of a fault, chosen by role.
type faultTarget struct {
	role role
	draw int
	// If set, only is the ID of the one node that may be chosen.
	only string
	node *Node
}

// take reserves a running node that has no other fault.
func (b *faultTarget) take(ctx context.Context, l *Lab) error {
	for _, n := range l.choose(ctx, b.role, b.draw) {
		if (b.only == "" || b.only == n.ID) && n.responsive() && l.victims.take(n) {
			b.node = n
			return nil
		}
	}
	return errNoTarget
}

func (b *faultTarget) named(name string) string {
	if b.node == nil {
		return name + " " + b.role.String()
	}
	return fmt.Sprintf("%s %v %s", name, b.role, b.node.ID)
}

// nodeFault is a fault of one node, defined by the functions that inject and heal it.
type nodeFault struct {
	faultTarget
	name       string
	injectFunc func(l *Lab, n *Node) error
	healFunc   func(n *Node) error
}

func (f *nodeFault) String() string { return f.named(f.name) }

func (f *nodeFault) inject(ctx context.Context, l *Lab) error {
	if err := f.take(ctx, l); err != nil {
		return err
	}
	return f.injectFunc(l, f.node)
}

func (f *nodeFault) heal(_ context.Context, l *Lab) error {
	defer l.victims.release(f.node)
	return f.healFunc(f.node)
}

// kill returns a fault that sends SIGKILL to a node, and restarts it with the same data directory.
func kill(b faultTarget) fault {
	return &nodeFault{b, "kill", func(_ *Lab, n *Node) error { n.Kill(); return nil }, (*Node).Start}
}

// pause returns a fault that sends SIGSTOP to a node, and later SIGCONT.
func pause(b faultTarget) fault {
	return &nodeFault{b, "pause", func(_ *Lab, n *Node) error { return n.Pause() }, (*Node).Resume}
}

// The directions of a cut. With [cutOutgoing] the node can still receive, and with [cutIncoming] it can still send.
const (
	bothWays    = "both ways"
	cutOutgoing = "unheard"
	cutIncoming = "deaf"
)

// cut returns a fault that breaks a node's outgoing traffic, its incoming traffic, or both.
func cut(b faultTarget, how wan.Cut, way string) fault {
	var whole func() error
	return &nodeFault{b, "cut " + way + " " + how.String(), func(l *Lab, n *Node) (err error) {
		line := wan.CutRule{From: n.MemberID(), To: wan.Any, Cut: how, BothWays: way == bothWays}
		if way == cutIncoming {
			line.From, line.To = wan.Any, n.MemberID()
		}
		whole, err = l.Cut([]wan.CutRule{line})
		return err
	}, func(*Node) error { return whole() }}
}

// badDisk returns a fault that makes a disk slow, hung or nearly full. The node must survive a full disk, and accept
// writes again when space returns.
func badDisk(b faultTarget, name string, faults diskfault.Faults) fault {
	return &nodeFault{b, name, func(_ *Lab, n *Node) error { return n.SetDisk(faults) }, func(n *Node) error { return n.SetDisk(diskfault.Faults{}) }}
}

func slowDisk(b faultTarget, delay time.Duration) fault {
	return badDisk(b, "slow disk", diskfault.Faults{FsyncDelay: diskfault.Duration(delay)})
}

// fullDiskBytes is the free space of a full disk, too little for any store.
const fullDiskBytes = 1 << 20

// brokenDisk returns a fault that fails writes without warning. The node may exit, since it must not acknowledge data
// that it cannot store. Healing restarts it.
func brokenDisk(b faultTarget, writeError string) fault {
	return &nodeFault{b, "broken disk", func(_ *Lab, n *Node) error {
		n.allowExit()
		return n.SetDisk(diskfault.Faults{WriteError: writeError})
	}, func(n *Node) error {
		n.Kill() // do not trust a process that survived a disk error
		return errors.Join(n.SetDisk(diskfault.Faults{}), n.Start())
	}}
}

// logFault returns a fault in which the reader of a node's log stalls with a full pipe, or closes it.
func logFault(b faultTarget, gone bool) fault {
	name, breaks := "stalled log", (*logPipe).stall
	if gone {
		name, breaks = "closed log", (*logPipe).closeReader
	}
	return &nodeFault{b, name, func(_ *Lab, n *Node) error { return breaks(n.logPipe) }, func(n *Node) error {
		n.logPipe.resume()
		return n.logPipe.startReader()
	}}
}

// killAll is kill -9 of all nodes at once.
type killAll struct{}

func (*killAll) String() string { return "kill all" }

func (*killAll) inject(_ context.Context, l *Lab) error {
	if !l.victims.take(l.Nodes...) {
		return errNoTarget
	}
	var killing sync.WaitGroup
	for _, n := range l.Nodes {
		killing.Go(n.Kill)
	}
	killing.Wait()
	return nil
}

func (*killAll) heal(_ context.Context, l *Lab) error {
	defer l.victims.release(l.Nodes...)
	for _, n := range l.Nodes {
		if err := n.Start(); err != nil {
			return err
		}
	}
	return nil
}
