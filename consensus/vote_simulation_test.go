package consensus

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

var voteSeeds = flag.Uint64("vote-seeds", 6, "how many seeds TestElectionsSurvivePowerLoss runs")

// voteRun runs elections among three nodes with message loss. One node loses power right after a durable write and
// restarts immediately. It must run in a synctest bubble.
//
// The seed chooses the nodes and links for these steps:
//
//  1. Two nodes lead in turn, the second possibly without the third's vote.
//  2. One node is partitioned and misses acknowledged writes.
//  3. Losing the leader or a forced election triggers a vote, during which power is lost.
//  4. Another node, possibly the lagging one, is forced to start an election.
//  5. All faults are healed, and the leader must have every acknowledged write.
type voteRun struct {
	t      *testing.T
	random *rand.Rand
	tears  bool // injected bug: a vote takes two writes
	nodes  map[string]*votingNode
	ended  sync.WaitGroup

	mu     sync.Mutex
	lost   map[string]bool // "a>b": messages from a to b
	counts bool
	writes int
	cutAt  int // the write after which power is lost; 0 is none
	wrong  error
}

// votingNode is a node between two restarts.
type votingNode struct {
	name    string
	run     *voteRun
	log     *memoryLog
	machine *ledger
	wire    *raft.InmemTransport
	group   *Group
	dead    bool // power was lost, so it sends nothing
	next    chan *votingNode
}

func startVotingNode(run *voteRun, name string, log *memoryLog, machine *ledger) *votingNode {
	n := &votingNode{name: name, run: run, log: log, machine: machine, next: make(chan *votingNode, 1)}
	log.tears = run.tears
	_, n.wire = raft.NewInmemTransport(raft.ServerAddress(name))
	run.mu.Lock()
	run.nodes[name] = n
	for _, other := range run.nodes {
		other.wire.Connect(n.wire.LocalAddr(), n.wire)
		n.wire.Connect(other.wire.LocalAddr(), other.wire)
	}
	run.mu.Unlock()
	log.mu.Lock()
	log.wrote = n.wrote
	log.mu.Unlock()
	var servers []raft.Server
	for _, id := range []string{"a", "b", "c"} {
		servers = append(servers, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(id)})
	}
	g, err := Open(Config{
		Group: 1, ServerID: name, Address: name, Log: log, Machine: machine, Transport: lossy{n.wire, n},
		Bootstrap: servers, Peers: run, OnFailure: func(err error) { run.blame("%s: %w", name, err) },
	})
	if err != nil {
		run.t.Fatal(err)
	}
	run.mu.Lock()
	n.group = g
	run.mu.Unlock()
	return n
}

// wrote counts a durable write. After the chosen one it cuts the power of the node and restarts it, for which it
// pauses only in simulated time.
func (n *votingNode) wrote() {
	run := n.run
	run.mu.Lock()
	defer run.mu.Unlock()
	if !run.counts || n.dead {
		return
	}
	if run.writes++; run.writes != run.cutAt {
		return
	}
	n.dead = true
	log, machine := crashTogether(n.log, n.machine)
	run.ended.Go(func() {
		<-time.After(time.Millisecond)
		startVotingNode(run, n.name, log, machine)
		run.close(n)
	})
}

func (run *voteRun) close(n *votingNode) {
	for run.groupOf(n) == nil { // power was lost while it started
		<-time.After(time.Millisecond)
	}
	if err := n.group.Close(context.Background()); err != nil {
		run.blame("closing: %w", err)
	}
}

func (run *voteRun) groupOf(n *votingNode) *Group {
	run.mu.Lock()
	defer run.mu.Unlock()
	return n.group
}

func (run *voteRun) blame(format string, args ...any) {
	run.mu.Lock()
	defer run.mu.Unlock()
	if run.wrong == nil {
		run.wrong = fmt.Errorf(format, args...)
	}
}

// CurrentTerm implements TermPeers.
func (run *voteRun) CurrentTerm(_ context.Context, _ uint32, id, _ string) (uint64, error) {
	run.mu.Lock()
	defer run.mu.Unlock()
	if n := run.nodes[id]; n.group != nil && !n.dead {
		return n.group.Term(), nil
	}
	return 0, errUnreachable
}

// lossy is a votingNode's transport.
type lossy struct {
	*raft.InmemTransport
	from *votingNode
}

