package control

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster/membership"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/consensus/transport"
	"vertebra/storage/record"
)

// formation is how the node came to its cluster: as one of those that formed it, or by
// joining it later. It is kept in the data folder.
type formation struct {
	// Shards is the number of data shards that the cluster was formed with.
	Shards int `json:"shards"`
	// Founders formed the cluster; a node that joined it has none.
	Founders []placement.Node `json:"founders,omitempty"`
	// Settings are the ones that the cluster was formed with.
	Settings placement.Settings `json:"settings"`
	// Cluster is the id of the cluster; 0 until the control group has told it.
	Cluster uint64 `json:"cluster,omitempty"`
	// Restored: the folder was made from a backup, so the node's settings never said how many shards there are.
	Restored bool `json:"restored,omitempty"`
}

const formationNote = "formation"

// Formed is what a cluster was formed with, and goes by ever since.
type Formed struct {
	Shards, Voters int
	ReadingCentres []string
	// Founders is how many nodes formed it; 0 on a node that joined it.
	Founders int
}

// Formed returns what the cluster was formed with, whatever the node's own settings say.
func (g *Control) Formed() Formed {
	return Formed{
		Shards: g.formed.Shards, Voters: cmp.Or(g.formed.Settings.Voters, placement.DefaultVoters),
		ReadingCentres: g.formed.Settings.ReadingCentres, Founders: len(g.formed.Founders),
	}
}

// Connect finds the cluster, or, where the node may, forms it with the others that are expected. Without a
// Network the node is a cluster by itself.
func (g *Control) Connect(ctx context.Context, identity placement.Server, founds bool) error {
	g.identity, g.Server = identity, identity.String()
	if g.config.Network != nil && !founds {
		joins := *g.config.Network
		joins.Expect = 0
		g.config.Network = &joins
	}
	if by, err := g.Store.Log(0).Stable(BarredNote); err != nil {
		return err
	} else if len(by) > 0 {
		return barredBy(string(by))
	}
	a := arrival{g}
	formed, known, err := a.recallFormation()
	if err != nil {
		return err
	}
	if c := g.config.Network; c != nil {
		if err := a.openGossip(c, known); err != nil {
			return err
		}
		if err := a.openTransport(c); err != nil {
			return err
		}
	}
	if !known {
		if formed, err = a.form(ctx); err != nil {
			return err
		}
	}
	if len(formed.Founders) > 0 {
		if err := a.foresee(formed); err != nil {
			return err
		}
	}
	g.formed = formed
	if g.Connections.Gossip != nil {
		g.Connections.Gossip.SetFounded(formed.Cluster)
		g.Connections.Look()
	}
	return nil
}

// arrival is a node's way to its cluster when it starts: with the others that are expected, by asking a member, or by what
// its folder has noted. Gossip and connections begin with it.
type arrival struct{ *Control }

func (g arrival) recallFormation() (formed formation, known bool, err error) {
	raw, err := g.Store.Log(0).Stable(formationNote)
	if err != nil || raw == nil {
		return formed, false, err
	}
	if err := json.Unmarshal(raw, &formed); err != nil {
		return formed, false, fmt.Errorf("cluster: how the folder's cluster was formed: %w", err)
	}
	if asked := g.config.Asked; asked != 0 && asked != formed.Shards && len(formed.Founders) > 0 && !formed.Restored {
		return formed, false, fmt.Errorf("cluster: the data folder began with %d shards, not %d: the setting counts at the first start, and cluster split makes more", formed.Shards, asked)
	}
	if g.config.Network == nil && len(formed.Founders) != 1 {
		return formed, false, ErrNotAlone
	}
	return formed, true, nil
}

// ErrNotAlone: the data folder is of a node of a cluster, and was opened without one.
var ErrNotAlone = errors.New("cluster: the data folder belongs to one of several nodes")

// form makes the node part of a cluster for the first time, and remembers it.
func (g arrival) form(ctx context.Context) (formed formation, err error) {
	c := g.config.Network
	switch {
	case c == nil:
		formed = g.found([]membership.Member{{Node: membership.Node{
			ID: g.identity.Node, Incarnation: g.identity.Incarnation, DataCentre: g.DataCentre, Peer: g.Server,
		}}})
	default:
		formed, err = g.formWith(ctx, c)
	}
	if err != nil {
		return formation{}, err
	}
	return formed, g.noteFormation(formed)
}

func (g arrival) noteFormation(formed formation) error {
	raw, err := json.Marshal(formed)
	if err != nil {
		return err
	}
	return g.Store.Log(0).SetStable(formationNote, raw)
}

