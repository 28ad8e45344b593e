package consensus

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

var historySeeds = flag.Uint64("history-seeds", 10, "how many seeds TestReplicasConvergeAfterRollback runs")

// oldDisk is a backup of one node's disk.
type oldDisk struct {
	log     *memoryLog
	machine *ledger
}

// historyRun backs up three nodes at different times under load, rolls them all back at once, and continues,
// supervising each as package cluster does. It returns the number of rebuilt replicas, and an error if the nodes end up
// different.
func historyRun(t *testing.T, seed uint64, blind bool) (replaced int, wrong error) {
	random := rand.New(rand.NewPCG(seed, 7))
	n := newNetwork(t, Limits{SnapshotEntries: 30, TrailingEntries: uint64(30 + random.IntN(40))}, "a", "b", "c")
	defer n.close()
	write := func(what string) {
		for i := range random.IntN(25) {
			ctx, cancel := context.WithTimeout(context.Background(), 300*time.Millisecond)
			_, _ = n.leader().group.Propose(ctx, Proposal{Payload: fmt.Appendf(nil, "%s %d", what, i)})
			cancel()
		}
	}
	disks := map[string]oldDisk{}
	for round, at := range append(random.Perm(3), random.Perm(3)[:random.IntN(3)]...) {
		write(fmt.Sprint("before ", round))
		r := n.nodes[n.names[at]]
		r.restart(func() {
			must(t, r.machine.Flush())
			disks[r.name] = oldDisk{r.log.crash(), r.machine.crash()}
		})
		if random.IntN(2) == 0 { // these writes may be in no backup
			name := n.names[random.IntN(3)]
			n.setCut(name, true)
			write(fmt.Sprint("without ", name, round))
			n.setCut(name, false)
		}
	}
	for _, r := range n.nodes {
		r.close()
	}
	for _, at := range random.Perm(3) {
		r := n.nodes[n.names[at]]
		r.mu.Lock()
		r.log, r.machine = disks[r.name].log, disks[r.name].machine
		r.mu.Unlock()
		r.start()
		<-time.After(time.Duration(random.IntN(2000)) * time.Millisecond)
	}
	over := make(chan struct{})
	counts := make([]int, len(n.names))
	var minding sync.WaitGroup
	for i, name := range n.names {
		minding.Go(func() { counts[i] = n.nodes[name].supervise(over, blind) })
	}
	write("since")
	<-time.After(5 * time.Second)
	write("at last")
	<-time.After(5 * time.Second)
	close(over)
	minding.Wait()
	for _, count := range counts {
		replaced += count
	}
	for i := 0; n.nodes["b"].group.AppliedIndex() != n.nodes["a"].group.AppliedIndex() || n.nodes["c"].group.AppliedIndex() != n.nodes["a"].group.AppliedIndex(); i++ {
		if i == 1000 {
			return replaced, errors.New("the nodes do not get as far as each other")
		}
		<-time.After(10 * time.Millisecond)
	}
	want := n.nodes["a"].machine.all()
	for name, r := range n.nodes {
		if got := r.machine.all(); !slices.Equal(got, want) {
			wrong = fmt.Errorf("%s has %q, a %q", name, got, want)
		}
	}
	return replaced, wrong
}

// supervise compares a replica with each new leader and rebuilds it if it has diverged.
func (r *replica) supervise(over <-chan struct{}, blind bool) (replaced int) {
	met := ""
	for {
		select {
		case <-over:
			return replaced
		case <-time.After(20 * time.Millisecond):
		}
		g, _ := r.now()
		if errors.As(g.closedErr(), new(*DivergedError)) {
			r.net.leader()
			r.rebuild()
			replaced, met = replaced+1, ""
			continue
		}
		id, _ := g.Leader()
		leader := r.net.nodes[id]
		if blind || leader == nil || leader == r || met == fmt.Sprint(id, g.Term()) {
			continue
		}
		own, err := g.History.Extent(met == "")
		must(r.net.t, err)
		term := g.Term()
		at, _ := leader.now()
		if !at.Leadership.Established() || at.Term() < term {
			continue
		}
		tail, err := at.History.Tail(at.Term(), own.Last)
		must(r.net.t, err)
		if g.History.CheckDivergence(own, tail) == nil {
			met = fmt.Sprint(id, term)
		}
	}
}

// Replicas converge after any disk rollback.
func TestReplicasConvergeAfterRollback(t *testing.T) {
	replaced := 0
	for seed := range *historySeeds {
		synctest.Test(t, func(t *testing.T) {
			count, wrong := historyRun(t, seed, false)
			if wrong != nil {
				t.Errorf("seed %d: %v", seed, wrong)
			}
			replaced += count
		})
	}
	if replaced == 0 {
		t.Error("no replica had diverged")
	}
	t.Logf("%d replicas began anew", replaced)
}

// The test above fails if terms are reused and replicas do not compare entry contents.
func TestHistoryRunFindsAPlantedBug(t *testing.T) {
	findsPlantedBug(t, 200, func(t *testing.T, seed uint64) error {
		_, found := historyRun(t, seed, true)
		return found
	})
}