// carry delivers a request and its response, unless either is dropped.
func (l lossy) carry(to raft.ServerID, send func() error) error {
	run := l.from.run
	run.mu.Lock()
	at := run.nodes[string(to)]
	through := !l.from.dead && !run.lost[l.from.name+">"+string(to)]
	run.mu.Unlock()
	if !through {
		return errUnreachable
	}
	if err := send(); err != nil {
		return err
	}
	run.mu.Lock()
	defer run.mu.Unlock()
	if l.from.dead || at.dead || run.lost[string(to)+">"+l.from.name] {
		return errUnreachable
	}
	return nil
}

func (l lossy) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

func (l lossy) AppendEntries(id raft.ServerID, at raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	return l.carry(id, func() error { return l.InmemTransport.AppendEntries(id, at, capCommit(q), a) })
}

func (l lossy) RequestVote(id raft.ServerID, at raft.ServerAddress, q *raft.RequestVoteRequest, a *raft.RequestVoteResponse) error {
	return l.carry(id, func() error { return l.InmemTransport.RequestVote(id, at, q, a) })
}

func (l lossy) RequestPreVote(id raft.ServerID, at raft.ServerAddress, q *raft.RequestPreVoteRequest, a *raft.RequestPreVoteResponse) error {
	return l.carry(id, func() error { return l.InmemTransport.RequestPreVote(id, at, q, a) })
}

func (l lossy) TimeoutNow(id raft.ServerID, at raft.ServerAddress, q *raft.TimeoutNowRequest, a *raft.TimeoutNowResponse) error {
	return l.carry(id, func() error { return l.InmemTransport.TimeoutNow(id, at, q, a) })
}

// lose drops messages between two nodes, in one or both directions.
func (run *voteRun) lose(from, to string, both bool) {
	run.mu.Lock()
	defer run.mu.Unlock()
	run.lost[from+">"+to] = true
	if both {
		run.lost[to+">"+from] = true
	}
}

func (run *voteRun) mend() {
	run.mu.Lock()
	defer run.mu.Unlock()
	clear(run.lost)
}

// urge makes one node ask another to start an election.
func (run *voteRun) urge(by, name string) {
	run.mu.Lock()
	g := run.nodes[by].group
	run.mu.Unlock()
	if g != nil {
		_ = g.Membership.TriggerElection(context.Background(), name)
	}
}

// leader waits for an established leader, which must be the named node unless name is empty.
func (run *voteRun) leader(name string) (*votingNode, error) {
	for range 2000 {
		run.mu.Lock()
		nodes := slices.Collect(maps.Values(run.nodes))
		wrong := run.wrong
		run.mu.Unlock()
		if wrong != nil {
			return nil, wrong
		}
		for _, n := range nodes {
			if g := run.groupOf(n); g != nil && (name == "" || n.name == name) && g.Leadership.Established() {
				return n, nil
			}
		}
		<-time.After(10 * time.Millisecond)
	}
	return nil, fmt.Errorf("%q does not lead", name)
}

// lead makes an up-to-date node the leader.
func (run *voteRun) lead(by, name string) error {
	for range 20 {
		run.urge(by, name)
		for range 20 {
			<-time.After(10 * time.Millisecond)
			run.mu.Lock()
			n := run.nodes[name]
			run.mu.Unlock()
			if n.group.Leadership.Established() {
				return nil
			}
		}
	}
	return fmt.Errorf("%s is not elected", name)
}

// play returns the number of durable writes during the vote, and an error if acknowledged data was lost.
func (run *voteRun) play(transfer bool) (writes int, wrong error) {
	names := []string{"a", "b", "c"}
	run.random.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	behind, full, third := names[0], names[1], names[2]
	for _, name := range names {
		startVotingNode(run, name, newMemoryLog(), &ledger{})
	}
	defer func() {
		run.ended.Wait()
		for _, n := range run.nodes {
			run.close(n)
		}
	}()
	if _, err := run.leader(""); err != nil {
		return 0, err
	}
	first := behind
	if run.random.IntN(4) == 0 {
		first = third
	}
	if err := run.lead(full, first); err != nil {
		return 0, err
	}
	if run.random.IntN(4) > 0 {
		run.lose(full, third, true)
	}
	if err := run.lead(behind, full); err != nil {
		return 0, err
	}
	run.mend()
	run.lose(behind, full, true)
	run.lose(behind, third, true)
	var acknowledged []string
	for i := range 3 {
		payload := fmt.Sprint("acknowledged ", i)
		if _, err := run.nodes[full].group.Propose(timeout(run.t), Proposal{Payload: []byte(payload)}); err != nil {
			return 0, err
		}
		acknowledged = append(acknowledged, payload)
	}
	run.vote(transfer, behind, full, third)
	<-time.After(time.Duration(run.random.IntN(20)) * time.Millisecond)
	run.mu.Lock()
	writes, run.counts = run.writes, false
	run.mu.Unlock()
	if run.random.IntN(4) > 0 {
		run.urge(third, behind)
	} else {
		run.urge(behind, names[run.random.IntN(2)+1])
	}
	<-time.After(50 * time.Millisecond)
	run.mend()
	return writes, run.audit(acknowledged)
}