func (g arrival) formWith(ctx context.Context, c *Network) (formation, error) {
	if len(c.Join) > 0 {
		over := g.waits(g.forAnswer)
		err := g.Connections.Gossip.Join(ctx, c.Join)
		over()
		if err != nil {
			return formation{}, fmt.Errorf("cluster: join: %w", err)
		}
	}
	if c.Expect == 0 {
		return g.joinCluster(ctx)
	}
	over := g.waits(g.forFounders)
	members, err := g.Connections.Gossip.WaitForExpected(ctx, c.Expect)
	over()
	if errors.Is(err, membership.ErrFounded) {
		return g.joinCluster(ctx)
	}
	if err != nil {
		return formation{}, err
	}
	return g.found(members), nil
}

func (g arrival) found(members []membership.Member) formation {
	formed := formation{Shards: g.config.Shards, Settings: g.config.Settings}
	var ids []string
	for _, m := range members {
		formed.Founders = append(formed.Founders, placement.Node{
			ID: m.ID, Incarnation: m.Incarnation, DataCentre: m.DataCentre, State: placement.Active, Version: m.Version,
			Addresses: placement.Addresses{HTTP: m.HTTP, GRPC: m.GRPC, Peer: m.Peer, Gossip: m.Address},
		})
		ids = append(ids, m.ID)
	}
	// Not what a node meant that should have joined one, and all that founders can say that lost their disks together.
	g.Log.Info("a new cluster is formed, without data: if these nodes had any, their data folders are not what they were", "nodes", ids, "shards", formed.Shards)
	return formed
}

// foresee works out the first placement, as every founder does, so that groups can be
// opened before there is a control group to say who holds them.
func (g arrival) foresee(formed formation) error {
	first, err := placement.Initial(formed.Founders, shardsOf(shard.FirstClaims(formed.Shards)), formed.Settings)
	if err != nil {
		return err
	}
	g.First = first
	g.Directory.update(func(e *Entries) {
		e.Placement, e.Settings = first, formed.Settings
		for _, founder := range formed.Founders {
			e.setNode(founder)
		}
	})
	return nil
}

// FirstServers are the first configuration of a shard's group.
func (g *Control) FirstServers(id shard.ShardID) (servers []raft.Server) {
	for _, r := range g.First.ReplicasOf(placement.ShardID(id)) {
		suffrage := raft.Voter
		if r.Role == placement.Learner {
			suffrage = raft.Nonvoter
		}
		at := slices.IndexFunc(g.formed.Founders, func(of placement.Node) bool { return of.Server() == r.Server })
		servers = append(servers, raft.Server{
			Suffrage: suffrage, ID: raft.ServerID(r.Server.String()),
			Address: raft.ServerAddress(g.formed.Founders[at].Addresses.Peer),
		})
	}
	return servers
}

// The calls that make a node known.
type (
	joinRequest struct {
		Node placement.Node `json:"node"`
		// Knows is the newest cluster version that the node knows; 0 is the first.
		Knows int `json:"knows,omitempty"`
	}
	joinAnswer struct {
		Shards   int                `json:"shards"`
		Settings placement.Settings `json:"settings"`
		// Founders are told to one of them, which crashed before it had noted who they are.
		Founders []placement.Node `json:"founders,omitempty"`
		// Refused says why the node may not join.
		Refused string `json:"refused,omitempty"`
	}
)

// joinEvery is how often a node that is not let in yet asks again.
const joinEvery = 250 * time.Millisecond

// refusedRemoved is told a node that was removed, when it asks under the incarnation that it had.
const refusedRemoved = "the node was removed: empty its data folder to let it join as a new one"

// refusedTaken is told a node whose id another one has, and takenTime is how long it may
// take until a former self, whose disk was emptied, is known to be gone.
const (
	refusedTaken = "another node runs under this id"
	takenTime    = time.Minute
)

// joinCluster asks the nodes that gossip knows to be let in, until one of them could ask
// the control group. What the cluster was formed with then rules over this node's own
// settings.
func (g arrival) joinCluster(ctx context.Context) (formation, error) {
	self, began := g.self(placement.Joining), g.Clock.Base.Now()
	var refused atomic.Pointer[string]
	over := g.waits(func() string {
		if why := refused.Load(); why != nil {
			return *why
		}
		return "no other node is known: join must name nodes of the cluster"
	})
	defer over()
	for {
		for _, m := range g.Connections.Gossip.Members() {
			if m.ID == g.identity.Node || m.Liveness != membership.Alive {
				continue
			}
			var answer joinAnswer
			server := string(transport.Peer{Node: m.ID, Incarnation: m.Incarnation}.ServerID())
			if err := g.Ask(ctx, server, shard.CallJoin, joinRequest{self, g.config.Knows}, &answer); err != nil {
				why := fmt.Sprintf("%s does not let the node in yet: %v", m.ID, err)
				refused.Store(&why)
				continue
			}
			if answer.Refused == refusedTaken && g.Clock.Base.Now().Sub(began) < takenTime {
				why := answer.Refused
				refused.Store(&why)
				continue // gossip may not have missed this node's former self yet
			}
			if answer.Refused != "" {
				return formation{}, fmt.Errorf("%w: %s", ErrNotAdmitted, answer.Refused)
			}
			return formation{Shards: answer.Shards, Founders: answer.Founders, Settings: answer.Settings}, nil
		}
		select {
		case <-g.Clock.Base.After(joinEvery):
		case err := <-g.failed: // gossip knows sooner than the control group that the id is taken
			return formation{}, err
		case <-ctx.Done():
			return formation{}, fmt.Errorf("cluster: not let in: %w", ctx.Err())
		}
	}
}

