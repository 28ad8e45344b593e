package consensus

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

var errUnreachable = errors.New("unreachable")

// network is some replicas of one group with links that can be cut. It must be
// used inside a synctest bubble: waiting takes no real time there.
type network struct {
	t       testing.TB
	limits  Limits
	names   []string
	servers []raft.Server
	nodes   map[string]*replica

	mu  sync.Mutex
	cut map[string]bool
	// unheard names a node whose responses to appends are lost.
	unheard string
	// overshoots makes Restore fetch the most advanced replica's state.
	overshoots bool
	// forgetful injects a bug: removed servers do not call Leave.
	forgetful bool
	// distrusts injects a bug: vote requests bypass [ScreenVoteRequest].
	distrusts bool
	// liar, if set, injects a bug: it supplies a peer's term without querying the peer.
	liar  func(asker string) uint64
	asked int
}

// replica is one node of the network. Its hooks track unapplied entries in pending, as read leases do.
type replica struct {
	net       *network
	name      string
	log       *memoryLog
	machine   *ledger
	transport *raft.InmemTransport
	group     *Group
	returned  bool // it was removed and erased
	starting  chan struct{}

	mu      sync.Mutex
	pending map[uint64]Footprint
	said    []string
}

func newNetwork(t testing.TB, limits Limits, names ...string) *network {
	return newNetworkOf(t, limits, len(names), names...)
}

// newNetworkOf returns a network in which the first few nodes bootstrap the group and the rest wait to be added.
func newNetworkOf(t testing.TB, limits Limits, founders int, names ...string) *network {
	n := &network{t: t, limits: limits, names: names, nodes: map[string]*replica{}, cut: map[string]bool{}}
	for _, name := range names[:founders] {
		n.servers = append(n.servers, raft.Server{ID: raft.ServerID(name), Address: raft.ServerAddress(name)})
	}
	for _, name := range names {
		n.nodes[name] = &replica{net: n, name: name, log: newMemoryLog(), machine: &ledger{}, starting: make(chan struct{}, 1)}
	}
	for _, name := range names {
		n.nodes[name].start()
	}
	return n
}

func (r *replica) start() {
	_, transport := raft.NewInmemTransport(raft.ServerAddress(r.name))
	r.mu.Lock()
	r.transport = transport
	r.machine.pull = r.net.restorable
	r.pending = map[uint64]Footprint{}
	r.mu.Unlock()
	founders := r.net.servers
	if r.returned || !slices.ContainsFunc(founders, func(s raft.Server) bool { return string(s.ID) == r.name }) {
		founders = nil
	}
	g, err := Open(Config{
		Group: 1, ServerID: r.name, Address: r.name, Log: r.log, Machine: r.machine,
		Transport: link{transport, r.net}, Bootstrap: founders, Peers: askPeers{r.net, r.name}, Limits: r.net.limits,
		LogHooks: LogHooks{OnStore: r.stored, OnTruncate: r.truncated, OnCompact: func(uint64) { r.say("compacted") }},
	})
	if err != nil {
		r.net.t.Fatal(err)
	}
	r.mu.Lock()
	r.group = g
	r.mu.Unlock()
	r.net.rewire()
}

// link is an in-memory transport that acknowledges unneeded snapshots and caps commit indexes, as
// Config.Transport requires.
type link struct {
	*raft.InmemTransport
	net *network
}

// capCommit returns a copy of an append whose commit index is at most its last entry.
func capCommit(args *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	capped := *args
	capped.LeaderCommitIndex = min(args.LeaderCommitIndex, args.PrevLogEntry+uint64(len(args.Entries)))
	return &capped
}

func (l link) AppendEntries(id raft.ServerID, at raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	request := capCommit(args)
	if r := l.net.nodes[string(id)]; r != nil {
		if g, _ := r.now(); g != nil {
			g.History.ScreenAppend(request)
		}
	}
	err := l.InmemTransport.AppendEntries(id, at, request, resp)
	if l.net.isUnheard(id) {
		return errUnheard
	}
	return err
}

var errUnheard = errors.New("the response was lost")

func (n *network) setUnheard(name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.unheard = name
}

func (n *network) isUnheard(id raft.ServerID) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.unheard == string(id)
}

func (l link) AppendEntriesPipeline(id raft.ServerID, at raft.ServerAddress) (raft.AppendPipeline, error) {
	p, err := l.InmemTransport.AppendEntriesPipeline(id, at)
	return cappedPipeline{p, l.net, id}, err
}

