package consensus

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/lab/testenv"
)

// simulation runs three nodes with writers, readers and a fault injector for a few simulated seconds. The seed
// determines the faults, but goroutine scheduling makes the details vary between runs.
type simulation struct {
	net  *network
	stop chan struct{}
	work sync.WaitGroup

	mu           sync.Mutex
	acknowledged []string
	refused      []string
	wrong        error
	reads        int
}

func (s *simulation) blame(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.wrong == nil {
		s.wrong = fmt.Errorf(format, args...)
	}
}

// write keeps proposing at one node, leader or not, and records the outcomes.
func (s *simulation) write(r *replica) {
	for i := 0; ; i++ {
		select {
		case <-s.stop:
			return
		case <-time.After(7 * time.Millisecond):
		}
		payload := fmt.Sprintf("%s%d", r.name, i)
		ctx, cancel := context.WithTimeout(context.Background(), 300*time.Millisecond)
		g, _ := r.now()
		_, err := g.Propose(ctx, Proposal{Payload: []byte(payload)})
		cancel()
		s.mu.Lock()
		switch {
		case err == nil:
			s.acknowledged = append(s.acknowledged, payload)
		case !errors.Is(err, ErrOutcomeUnknown):
			s.refused = append(s.refused, payload)
		}
		s.mu.Unlock()
	}
}

// read confirms leadership at one node, and checks that it has every write acknowledged by any node beforehand.
func (s *simulation) read(r *replica) {
	for {
		select {
		case <-s.stop:
			return
		case <-time.After(3 * time.Millisecond):
		}
		s.mu.Lock()
		before := slices.Clone(s.acknowledged[max(0, len(s.acknowledged)-20):])
		s.mu.Unlock()
		g, machine := r.now()
		ctx, cancel := context.WithTimeout(context.Background(), 300*time.Millisecond)
		_, err := g.Leadership.ConfirmLeadership(ctx)
		cancel()
		if err != nil {
			continue
		}
		s.mu.Lock()
		s.reads++
		s.mu.Unlock()
		lines := machine.all()
		for _, line := range before {
			if !slices.Contains(lines, line) {
				s.blame("%s proved that it leads without %s", r.name, line)
			}
		}
	}
}

// disturb injects a fault, waits, and heals it.
func (s *simulation) disturb(random *rand.Rand, names []string) {
	name := names[random.IntN(len(names))]
	pause := func() { <-time.After(time.Duration(50+random.IntN(1500)) * time.Millisecond) }
	switch random.IntN(5) {
	case 0:
		s.net.setCut(name, true)
		pause()
		s.net.setCut(name, false)
	case 1: // also stall the disk, so that the leader does not notice the partition
		g := s.net.leader()
		g.log.slow(4 * time.Second)
		s.net.setCut(g.name, true)
		<-time.After(3 * time.Second)
		g.log.slow(0)
		s.net.setCut(g.name, false)
	case 2:
		g, _ := s.net.nodes[name].now()
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		_ = g.Membership.Transfer(ctx, "")
		cancel()
	case 3:
		s.net.nodes[name].crash()
	case 4: // all at once
		var down sync.WaitGroup
		for _, name := range s.net.names {
			down.Go(func() { s.net.nodes[name].close() })
		}
		down.Wait()
		for _, name := range s.net.names {
			s.net.nodes[name].crash()
		}
	}
	pause()
}

// simulate returns the number of confirmed reads and any violation found.
func simulate(t *testing.T, seed uint64, plant func(*network)) (reads int, wrong error) {
	random := rand.New(rand.NewPCG(seed, 2))
	s := &simulation{stop: make(chan struct{})}
	s.net = newNetwork(t, Limits{SnapshotEntries: 100, TrailingEntries: 10}, "a", "b", "c")
	plant(s.net)
	s.net.leader()
	for _, r := range s.net.nodes {
		s.work.Go(func() { s.write(r) })
		s.work.Go(func() { s.read(r) })
	}
	for range 12 {
		s.disturb(random, s.net.names)
	}
	close(s.stop)
	s.work.Wait()
	s.net.settle()
	s.audit()
	s.net.close()
	return s.reads, s.wrong
}

// audit runs after all faults are healed, and compares the nodes with each other and with the recorded outcomes.
func (s *simulation) audit() {
	want := s.net.nodes["a"].machine.all()
	for name, r := range s.net.nodes {
		if got := r.machine.all(); !slices.Equal(got, want) {
			s.blame("%s and a differ", name)
		}
		if err := checkLedger(r.machine, s.acknowledged); err != nil {
			s.blame("%s: %w", name, err)
		}
	}
	for _, line := range s.refused {
		if slices.Contains(want, line) {
			s.blame("%s was refused and is there", line)
		}
	}
}

func TestSimulation(t *testing.T) {
	for seed := range testenv.Size[uint64](2, 8) {
		synctest.Test(t, func(t *testing.T) {
			reads, wrong := simulate(t, seed, func(*network) {})
			if wrong != nil {
				t.Errorf("seed %d: %v", seed, wrong)
			}
			if reads < 100 {
				t.Errorf("seed %d: only %d reads were proved", seed, reads)
			}
		})
	}
}

// skipConfirmation injects a bug: leaders confirm their leadership without asking peers.
func skipConfirmation(n *network) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.liar = func(asker string) uint64 { g, _ := n.nodes[asker].now(); return g.Term() }
}

// The simulation detects a leader that skips confirmation. crash_test.go covers an unsynced log.
func TestSimulationFindsAPlantedBug(t *testing.T) {
	findsPlantedBug(t, 20, func(t *testing.T, seed uint64) error {
		_, found := simulate(t, seed, skipConfirmation)
		return found
	})
}

// findsPlantedBug fails unless the simulation detects an injected bug with at least one seed.
func findsPlantedBug(t *testing.T, seeds uint64, simulate func(t *testing.T, seed uint64) error) {
	t.Helper()
	if testing.Short() {
		t.Skip("that a test can fail is shown without -short")
	}
	for seed := range seeds {
		var found error
		synctest.Test(t, func(t *testing.T) { found = simulate(t, seed) })
		if found != nil {
			t.Logf("seed %d: %.200v", seed, found)
			return
		}
	}
	t.Error("not found")
}