// vote runs the election during which power is lost.
func (run *voteRun) vote(transfer bool, behind, full, third string) {
	run.mend()
	if run.random.IntN(4) > 0 { // lets the lagging node campaign in a term in which it has not voted
		run.lose(full, behind, false)
	}
	run.mu.Lock()
	run.counts = true
	run.mu.Unlock()
	if transfer {
		to := []string{full, full, third}[run.random.IntN(3)]
		by := third
		if to == third {
			by = full
		}
		run.urge(by, to)
		return
	}
	run.lose(full, third, true) // until the leader has stepped down, and the third stands
	<-time.After(time.Duration(500+run.random.IntN(1000)) * time.Millisecond)
	run.mu.Lock()
	delete(run.lost, full+">"+third)
	delete(run.lost, third+">"+full)
	run.mu.Unlock()
	<-time.After(time.Duration(run.random.IntN(1500)) * time.Millisecond)
}

// audit checks that every acknowledged write is present.
func (run *voteRun) audit(acknowledged []string) error {
	var leader *votingNode
	var last ApplyResult
	for i := range 100 {
		var err error
		if leader, err = run.leader(""); err != nil {
			return err
		}
		if last, err = leader.group.Propose(timeout(run.t), Proposal{Payload: fmt.Append(nil, "last ", i)}); err == nil {
			break
		}
		<-time.After(10 * time.Millisecond)
	}
	run.ended.Wait()
	want := leader.machine.all()
	if err := checkLedger(leader.machine, acknowledged); err != nil {
		return fmt.Errorf("%s leads: %w", leader.name, err)
	}
	for name, n := range run.nodes {
		if err := n.group.WaitApplied(timeout(run.t), last.Index); err != nil {
			return errors.Join(fmt.Errorf("%s does not follow: %w", name, err), run.wrong)
		}
		if got := n.machine.all(); len(got) < len(want) || !slices.Equal(got[:len(want)], want) {
			return fmt.Errorf("%s and %s differ", name, leader.name)
		}
	}
	return run.wrong
}

// voteAll plays a seed without a loss of power, and then once for each durable write, with power lost after that.
func voteAll(t *testing.T, seed uint64, transfer, tears bool) (cuts int, wrong error) {
	writes := 0
	for cut := 0; cut <= writes; cut++ {
		synctest.Test(t, func(t *testing.T) {
			run := &voteRun{t: t, random: rand.New(rand.NewPCG(seed, 5)), tears: tears, cutAt: cut, nodes: map[string]*votingNode{}, lost: map[string]bool{}}
			made, err := run.play(transfer)
			if err != nil && wrong == nil {
				wrong = fmt.Errorf("power lost after write %d of %d: %w", cut, writes, err)
			}
			writes = max(writes, made)
		})
		if wrong != nil {
			return cut, wrong
		}
	}
	return writes, nil
}

// No acknowledged write is lost when power fails after any write of an election or transfer. Transfers are included
// because they skip pre-vote, which hides most bugs.
func TestElectionsSurvivePowerLoss(t *testing.T) {
	cuts := 0
	for seed := range *voteSeeds {
		for _, transfer := range []bool{false, true} {
			made, wrong := voteAll(t, seed, transfer, false)
			if wrong != nil {
				t.Errorf("seed %d, transfer %v: %v", seed, transfer, wrong)
			}
			cuts += made
		}
	}
	if uint64(cuts) < 6**voteSeeds {
		t.Errorf("power was lost %d times only", cuts)
	}
	t.Logf("power was lost %d times", cuts)
}

// TestVoteRunFindsAPlantedBug shows that the test above can fail: here the term of a vote and its candidate are two writes.
func TestVoteRunFindsAPlantedBug(t *testing.T) {
	for seed := range uint64(100) {
		if _, wrong := voteAll(t, seed, true, true); wrong != nil {
			t.Logf("seed %d: %v", seed, wrong)
			return
		}
	}
	t.Error("not found")
}
