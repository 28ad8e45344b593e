package faults

import (
	"context"
	"errors"
	"fmt"
	"time"

	"vertebra/cluster/placement"
)

// Growth says how a cluster grows and shrinks under load. The nodes, shards and voters
// to begin with are the Config's.
type Growth struct {
	// Old is the binary that every second node runs until the rolling restart; empty is the
	// same as the others'.
	Old string
	// People are created; the clients, who wait Think between calls, read and write them.
	People int
	Think  time.Duration
	// Steady is how long the phases last in which nothing is going on; Patience how long
	// moves may take.
	Steady, Patience time.Duration
}

// Scale grows a cluster by two nodes, drains and removes the first, and restarts all
// others one after the other, and returns what clients saw in each phase. An error
// comes with the phases until then.
func Scale(ctx context.Context, c Config, g Growth) (phases Phases, err error) {
	binary := c.Binary
	if g.Old != "" {
		c.Binary = g.Old // whose flags are the fewer
	}
	s := &scaling{config: c, growth: g, binary: binary, traffic: newTraffic(c.Seed, g.Think)}
	err = inLab(ctx, c, "scale", func(l *lab) error {
		s.lab = l
		// Every second node gets the newer binary.
		if s.growth.Old != "" {
			for i, n := range s.lab.nodes {
				if i%2 == 0 {
					if err := s.restart(ctx, n); err != nil {
						return err
					}
				}
			}
		}
		s.config.say("%d people are created", s.growth.People)
		if err := s.traffic.makePeople(ctx, s.lab, s.growth.People); err != nil {
			return err
		}
		calling, end := context.WithCancel(ctx)
		s.calling = calling
		s.traffic.begin(calling, "before", l.nodes)
		err := s.grow(ctx)
		end()
		phases = s.traffic.end()
		return errors.Join(err, errors.Join(l.crashes()...))
	})
	return phases, err
}

// scaling is a measurement under way.
type scaling struct {
	lab     *lab
	config  Config
	growth  Growth
	binary  string
	traffic *traffic
	// calling is the clients' context.
	calling context.Context
}

// grow goes through the phases, the first of which has begun.
func (s *scaling) grow(ctx context.Context) error {
	first := s.lab.nodes[0]
	steps := []struct {
		name string
		do   func(context.Context) error
	}{
		{fmt.Sprintf("%d to %d nodes", len(s.lab.nodes), len(s.lab.nodes)+2), s.addTwo},
		{"settled", s.steady},
		{"drain and remove " + first.id, func(ctx context.Context) error { return s.lab.retire(ctx, first, s.growth.Patience) }},
		{"settled", s.steady},
		{"rolling restart", func(ctx context.Context) error { // each when all is well again; afterwards all run the newer binary
			for _, n := range s.lab.nodes {
				if n == first { // it is gone
					continue
				}
				if err := s.restart(ctx, n); err != nil {
					return err
				}
			}
			return nil
		}},
		{"after", s.steady},
	}
	if err := s.steady(ctx); err != nil {
		return err
	}
	for _, step := range steps {
		p := s.traffic.enter(step.name)
		s.config.say("%s: %.1f s, %d reads p99 %.1f ms, %d writes p99 %.1f ms, %d retries, %d failed", p.Name, p.Seconds,
			p.Reads.Count, p.Reads.P99, p.Writes.Count, p.Writes.P99, p.Retries(), p.Failures())
		s.config.say("%s", step.name)
		if err := step.do(ctx); err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
	}
	return nil
}

func (s *scaling) steady(ctx context.Context) error { return wait(ctx, s.growth.Steady) }

// addTwo joins two nodes, the first of them with the older binary.
func (s *scaling) addTwo(ctx context.Context) error {
	for i := range 2 {
		n, err := s.lab.joining(fmt.Sprintf("dc%d", len(s.lab.nodes)+1))
		if err != nil {
			return err
		}
		if i == 1 {
			n.binary = s.binary
		}
		if err := s.lab.add(ctx, n); err != nil {
			return err
		}
		s.traffic.reach(s.calling, n)
	}
	return s.lab.waitWell(ctx, s.growth.Patience)
}

// restart stops a node in order, starts it again with the newer binary, and waits until
// all is well.
func (s *scaling) restart(ctx context.Context, n *node) error {
	if err := n.stop(); err != nil {
		return err
	}
	n.binary = s.binary
	if err := n.start(); err != nil {
		return err
	}
	if err := n.waitReady(ctx); err != nil {
		return err
	}
	return s.lab.waitWell(ctx, s.growth.Patience)
}

// joining makes a place for a node that is to join. It has the lab's binary.
func (l *lab) joining(dataCentre string) (*node, error) {
	n, err := newNode(l.dir, fmt.Sprintf("n%d", len(l.nodes)+1))
	if err != nil {
		return nil, err
	}
	n.binary, n.dataCentre = l.config.Binary, dataCentre
	l.nodes = append(l.nodes, n)
	l.cutting.Lock()
	defer l.cutting.Unlock()
	return n, errors.Join(n.become(n.id, l.arguments(n, n.id, 0)), l.writeCuts())
}

// add starts a joining node and has it take part.
func (l *lab) add(ctx context.Context, n *node) error {
	// The others must have read where it stands before they can dial it: a connection that is
	// made to an unknown address has no distance and is never cut.
	if err := wait(ctx, cutSpreads); err != nil {
		return err
	}
	if err := n.start(); err != nil {
		return err
	}
	joining, cancel := context.WithTimeout(ctx, readyPatience)
	defer cancel()
	if err := l.insist(joining, "nodes/"+n.id+"/add", map[string]any{}); err != nil {
		return err
	}
	return n.waitReady(ctx)
}

// retire drains a node, removes it, and ends its process.
func (l *lab) retire(ctx context.Context, n *node, patience time.Duration) error {
	if err := l.insist(ctx, "nodes/"+n.id+"/drain", map[string]any{}); err != nil {
		return err
	}
	err := l.waitUntil(ctx, patience, n.id+" is drained", func(s placement.Status) bool {
		at, known := s.Node(n.id)
		return known && at.State == placement.Draining && at.Leads == 0 && len(s.ShardsToDrain(n.id)) == 0 && s.Settled
	})
	if err != nil {
		return err
	}
	n.excuse() // a removed node ends by itself
	if err := l.insist(ctx, "nodes/"+n.id+"/remove", map[string]any{}); err != nil {
		return err
	}
	if err := n.stop(); err != nil {
		return err
	}
	return l.waitUntil(ctx, patience, n.id+" is removed", func(s placement.Status) bool {
		return len(s.ShardsOf(n.id)) == 0 && s.Settled
	})
}