type cappedPipeline struct {
	raft.AppendPipeline
	net *network
	to  raft.ServerID
}

func (p cappedPipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if p.net.isUnheard(p.to) {
		return nil, errUnheard
	}
	return p.AppendPipeline.AppendEntries(capCommit(args), resp)
}

// RequestVote passes the request through the voter's [ScreenVoteRequest].
func (l link) RequestVote(id raft.ServerID, at raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	asked := *args
	l.net.vouch(id, &asked)
	return l.InmemTransport.RequestVote(id, at, &asked, resp)
}

// RequestPreVote does the same.
func (l link) RequestPreVote(id raft.ServerID, at raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	asked := *args
	l.net.vouch(id, &asked)
	return l.InmemTransport.RequestPreVote(id, at, &asked, resp)
}

func (n *network) vouch(voter raft.ServerID, request any) {
	n.mu.Lock()
	distrusts := n.distrusts
	n.mu.Unlock()
	if r := n.nodes[string(voter)]; r != nil && !distrusts {
		if g, _ := r.now(); g != nil {
			g.History.ScreenVoteRequest(request, n.tail)
		}
	}
}

// tail asks a candidate for the end of its log.
func (n *network) tail(candidate string, upTo uint64) (Tail, error) {
	g, _ := n.nodes[candidate].now()
	if g == nil {
		return Tail{}, ErrClosed
	}
	return g.History.Tail(g.Term(), upTo)
}

func (l link) InstallSnapshot(id raft.ServerID, at raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	err := l.InmemTransport.InstallSnapshot(id, at, args, resp, data)
	if errors.Is(err, raft.ErrNothingNewToSnapshot) {
		resp.Success, err = true, nil
	}
	return err
}

func (r *replica) say(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.said = append(r.said, fmt.Sprintf(format, args...))
}

func (r *replica) stored(index uint64, f Footprint, _ []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(f.Hashes) > 0 || f.Whole {
		r.pending[index] = f
		r.said = append(r.said, fmt.Sprintf("store %v", f.Hashes))
	}
}

func (r *replica) truncated(from uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var gone []uint64
	for index, f := range r.pending {
		if index >= from {
			gone = append(gone, f.Hashes...)
			delete(r.pending, index)
		}
	}
	slices.Sort(gone)
	r.said = append(r.said, fmt.Sprintf("truncate %v", gone))
}

// heard returns the hook calls since the previous call.
func (r *replica) heard() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	text := r.said
	r.said = nil
	return text
}

// crash restarts the node without its unsynced data. Closing a group syncs nothing, so the crash image is taken
// afterwards, when no more writes can be acknowledged.
func (r *replica) crash() {
	r.restart(func() { r.log, r.machine = r.log.crash(), r.machine.crash() })
}

// comeBack erases a removed server and restarts it, ready to be added again.
func (r *replica) comeBack() {
	r.restart(func() {
		r.log.slow(0) // simulated time cannot advance while others wait for the lock
		if !r.net.forgetful {
			must(r.net.t, SaveElectionState(r.log))
		}
		r.log, r.machine, r.returned = r.log.erase(), &ledger{}, true
	})
}

func (r *replica) restart(meanwhile func()) {
	r.starting <- struct{}{} // serialise restarts; a mutex would stop simulated time
	defer func() { <-r.starting }()
	r.close()
	r.mu.Lock()
	meanwhile()
	r.mu.Unlock()
	r.start()
}

// has reports whether the replica's log matches the leader's through index.
func (r *replica) has(leader *Group, index uint64) bool {
	var here, there raft.Log
	g, _ := r.now()
	found, err := g.logs.read(index, &here)
	known, failed := leader.logs.read(index, &there)
	return found && known && err == nil && failed == nil && here.Term == there.Term
}

// now returns the group that runs on the node now, and its machine.
func (r *replica) now() (*Group, *ledger) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.group, r.machine
}

func (r *replica) line() *raft.InmemTransport {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.transport
}

func (r *replica) close() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	g, _ := r.now()
	if err := g.Close(ctx); err != nil {
		r.net.t.Errorf("closing %s: %v", r.name, err)
	}
}

func (n *network) close() {
	for _, r := range n.nodes {
		r.close()
	}
}

func (n *network) setCut(name string, cut bool) {
	n.mu.Lock()
	n.cut[name] = cut
	n.mu.Unlock()
	n.rewire()
}