// self is this node as the control group knows it.
func (g *Control) self(state placement.State) placement.Node {
	self := placement.Node{
		ID: g.identity.Node, Incarnation: g.identity.Incarnation, DataCentre: g.DataCentre,
		State: state, Version: g.config.Version,
	}
	if c := g.config.Network; c != nil {
		self.Addresses = placement.Addresses{HTTP: c.HTTP, GRPC: c.GRPC, Peer: c.PeerAddress, Gossip: g.Connections.Gossip.Address()}
	}
	return self
}

// ErrNotAdmitted: the cluster does not let the node in.
var ErrNotAdmitted = errors.New("cluster: not admitted")

// admitNode makes a node known that asks to be let in. One that comes back with an
// emptied disk takes the place of what it was, and what it held is replaced; a removed
// one, and one that nobody knows, waits for the operator's word.
func (g *Control) admitNode(ctx context.Context, request joinRequest) (joinAnswer, error) {
	if err := g.AwaitControl(ctx); err != nil {
		return joinAnswer{}, err
	}
	e, asks := g.Directory.Load(), request.Node
	if !e.Stored {
		return joinAnswer{}, shard.Retry(shard.ErrUnavailable, time.Second)
	}
	answer := joinAnswer{Shards: g.formed.Shards, Settings: e.Settings}
	if len(e.Placement.Holds(asks.Server())) > 0 { // a founder that does not know it: the others count on its votes
		answer.Settings = g.formed.Settings // it works the first placement out, whatever was set since
		if answer.Founders = g.formed.Founders; answer.Founders == nil {
			return joinAnswer{}, shard.Retry(shard.ErrUnavailable, time.Second) // another founder can tell it
		}
	}
	admit := func(old []byte) ([]byte, error) {
		next, refused := asks, ""
		if old != nil {
			was, err := placement.DecodeNode(old)
			if err != nil {
				return nil, err
			}
			next, refused = g.readmit(was, asks)
		}
		if answer.Refused = refused; refused != "" {
			return nil, nil
		}
		if next.State == placement.Joining || next.Since.IsZero() {
			next.Since = g.Now()
		}
		return placement.EncodeNode(next)
	}
	_, err := g.Decide(ctx, nodeKey(asks.ID).Subject, record.RequestID{}, func(v record.Reader) (m record.Mutation, err error) {
		// The version goes first: of a node without one it is not known that it can read what is written.
		err = errors.Join(
			g.changeVersion(&m, v, asks.ID, request.Knows),
			changeRecord(&m, v, nodeKey(asks.ID), admit),
		)
		if answer.Refused != "" {
			return record.Mutation{}, err
		}
		return m, err
	})
	if errors.Is(err, ErrTooOld) {
		return joinAnswer{Refused: err.Error()}, nil
	}
	return answer, err
}

// readmit says how a node comes back that was known before.
func (g *Control) readmit(was, asks placement.Node) (next placement.Node, refused string) {
	asks.State, asks.Since, asks.Capacity = was.State, was.Since, was.Capacity
	switch {
	case was.Incarnation == asks.Incarnation && was.State == placement.Removed:
		return was, refusedRemoved
	case was.Incarnation == asks.Incarnation:
		return asks, ""
	case g.Connections.Alive(was.Server()):
		return was, refusedTaken
	case was.State == placement.Removed || was.State == placement.Joining:
		asks.State, asks.Since = placement.Joining, g.Now()
	case was.State == placement.Lost:
		asks.State, asks.Since = placement.Active, g.Now()
	}
	return asks, ""
}

// storeFirst writes the first placement into the control group, once.
func (g *Control) storeFirst(ctx context.Context) error {
	e := g.Directory.Load()
	_, err := g.Decide(ctx, placementKey().Subject, record.RequestID{}, func(v record.Reader) (m record.Mutation, err error) {
		if _, found, err := v.Get(placementKey()); found || err != nil {
			return m, err
		}
		write := func(key record.Key, body []byte, failed error) {
			err = errors.Join(err, failed)
			m.Reads = append(m.Reads, record.Read{Key: key})
			m.Writes = append(m.Writes, record.Write{Key: key, Version: 1, Body: body})
		}
		body, failed := placement.EncodePlacement(e.Placement)
		write(placementKey(), body, failed)
		body, failed = placement.EncodeSettings(e.Settings)
		write(settingsKey(), body, failed)
		for _, of := range e.Nodes {
			of.Since = g.Now()
			body, failed = placement.EncodeNode(of)
			write(nodeKey(of.ID), body, failed)
		}
		return m, err
	})
	return err
}
