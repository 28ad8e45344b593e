package control

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster/placement"
	"vertebra/cluster/rpc"
	"vertebra/cluster/shard"
	"vertebra/cluster/stamps"
	"vertebra/cluster/versions"
	"vertebra/consensus/condlock"
	"vertebra/consensus/transport"
)

// witness applies package stamps to a node. It keeps reverted and cloned directories out of the cluster, this node's own
// included:
//
//  1. Every second it syncs the next stamps, and then shows them to the connected peers (run).
//  2. Both ends of a handshake reject a directory that is older than the other has seen it (checkNote).
//  3. A node that learns this of itself while it has no other peer stops, and never uses its identity again. At its next
//     start, [startup.checkDirectory] decides what becomes of it.
//  4. A node that learns this while it works with others discards nothing. Otherwise a test cluster could evict a live
//     one, or a late witness could end the only majority. The status reports the dispute.
//
// The witness also tracks whether the directory is a copy that has met no original; see [Control.IsCopy].
type witness struct {
	host  *shard.Host
	table *shard.Table
	peers *Connections
	fatal *fatalError

	// inquiry is set by load.
	inquiry *inquiry
	// saving orders the writes of the state. It is held during a sync, so no handshake or request takes it.
	saving condlock.Mutex
	// isCopy is derived from state.
	isCopy atomic.Bool

	mu    sync.Mutex
	state witnessState
	// home identifies the directory's files. It is set by load.
	home string
	// unsaved means that state has changed since it was last stored, and started that the node may open its replicas.
	unsaved, started bool
	// disputes has the latest rejected handshakes of each server.
	disputes map[string]*dispute
}

// witnessState is the part of a witness that the directory stores.
type witnessState struct {
	// Server is the identity to which the ledger belongs. A recovery changes it.
	Server string        `json:"server"`
	Ledger stamps.Ledger `json:"ledger"`
	// Home identifies the files in which the directory was last known to belong to the live cluster.
	Home string `json:"home,omitempty"`
	// If set, OlderThan is a node that has seen the directory later. Cloned means that it also saw the original run on.
	OlderThan string `json:"olderThan,omitempty"`
	Cloned    bool   `json:"cloned,omitempty"`
}

// witnessKey is the stable key of the witnessState.
const witnessKey = "stamps"

// testimony is the note of a handshake.
type testimony struct {
	stamps.Note
	// Original means that the sender is no copy.
	Original bool `json:"original,omitempty"`
	// Replaceable means that the sender has no connection to the recipient's server, and that its shards have leaders.
	Replaceable bool `json:"replaceable,omitempty"`
}

// dispute describes the recent handshakes with a server that were rejected.
type dispute struct {
	node      string
	verdict   stamps.Verdict
	testimony testimony
	count     int
	last      time.Time
}

const (
	// stampEvery is the interval between stamps, and so about the shortest rollback that is noticed.
	stampEvery = time.Second
	// disputeMemory is how long a rejected handshake is remembered. A peer dials again well within that time.
	disputeMemory = 10 * time.Second
	// lastingDispute is the number of rejections that the status reports. One alone may be a greeting that a later stamp
	// has overtaken.
	lastingDispute = 3
)

// load reads the state. A directory without one is an original if it belongs to a cluster. An empty one is not, so that
// adding a node to a cluster of copies changes nothing.
func (w *witness) load(home string, belongs bool) error {
	raw, err := w.host.Store.Log(0).Stable(witnessKey)
	if err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.home, w.disputes = home, map[string]*dispute{}
	if raw != nil {
		err = json.Unmarshal(raw, &w.state)
	} else if belongs {
		w.state.Home = home
	}
	if err != nil {
		return fmt.Errorf("cluster: reading the stamps of the data directory: %w", err)
	}
	if w.state.Server != w.host.Server {
		w.state = witnessState{Server: w.host.Server, Home: w.state.Home}
		w.unsaved = true
	}
	w.isCopy.Store(w.state.Home != home)
	w.inquiry = newInquiry(w.addresses())
	return nil
}

// addresses returns the addresses of the peers that the directory remembers, by server ID. The caller must hold mu.
func (w *witness) addresses() map[string]string {
	addresses := map[string]string{}
	for server, p := range w.state.Ledger.Peers {
		addresses[server] = p.Address
	}
	return addresses
}

