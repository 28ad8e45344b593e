package consensus

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/lab/testenv"
)

var memberSeeds = flag.Uint64("member-seeds", 0, "how many seeds TestMembersChangeWhileNodesFail runs (default 1, or 3 at full size)")

const (
	founders = 3
	allNodes = 6
)

// memberSimulation adds continual membership changes to the simulation. Removed servers are erased and later return.
type memberSimulation struct {
	simulation
	random *rand.Rand
	made   int // changes
}

// simulateMembers returns the number of changes made and any violation found.
func simulateMembers(t *testing.T, seed uint64, plant func(*network)) (changes int, wrong error) {
	names := make([]string, allNodes)
	for i := range names {
		names[i] = string(rune('a' + i))
	}
	s := &memberSimulation{random: rand.New(rand.NewPCG(seed, 3))}
	s.stop = make(chan struct{})
	s.net = newNetworkOf(t, Limits{SnapshotEntries: 60, TrailingEntries: 10}, founders, names...)
	s.net.overshoot()
	plant(s.net)
	s.net.leader()
	for _, r := range s.net.nodes {
		s.work.Go(func() { s.write(r) })
		s.work.Go(func() { s.read(r) })
	}
	s.work.Go(s.changeAll)
	faults := rand.New(rand.NewPCG(seed, 4))
	for range 16 {
		s.disturb(faults, s.servers())
	}
	close(s.stop)
	s.work.Wait()
	s.audit()
	s.net.close()
	return s.made, s.wrong
}

// servers returns the members according to the leader.
func (s *memberSimulation) servers() (names []string) {
	g, _ := s.net.leader().now()
	for _, of := range g.Membership.Members().Servers {
		names = append(names, string(of.ID))
	}
	return names
}

// changeAll keeps changing the membership, regardless of faults.
func (s *memberSimulation) changeAll() {
	for {
		select {
		case <-s.stop:
			return
		case <-s.aWhile():
		}
		for _, at := range s.random.Perm(allNodes) {
			r := s.net.nodes[s.net.names[at]]
			if g, _ := r.now(); g.IsLeader() { // possibly stale
				s.change(g, r.name)
				break
			}
		}
	}
}

func (s *memberSimulation) aWhile() <-chan time.Time {
	return time.After(time.Duration(s.random.IntN(400)) * time.Millisecond)
}

// change makes a random change, as a cluster does: the group grows from three voters to four and shrinks again; a
// learner gets a vote when it has the entry that added it; a leader neither demotes nor removes itself.
func (s *memberSimulation) change(g *Group, leader string) {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	now := g.Membership.Members()
	voters, role := 0, map[string]raft.ServerSuffrage{}
	for _, of := range now.Servers {
		role[string(of.ID)] = of.Suffrage
		if of.Suffrage == raft.Voter {
			voters++
		}
	}
	id := s.net.names[s.random.IntN(allNodes)]
	suffrage, in := role[id]
	var err error
	switch {
	case id == leader:
		return
	case !in:
		err = s.add(ctx, g, id, now)
	case suffrage == raft.Voter && voters <= founders:
		return
	case suffrage == raft.Voter && s.random.IntN(4) == 0:
		err = g.Membership.Demote(ctx, id, now.Index)
	case suffrage == raft.Voter || s.random.IntN(4) == 0:
		err = g.Membership.RemoveServer(ctx, id, now.Index)
	case voters == founders && s.net.nodes[id].has(g, now.Index):
		err = g.Membership.AddVoter(ctx, id, id, now.Index)
	default:
		return
	}
	if err == nil {
		s.made++
	}
}

// add erases a server and adds it again, after confirming that it is not a member.
func (s *memberSimulation) add(ctx context.Context, g *Group, id string, now Members) error {
	if _, err := g.Leadership.ConfirmLeadership(ctx); err != nil || !now.Committed || g.Membership.Members().Index != now.Index {
		return ErrNotConfirmed
	}
	s.net.nodes[id].comeBack()
	<-s.aWhile()
	return g.Membership.AddNonvoter(ctx, id, id, now.Index)
}

// audit runs after all faults are healed. It compares the members with each other and with the acknowledged writes, and
// checks that former members have nothing that conflicts.
func (s *memberSimulation) audit() {
	leader := s.net.leader()
	last, err := leader.group.Propose(timeout(s.net.t), Proposal{Payload: []byte("last 0")})
	for i := 1; err != nil && i < 100; i++ { // leadership may be changing
		leader = s.net.leader()
		last, err = leader.group.Propose(timeout(s.net.t), Proposal{Payload: fmt.Append(nil, "last ", i)})
	}
	must(s.net.t, err)
	for _, of := range leader.group.Membership.Members().Servers {
		if err := s.net.nodes[string(of.ID)].group.WaitApplied(timeout(s.net.t), last.Index); err != nil {
			s.blame("%s does not get the log: %w", of.ID, err)
		}
	}
	want := leader.machine.all()
	if err := checkLedger(leader.machine, s.acknowledged); err != nil {
		s.blame("%s: %w", leader.name, err)
	}
	for _, line := range s.refused {
		if slices.Contains(want, line) {
			s.blame("%s was refused and is there", line)
		}
	}
	for name, r := range s.net.nodes {
		if got := r.machine.all(); len(got) > len(want) || !slices.Equal(got, want[:len(got)]) {
			s.blame("%s and %s differ", name, leader.name)
		}
	}
}

// No acknowledged write is lost and no read is stale while the membership changes amid partitions, stalls and power
// losses.
func TestMembersChangeWhileNodesFail(t *testing.T) {
	changes, seeds := 0, cmp.Or(*memberSeeds, testenv.Size[uint64](1, 3))
	for seed := range seeds {
		synctest.Test(t, func(t *testing.T) {
			made, wrong := simulateMembers(t, seed, func(*network) {})
			if wrong != nil {
				t.Errorf("seed %d: %v", seed, wrong)
			}
			changes += made
		})
	}
	if changes == 0 || seeds >= 3 && uint64(changes) < 5*seeds { // a single run may make few
		t.Errorf("only %d changes were made", changes)
	}
}

// TestMemberSimulationFindsAPlantedBug shows that the test above can fail.
func TestMemberSimulationFindsAPlantedBug(t *testing.T) {
	if !testenv.Long() {
		t.Skip("runs at full size only; TestSimulationFindsAPlantedBug plants the same bug")
	}
	findsPlantedBug(t, 20, func(t *testing.T, seed uint64) error {
		_, found := simulateMembers(t, seed, skipConfirmation)
		return found
	})
}
