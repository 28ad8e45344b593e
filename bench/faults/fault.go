package faults

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"vertebra/lab/labdisk"
	"vertebra/lab/wan"
)

// fault is one thing that goes wrong, and back. Its do chooses the node, and is
// called before its heal, both by one goroutine.
type fault interface {
	// String names the fault and, once done, the node.
	String() string
	do(ctx context.Context, l *lab) error
	heal(ctx context.Context, l *lab) error
}

// errNobody: there is no node that the fault could befall. It is left out.
var errNobody = errors.New("faults: no such node is free")

// role is which node a fault befalls.
type role uint8

const (
	anybody role = iota
	// leader is the node that leads most shards, follower the one that leads fewest.
	leader
	follower
)

func (r role) String() string { return [...]string{"any", "leader", "follower"}[r] }

// victims are the nodes that a fault of processes has now: no two have the same.
type victims struct {
	mu    sync.Mutex
	taken []*node
	// counts says how many they were, and from when on.
	counts []count
}

// count is how many nodes had a fault from a moment on.
type count struct {
	from  time.Time
	nodes int
}

// note keeps how many there are now. The lock is held.
func (v *victims) note() { v.counts = append(v.counts, count{time.Now(), len(v.taken)}) }

// many lists when at least so many nodes had faults at once, since a beginning.
func (v *victims) many(nodes int, began time.Time) (spans []span) {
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

func (v *victims) take(nodes ...*node) bool {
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

func (v *victims) release(nodes ...*node) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.taken = slices.DeleteFunc(v.taken, func(n *node) bool { return slices.Contains(nodes, n) })
	v.note()
}

// choose lists the nodes from the one that fits a role best.
func (l *lab) choose(ctx context.Context, r role, draw int) []*node {
	nodes := slices.Clone(l.nodes)
	first := draw % len(nodes)
	nodes = append(nodes[first:], nodes[:first]...)
	if r == anybody {
		return nodes
	}
	leads := l.leaders(ctx)
	slices.SortStableFunc(nodes, func(a, b *node) int {
		if r == leader {
			return leads[b] - leads[a]
		}
		return leads[a] - leads[b]
	})
	return nodes
}

// leaders counts the shards that each node leads.
func (l *lab) leaders(ctx context.Context) map[*node]int {
	var mu sync.Mutex
	leads := map[*node]int{}
	var asking sync.WaitGroup
	for _, n := range l.nodes {
		asking.Go(func() {
			count := n.leading(ctx)
			mu.Lock()
			defer mu.Unlock()
			leads[n] = count
		})
	}
	asking.Wait()
	return leads
}

// befall is a node that a fault has, chosen by role.
type befall struct {
	role role
	draw int
	// only is the id of the one node that may be chosen, "" for any.
	only string
	node *node
}

// take chooses a free node that answers.
func (b *befall) take(ctx context.Context, l *lab) error {
	for _, n := range l.choose(ctx, b.role, b.draw) {
		if (b.only == "" || b.only == n.id) && n.answers() && l.victims.take(n) {
			b.node = n
			return nil
		}
	}
	return errNobody
}

func (b *befall) named(name string) string {
	if b.node == nil {
		return name + " " + b.role.String()
	}
	return fmt.Sprintf("%s %v %s", name, b.role, b.node.id)
}

// affliction is a fault of one node: what breaks it, and what makes it whole again.
type affliction struct {
	befall
	name   string
	breaks func(l *lab, n *node) error
	mends  func(n *node) error
}

func (f *affliction) String() string { return f.named(f.name) }

func (f *affliction) do(ctx context.Context, l *lab) error {
	if err := f.take(ctx, l); err != nil {
		return err
	}
	return f.breaks(l, f.node)
}

func (f *affliction) heal(_ context.Context, l *lab) error {
	defer l.victims.release(f.node)
	return f.mends(f.node)
}

// kill is kill -9 of one node; it starts again on its folder.
func kill(b befall) fault {
	return &affliction{b, "kill", func(_ *lab, n *node) error { n.kill(); return nil }, (*node).start}
}

// pause is SIGSTOP of one node, and SIGCONT.
func pause(b befall) fault {
	return &affliction{b, "pause", func(_ *lab, n *node) error { return n.pause() }, (*node).resume}
}

// The ways of a cut: hears and speaks are which of them stays whole for the node.
const (
	bothWays = "both ways"
	hears    = "unheard"
	speaks   = "deaf"
)

// cut breaks what one node says to the others, what they say to it, or both.
func cut(b befall, how wan.Cut, way string) fault {
	var whole func() error
	return &affliction{b, "cut " + way + " " + how.String(), func(l *lab, n *node) (err error) {
		line := wan.CutLine{From: n.now(), To: wan.Any, Cut: how, BothWays: way == bothWays}
		if way == speaks {
			line.From, line.To = wan.Any, n.now()
		}
		whole, err = l.cutAll([]wan.CutLine{line})
		return err
	}, func(*node) error { return whole() }}
}

// badDisk is a disk of one node that is slow, hangs, or says that it has hardly any room left. The node has to see the
// last coming: it goes on, and takes writes again when there is room.
func badDisk(b befall, name string, faults labdisk.Faults) fault {
	return &affliction{b, name, func(_ *lab, n *node) error { return n.setDisk(faults) }, func(n *node) error { return n.setDisk(labdisk.Faults{}) }}
}

func slowDisk(b befall, delay time.Duration) fault {
	return badDisk(b, "slow disk", labdisk.Faults{FsyncDelay: labdisk.Duration(delay)})
}

// leftBytes is less than any store can go on with.
const leftBytes = 1 << 20

// brokenDisk is one that takes no writes, without warning. The node may end itself: what
// it cannot keep it must not acknowledge. It is started again when the disk is whole.
func brokenDisk(b befall, writeError string) fault {
	return &affliction{b, "broken disk", func(_ *lab, n *node) error {
		n.excuse()
		return n.setDisk(labdisk.Faults{WriteError: writeError})
	}, func(n *node) error {
		n.kill() // what goes on after an error of the disk is not trusted to be whole
		return errors.Join(n.setDisk(labdisk.Faults{}), n.start())
	}}
}

// deafLog is a node's log that nothing reads: the reader stands still with the pipe full, or has gone.
func deafLog(b befall, gone bool) fault {
	name, breaks := "stalled log", (*words).stall
	if gone {
		name, breaks = "closed log", (*words).leave
	}
	return &affliction{b, name, func(_ *lab, n *node) error { return breaks(n.words) }, func(n *node) error {
		n.words.goOn()
		return n.words.hear()
	}}
}

// killAll is kill -9 of all nodes at once.
type killAll struct{}

func (*killAll) String() string { return "kill all" }

func (*killAll) do(_ context.Context, l *lab) error {
	if !l.victims.take(l.nodes...) {
		return errNobody
	}
	var killing sync.WaitGroup
	for _, n := range l.nodes {
		killing.Go(n.kill)
	}
	killing.Wait()
	return nil
}

func (*killAll) heal(_ context.Context, l *lab) error {
	defer l.victims.release(l.nodes...)
	for _, n := range l.nodes {
		if err := n.start(); err != nil {
			return err
		}
	}
	return nil
}
