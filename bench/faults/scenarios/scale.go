package scenarios

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"vertebra/bench/faults"
	"vertebra/bench/history"
	"vertebra/bench/people"
)

// ScaleConfig configures [Scale].
type ScaleConfig struct {
	// If set, Old is the binary that every second node runs until the rolling restart.
	Old string
	// People is the number of patients, and Think the delay between a client's requests.
	People int
	Think  time.Duration
	// If Years is set, as many patients again are loaded with a history of that length, which the shards carry along.
	Years int
	// Steady is the length of the quiet phases. Timeout bounds replica moves.
	Steady, Timeout time.Duration
}

// Scale adds two nodes under load, drains and removes the first node, and performs a rolling restart. It returns the
// clients' statistics for each phase, including the phases before an error.
func Scale(ctx context.Context, c faults.Config, g ScaleConfig) (phases faults.Phases, err error) {
	binary := c.Binary
	c.InventedAccesses = g.Years > 0
	if g.Old != "" {
		c.Binary = g.Old // use only the flags that both binaries support
	}
	s := &scaleBench{config: c, growth: g, binary: binary, traffic: faults.NewTraffic(c.Seed, g.Think)}
	err = faults.WithLab(ctx, c, "scale", func(l *faults.Lab) error {
		s.lab = l
		// Every second node gets the newer binary.
		if s.growth.Old != "" {
			for i, n := range s.lab.Nodes {
				if i%2 == 0 {
					if err := s.restart(ctx, n); err != nil {
						return err
					}
				}
			}
		}
		if err := s.loadHistory(ctx); err != nil {
			return err
		}
		s.config.Logf("%d people are created", s.growth.People)
		if err := s.traffic.CreatePatients(ctx, s.lab, s.growth.People); err != nil {
			return err
		}
		calling, end := context.WithCancel(ctx)
		s.calling = calling
		s.traffic.Start(calling, "before", l.Nodes)
		err := s.grow(ctx)
		end()
		phases = s.traffic.Wait()
		return errors.Join(err, errors.Join(l.Crashes()...))
	})
	return phases, err
}

// scaleBench is the state of one run of [Scale].
type scaleBench struct {
	lab     *faults.Lab
	config  faults.Config
	growth  ScaleConfig
	binary  string
	traffic *faults.Traffic
	// calling is the clients' context.
	calling context.Context
}

// loadHistory loads the patients with a history, if there are any. Their NHS numbers are apart from those that the
// nodes allocate.
func (s *scaleBench) loadHistory(ctx context.Context) error {
	if s.growth.Years == 0 {
		return nil
	}
	s.config.Logf("%d people are loaded with a %d-year history", s.growth.People, s.growth.Years)
	population := history.Population{
		Generator: history.New(people.New(s.config.Seed).Isolated()), End: s.growth.People,
		Span: history.Years(s.growth.Years, history.Today()),
	}
	lines, out := io.Pipe()
	defer lines.Close()
	go func() { _ = out.CloseWithError(population.Write(ctx, out)) }() // the loader reports the error
	summary, err := s.lab.Nodes[0].Load(ctx, lines, nil)
	if err == nil && summary.Bad > 0 {
		err = fmt.Errorf("%d lines of the history were rejected", summary.Bad)
	}
	return err
}

// grow runs the phases. The first has already begun.
func (s *scaleBench) grow(ctx context.Context) error {
	first := s.lab.Nodes[0]
	steps := []struct {
		name string
		do   func(context.Context) error
	}{
		{fmt.Sprintf("%d to %d nodes", len(s.lab.Nodes), len(s.lab.Nodes)+2), s.addTwo},
		{"settled", s.steady},
		{"drain and remove " + first.ID, func(ctx context.Context) error { return s.lab.RemoveNode(ctx, first, s.growth.Timeout) }},
		{"settled", s.steady},
		{"rolling restart", func(ctx context.Context) error { // also upgrades every node
			for _, n := range s.lab.Nodes {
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
		p := s.traffic.StartPhase(step.name)
		s.config.Logf("%s: %.1f s, %d reads p99 %s ms, %d writes p99 %s ms, %d retries, %d failed", p.Name, p.Seconds,
			p.Reads.Count, p.Reads.Tail(), p.Writes.Count, p.Writes.Tail(), p.Retries(), p.Failures())
		s.config.Logf("%s", step.name)
		if err := step.do(ctx); err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
	}
	return nil
}

func (s *scaleBench) steady(ctx context.Context) error { return faults.Sleep(ctx, s.growth.Steady) }

// addTwo joins two nodes, the first of them with the older binary.
func (s *scaleBench) addTwo(ctx context.Context) error {
	for i := range 2 {
		n, err := s.lab.NewNode(fmt.Sprintf("dc%d", len(s.lab.Nodes)+1))
		if err != nil {
			return err
		}
		if i == 1 {
			n.Binary = s.binary
		}
		if err := s.lab.AddNode(ctx, n); err != nil {
			return err
		}
		s.traffic.AddNode(s.calling, n)
	}
	return s.lab.WaitHealthy(ctx, s.growth.Timeout)
}

// restart gracefully restarts a node with the newer binary, and waits for a healthy cluster.
func (s *scaleBench) restart(ctx context.Context, n *faults.Node) error {
	if err := n.Stop(); err != nil {
		return err
	}
	n.Binary = s.binary
	if err := n.Start(); err != nil {
		return err
	}
	if err := n.WaitReady(ctx); err != nil {
		return err
	}
	return s.lab.WaitHealthy(ctx, s.growth.Timeout)
}
