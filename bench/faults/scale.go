package faults

import (
	"context"
	"errors"
	"fmt"
	"time"

	"vertebra/cluster/placement"
)

// Growth configures [Scale].
type Growth struct {
	// If set, Old is the binary that every second node runs until the rolling restart.
	Old string
	// People is the number of patients, and Think the delay between a client's requests.
	People int
	Think  time.Duration
	// Steady is the length of the quiet phases. Patience bounds replica moves.
	Steady, Patience time.Duration
}

// Scale adds two nodes under load, drains and removes the first node, and performs a rolling restart. It returns the
// clients' statistics for each phase, including the phases before an error.
func Scale(ctx context.Context, c Config, g Growth) (phases Phases, err error) {
	binary := c.Binary
	if g.Old != "" {
		c.Binary = g.Old // use only the flags that both binaries support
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

// scaling is the state of one run of [Scale].
type scaling struct {
	lab     *lab
	config  Config
	growth  Growth
	binary  string
	traffic *traffic
	// calling is the clients' context.
	calling context.Context
}

// grow runs the phases. The first has already begun.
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
		{"rolling restart", func(ctx context.Context) error { // also upgrades every node
			for _, n := range s.lab.nodes {
				if n == first { // already removed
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

// restart gracefully restarts a node with the newer binary, and waits for a healthy cluster.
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

// joining prepares a new node with the configured binary, without starting it.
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

// add starts a prepared node and adds it to the cluster.
func (l *lab) add(ctx context.Context, n *node) error {
	// The other nodes must read the new address from the network file before they dial it. A connection to an unknown
	// address is never delayed or cut.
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

// retire drains, removes and stops a node.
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
	n.excuse() // a removed node exits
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