// save stores the state, if it has changed.
func (w *witness) save() error {
	w.saving.Lock()
	defer w.saving.Unlock()
	w.mu.Lock()
	unsaved := w.unsaved
	w.unsaved = false
	raw, err := json.Marshal(w.state)
	w.mu.Unlock()
	if unsaved && err == nil {
		err = w.host.Store.Log(0).SetStable(witnessKey, raw)
	}
	if err != nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.unsaved = true
	}
	return err
}

// serve makes a transport exchange testimonies. It also receives them before the node has opened its replicas.
func (w *witness) serve(config *transport.Config) {
	config.HandshakeNote, config.CheckHandshakeNote = w.handshakeNote, w.checkNote
	others := config.OnCall
	config.OnCall = func(ctx context.Context, from transport.Peer, kind byte, body []byte) ([]byte, error) {
		if kind != rpc.CallStamp {
			return others(ctx, from, kind, body)
		}
		return rpc.EncodeResponse(nil, w.keep(string(from.ServerID()), body))
	}
}

// testimonyFor returns what this node says to a server.
func (w *witness) testimonyFor(server string) testimony {
	w.mu.Lock()
	defer w.mu.Unlock()
	return testimony{Note: w.state.Ledger.NoteFor(server), Original: !w.isCopy.Load()}
}

// handshakeNote implements transport.Config.HandshakeNote.
func (w *witness) handshakeNote(peer transport.Peer) []byte {
	server := string(peer.ServerID())
	_, connected := w.connected()[server]
	t := w.testimonyFor(server)
	t.Replaceable = !connected && w.hasLeadersBesides(server)
	raw, _ := json.Marshal(t) // cannot fail
	return raw
}

// hasLeadersBesides reports whether each of this node's replicas knows a leader, none of which is the given server.
func (w *witness) hasLeadersBesides(server string) bool {
	lacksOne := func(s *shard.Shard) bool { return s.Running() != nil && (s.Follows("") || s.Follows(server)) }
	return w.table.ShardByID(0).Running() != nil && !slices.ContainsFunc(w.table.Shards(), lacksOne)
}

// connected returns the connections to other nodes, by server ID.
func (w *witness) connected() map[string]transport.Connection {
	all := map[string]transport.Connection{}
	if w.peers.connectable.Load() {
		for _, c := range w.peers.Transport.Connections() {
			all[string(c.Server)] = c
		}
	}
	return all
}

// The reasons for rejecting a handshake.
var (
	errPeerIsOlder = errors.New("its data directory is older than this node has seen it")
	errSelfIsOlder = errors.New("this node's data directory is older than another node has seen it")
)

// checkNote implements transport.Config.CheckHandshakeNote.
func (w *witness) checkNote(peer transport.Peer, note []byte) error {
	var t testimony
	if len(note) == 0 { // the previous release has no stamps, and never pauses as a copy
		t.Shown.Forgotten, t.Original = math.MaxUint64, true
	} else if err := json.Unmarshal(note, &t); err != nil {
		return err
	}
	if err := w.judge(peer, t); err != nil {
		w.inquiry.respond()
		return err
	}
	w.inquiry.await(string(peer.ServerID()))
	if w.isOlder() { // another peer may have said so meanwhile
		return errSelfIsOlder
	}
	if t.Original {
		w.becomeOriginal()
	}
	return nil
}

// isOlder reports whether the node has given up its identity.
func (w *witness) isOlder() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.state.OlderThan != ""
}

// judge returns the reason for rejecting a peer, if there is one, and applies rules 3 and 4.
func (w *witness) judge(peer transport.Peer, t testimony) error {
	server, alone := string(peer.ServerID()), len(w.connected()) == 0
	w.mu.Lock()
	defer w.mu.Unlock()
	verdict := w.state.Ledger.Compare(server, t.Note)
	if verdict == stamps.SelfIsOlder && w.state.OlderThan == "" && (alone || !w.started) {
		w.state.OlderThan, w.unsaved = peer.Node, true
		if w.started {
			w.host.Background.Run(func() { w.fatal.report(errors.Join(olderThan(peer.Node), w.save())) })
		}
	}
	if verdict == stamps.Agreed && w.state.OlderThan == "" {
		return nil
	}
	now := w.host.Clock.Base.Now()
	maps.DeleteFunc(w.disputes, func(_ string, d *dispute) bool { return now.Sub(d.last) > disputeMemory })
	next := &dispute{node: peer.Node, verdict: verdict, testimony: t, count: 1, last: now}
	if before := w.disputes[server]; before != nil {
		next.count += before.count
	}
	w.disputes[server] = next
	if verdict == stamps.PeerIsOlder || verdict == stamps.Parted {
		return errPeerIsOlder
	}
	return errSelfIsOlder
}