// restorable returns meta or, if overshoots is set, the most advanced replica's state.
func (n *network) restorable(meta []byte) []byte {
	n.mu.Lock()
	overshoots := n.overshoots
	n.mu.Unlock()
	if !overshoots {
		return meta
	}
	for _, r := range n.nodes {
		_, machine := r.now()
		if by := machine.byNow(nil); slices.Compare(by[:2], meta[:2]) > 0 { // the applied index
			meta = by
		}
	}
	return meta
}

func (n *network) overshoot() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.overshoots = true
}

func (n *network) linked(a, b string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return !n.cut[a] && !n.cut[b]
}

func (n *network) rewire() {
	for _, a := range n.nodes {
		for _, b := range n.nodes {
			from, to := a.line(), b.line()
			switch {
			case from == nil || to == nil:
			case a == b || n.linked(a.name, b.name): // a node can trigger its own election
				from.Connect(to.LocalAddr(), to)
			default:
				from.Disconnect(to.LocalAddr())
			}
		}
	}
}

// askPeers is TermPeers over the network; each way takes 5 ms.
type askPeers struct {
	net   *network
	asker string
}

func (p askPeers) CurrentTerm(ctx context.Context, group uint32, id, _ string) (uint64, error) {
	p.net.mu.Lock()
	p.net.asked++
	liar := p.net.liar
	p.net.mu.Unlock()
	if liar != nil {
		return liar(p.asker), nil
	}
	for range 2 {
		select {
		case <-time.After(5 * time.Millisecond):
		case <-ctx.Done():
			return 0, ctx.Err()
		}
		if group != 1 || !p.net.linked(p.asker, id) {
			return 0, errUnreachable
		}
	}
	g, _ := p.net.nodes[id].now()
	return g.Term(), nil
}

// leader waits until one of the nodes that are not cut off has established a term.
func (n *network) leader() *replica {
	for range 10_000 {
		for _, name := range n.names {
			if r := n.nodes[name]; n.linked(name, name) && r.group.IsLeader() && r.group.Leadership.Established() {
				return r
			}
		}
		<-time.After(10 * time.Millisecond)
	}
	for _, name := range n.names {
		g, _ := n.nodes[name].now()
		owed, _ := loadElectionState(n.nodes[name].log)
		n.t.Logf("%s: servers %s; %v; owes %+v", name, show(g.Membership.Members()), g.Stats(), owed)
	}
	n.t.Fatal("no leader")
	return nil
}

// lead makes a node the leader.
func (n *network) lead(name string) *replica {
	for range 100 {
		r := n.leader()
		if r.name == name {
			return r
		}
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		_ = r.group.Membership.Transfer(ctx, name)
		cancel()
		<-time.After(50 * time.Millisecond)
	}
	n.t.Fatalf("%s does not become leader", name)
	return nil
}

// settle waits until every node that is not cut off has applied the same.
func (n *network) settle() { n.settleOf(n.names...) }

// settleOf does so for some of the nodes.
func (n *network) settleOf(names ...string) {
	for range 10_000 {
		highest, lowest := uint64(0), ^uint64(0)
		for _, name := range names {
			if n.linked(name, name) {
				applied := n.nodes[name].group.AppliedIndex()
				highest, lowest = max(highest, applied), min(lowest, applied)
			}
		}
		if highest == lowest && highest >= n.leader().group.raft.CommitIndex() {
			return
		}
		// The last committed entry may be a no-op, so commit a marker to align the indexes.
		if highest == lowest {
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			_, _ = n.leader().group.agreeMarker(ctx)
			cancel()
		}
		<-time.After(20 * time.Millisecond)
	}
	n.t.Fatal("the nodes do not settle")
}

// agreeMarker commits a marker, which advances every applied index without adding a line.
func (g *Group) agreeMarker(context.Context) (*appliedEntry, error) {
	return g.replicate(appendEntry(nil, nil))
}

// errorName returns an error's name in transcripts.
func errorName(err error) string {
	for _, e := range []struct {
		err  error
		name string
	}{
		{ErrOutcomeUnknown, "outcome unknown"}, {ErrNotLeader, "not leader"}, {ErrNotConfirmed, "not proved"},
		{ErrOverloaded, "overloaded"}, {ErrClosed, "closed"}, {ErrFailed, "failed"}, {context.DeadlineExceeded, "timed out"},
	} {
		if errors.Is(err, e.err) {
			return e.name
		}
	}
	if err != nil {
		return err.Error()
	}
	return "ok"
}