// The request of rpc.CallStamp is one of these bytes, followed by a brief note.
const (
	fromCopy byte = iota
	fromOriginal
)

// keep handles rpc.CallStamp.
func (w *witness) keep(server string, body []byte) error {
	if len(body) == 0 {
		return rpc.ErrPeerCodec
	}
	note, err := stamps.ParseBrief(body[1:])
	if err != nil {
		return rpc.ErrPeerCodec
	}
	if body[0] == fromOriginal {
		w.becomeOriginal()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.state.Ledger.Keep(server, note)
	w.unsaved = true
	return nil
}

// run stamps until ctx is done.
func (w *witness) run(ctx context.Context) {
	for {
		// Use the tick after the full second, which has no pings. On a narrow link a stamp would make them late.
		for _, period := range [...]time.Duration{stampEvery, shard.Tick} {
			select {
			case <-shard.OnTick(w.host.Clock.Base, period):
			case <-ctx.Done():
				return
			}
		}
		if !w.host.Disk.IsReadOnly() { // the write would block until there is space
			w.stamp(ctx)
		}
	}
}

// stamp syncs the next stamp for each connected peer, and then shows it.
func (w *witness) stamp(ctx context.Context) {
	addresses := map[string]string{}
	for server, c := range w.connected() {
		if c.Version >= versions.Protocol(versions.Release11) {
			addresses[server] = c.Address
		}
	}
	w.advance(addresses)
	if err := w.save(); err != nil {
		w.host.Log.Warn("cannot store the data directory's stamps; will retry", "error", err)
		return
	}
	for server := range addresses {
		shown := w.testimonyFor(server)
		w.host.Background.Run(func() { w.show(ctx, server, shown) })
	}
}

// show sends a testimony to a server. It ignores a failure, because the next one replaces it.
func (w *witness) show(ctx context.Context, server string, t testimony) {
	sender := fromCopy
	if t.Original {
		sender = fromOriginal
	}
	ctx, cancel := context.WithTimeout(ctx, stampEvery)
	defer cancel()
	_, _ = w.peers.Transport.Call(ctx, raft.ServerID(server), rpc.CallStamp, t.AppendBrief([]byte{sender}))
}

// advance makes the next stamps, and forgets the servers that have left the cluster.
func (w *witness) advance(connected map[string]string) {
	var id [8]byte
	rand.Read(id[:]) // unlike package math/rand, this differs between clones of a running machine
	w.mu.Lock()
	defer w.mu.Unlock()
	for server := range w.state.Ledger.Peers {
		if _, still := connected[server]; !still && !w.host.Places.MayReturn(server) {
			w.state.Ledger.Forget(server)
		}
	}
	w.state.Ledger.Advance(connected, binary.BigEndian.Uint64(id[:]))
	w.unsaved = w.unsaved || len(connected) > 0
}

// Disputes returns a problem for each node whose connections this one keeps rejecting because of their stamps.
func (g *Control) Disputes() (problems []placement.Problem) {
	w := g.startup.witness
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, server := range slices.Sorted(maps.Keys(w.disputes)) {
		d := w.disputes[server]
		if d.count < lastingDispute || w.host.Clock.Base.Now().Sub(d.last) > disputeMemory {
			continue
		}
		text := "rejects a process of " + d.node + " whose data directory is older than this node has seen it"
		if d.verdict == stamps.SelfIsOlder {
			text = "has a data directory that is older than " + d.node + " has seen it, but works with other nodes"
		}
		text += `: a machine was reverted or cloned. See "Reverted and cloned machines" in the runbook`
		problems = append(problems, placement.Problem{Severity: placement.Risk, Kind: placement.KindReverted, Text: text})
	}
	return problems
}
