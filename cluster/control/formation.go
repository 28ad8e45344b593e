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

// formation records how the node bootstrapped or joined its cluster. It is stored in the data directory.
type formation struct {
	// Shards is the number of data shards that the cluster was formed with.
	Shards int `json:"shards"`
	// Founders lists the bootstrap nodes. It is empty on a node that joined later.
	Founders []placement.Node `json:"founders,omitempty"`
	// Settings are the ones that the cluster was formed with.
	Settings placement.Settings `json:"settings"`
	// Cluster is the cluster ID, or 0 until it has been read from the control group.
	Cluster uint64 `json:"cluster,omitempty"`
	// Restored means that the directory came from a backup, so Shards need not match the node's configuration.
	Restored bool `json:"restored,omitempty"`
}

const formationNote = "formation"

// BootstrapInfo holds the settings with which a cluster was bootstrapped.
type BootstrapInfo struct {
	Shards, Voters int
	ReadingCentres []string
	// BootstrapNodes is the number of bootstrap nodes, or 0 on a node that joined later.
	BootstrapNodes int
}

// BootstrapInfo returns the cluster's bootstrap settings, which override the node's configuration.
func (g *Control) BootstrapInfo() BootstrapInfo {
	return BootstrapInfo{
		Shards: g.formed.Shards, Voters: cmp.Or(g.formed.Settings.Voters, placement.DefaultVoters),
		ReadingCentres: g.formed.Settings.ReadingCentres, BootstrapNodes: len(g.formed.Founders),
	}
}

// Connect rejoins or joins a cluster or, if founds is set, may bootstrap one with the expected nodes. Without a
// Network, the node forms a cluster of one.
func (g *Control) Connect(ctx context.Context, identity placement.Server, founds bool) error {
	g.identity, g.Host.Server = identity, identity.String()
	if g.config.Network != nil && !founds {
		joins := *g.config.Network
		joins.Expect = 0
		g.config.Network = &joins
	}
	if by, err := g.Host.Store.Log(0).Stable(BarredStableKey); err != nil {
		return err
	} else if len(by) > 0 {
		return barredBy(string(by))
	}
	a := startup{g}
	formed, known, err := a.loadFormation()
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
		if err := a.planInitial(formed); err != nil {
			return err
		}
	}
	g.formed = formed
	if g.Connections.Gossip != nil {
		g.Connections.Gossip.SetCluster(formed.Cluster)
		g.Connections.RefreshLiveness()
	}
	return nil
}

// startup groups the startup methods, which open gossip and the transport and then bootstrap, join or rejoin a cluster.
type startup struct{ control *Control }

func (g startup) loadFormation() (formed formation, known bool, err error) {
	raw, err := g.control.Host.Store.Log(0).Stable(formationNote)
	if err != nil || raw == nil {
		return formed, false, err
	}
	if err := json.Unmarshal(raw, &formed); err != nil {
		return formed, false, fmt.Errorf("cluster: reading the bootstrap record of the data directory: %w", err)
	}
	if asked := g.control.config.Asked; asked != 0 && asked != formed.Shards && len(formed.Founders) > 0 && !formed.Restored {
		return formed, false, fmt.Errorf("cluster: the data folder began with %d shards, not %d: the setting counts at the first start, and cluster split makes more", formed.Shards, asked)
	}
	if g.control.config.Network == nil && len(formed.Founders) != 1 {
		return formed, false, ErrNotStandalone
	}
	return formed, true, nil
}

// ErrNotStandalone means that the data directory of a multi-node cluster was opened as a standalone node.
var ErrNotStandalone = errors.New("cluster: the data folder belongs to one of several nodes")

// form bootstraps or joins a cluster on the node's first start, and stores the result.
func (g startup) form(ctx context.Context) (formed formation, err error) {
	c := g.control.config.Network
	switch {
	case c == nil:
		formed = g.bootstrap([]membership.Member{{Node: membership.Node{
			ID: g.control.identity.Node, Incarnation: g.control.identity.Incarnation, DataCentre: g.control.Host.DataCentre, Peer: g.control.Host.Server,
		}}})
	default:
		formed, err = g.formWith(ctx, c)
	}
	if err != nil {
		return formation{}, err
	}
	return formed, g.saveFormation(formed)
}

func (g startup) saveFormation(formed formation) error {
	raw, err := json.Marshal(formed)
	if err != nil {
		return err
	}
	return g.control.Host.Store.Log(0).SetStable(formationNote, raw)
}

func (g startup) formWith(ctx context.Context, c *Network) (formation, error) {
	if len(c.Join) > 0 {
		over := g.reportWaiting(g.joinWaitReason)
		err := g.control.Connections.Gossip.Join(ctx, c.Join)
		over()
		if err != nil {
			return formation{}, fmt.Errorf("cluster: join: %w", err)
		}
	}
	if c.Expect == 0 {
		return g.joinCluster(ctx)
	}
	over := g.reportWaiting(g.bootstrapWaitReason)
	members, err := g.control.Connections.Gossip.WaitForExpected(ctx, c.Expect)
	over()
	if errors.Is(err, membership.ErrClusterExists) {
		return g.joinCluster(ctx)
	}
	if err != nil {
		return formation{}, err
	}
	return g.bootstrap(members), nil
}

func (g startup) bootstrap(members []membership.Member) formation {
	formed := formation{Shards: g.control.config.Shards, Settings: g.control.config.Settings}
	var ids []string
	for _, m := range members {
		formed.Founders = append(formed.Founders, placement.Node{
			ID: m.ID, Incarnation: m.Incarnation, DataCentre: m.DataCentre, State: placement.Active, Version: m.Version,
			Addresses: placement.Addresses{HTTP: m.HTTP, GRPC: m.GRPC, Peer: m.Peer, Gossip: m.Address},
		})
		ids = append(ids, m.ID)
	}
	// This is the only sign of a mistake if the node should have joined a cluster, or all bootstrap nodes lost their
	// disks.
	g.control.Host.Log.Info("a new cluster is formed, without data: if these nodes had data, check that their data directories are mounted", "nodes", ids, "shards", formed.Shards)
	return formed
}

// planInitial computes the initial placement, identically on every bootstrap node, so that raft groups can open before the
// control group exists.
func (g startup) planInitial(formed formation) error {
	first, err := placement.Initial(formed.Founders, shardsOf(shard.FirstClaims(formed.Shards)), formed.Settings)
	if err != nil {
		return err
	}
	g.control.First = first
	g.control.Directory.update(func(e *ClusterState) {
		e.Placement, e.Settings = first, formed.Settings
		for _, founder := range formed.Founders {
			e.setNode(founder)
		}
	})
	return nil
}

// FirstServers returns the bootstrap configuration of a shard's raft group.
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

// The messages of shard.CallJoin.
type (
	joinRequest struct {
		Node placement.Node `json:"node"`
		// Knows is the node's highest supported cluster version; 0 means VersionFirst.
		Knows int `json:"knows,omitempty"`
	}
	joinResponse struct {
		Shards   int                `json:"shards"`
		Settings placement.Settings `json:"settings"`
		// Founders is sent to a bootstrap node that crashed before it stored the list.
		Founders []placement.Node `json:"founders,omitempty"`
		// Refused, if set, is the reason for rejecting the node.
		Refused string `json:"refused,omitempty"`
	}
)

// joinEvery is the retry interval for join requests.
const joinEvery = 250 * time.Millisecond

// refusedRemoved rejects a removed incarnation. Peers match on the text, so it must not change.
const refusedRemoved = "the node was removed: empty its data folder to let it join as a new one"

// refusedTaken rejects a node whose ID is in use. Peers match on the text, so it must not change. The node retries for
// takenTime, since the holder may be its own dead previous incarnation.
const (
	refusedTaken = "another node runs under this id"
	takenTime    = time.Minute
)

// joinCluster sends join requests to live peers until one obtains a decision from the control group. The cluster's
// settings then override this node's.
func (g startup) joinCluster(ctx context.Context) (formation, error) {
	self, began := g.control.self(placement.Joining), g.control.Host.Clock.Base.Now()
	var refused atomic.Pointer[string]
	over := g.reportWaiting(func() string {
		if why := refused.Load(); why != nil {
			return *why
		}
		return "no other node is known: join must name nodes of the cluster"
	})
	defer over()
	for {
		for _, m := range g.control.Connections.Gossip.Members() {
			if m.ID == g.control.identity.Node || m.Liveness != membership.Alive {
				continue
			}
			var answer joinResponse
			server := string(transport.Peer{Node: m.ID, Incarnation: m.Incarnation}.ServerID())
			if err := g.control.Host.CallJSON(ctx, server, shard.CallJoin, joinRequest{self, g.control.config.Knows}, &answer); err != nil {
				why := fmt.Sprintf("%s does not let the node in yet: %v", m.ID, err)
				refused.Store(&why)
				continue
			}
			if answer.Refused == refusedTaken && g.control.Host.Clock.Base.Now().Sub(began) < takenTime {
				why := answer.Refused
				refused.Store(&why)
				continue // gossip may not have detected the previous incarnation's failure
			}
			if answer.Refused != "" {
				return formation{}, fmt.Errorf("%w: %s", ErrNotAdmitted, answer.Refused)
			}
			return formation{Shards: answer.Shards, Founders: answer.Founders, Settings: answer.Settings}, nil
		}
		select {
		case <-g.control.Host.Clock.Base.After(joinEvery):
		case err := <-g.control.failed: // gossip may detect a duplicate ID first
			return formation{}, err
		case <-ctx.Done():
			return formation{}, fmt.Errorf("cluster: not let in: %w", ctx.Err())
		}
	}
}

// self returns this node's record for the control group.
func (g *Control) self(state placement.State) placement.Node {
	self := placement.Node{
		ID: g.identity.Node, Incarnation: g.identity.Incarnation, DataCentre: g.Host.DataCentre,
		State: state, Version: g.config.Version,
	}
	if c := g.config.Network; c != nil {
		self.Addresses = placement.Addresses{HTTP: c.HTTP, GRPC: c.GRPC, Peer: c.PeerAddress, Gossip: g.Connections.Gossip.Address()}
	}
	return self
}

// ErrNotAdmitted means that the cluster rejected the node's join request.
var ErrNotAdmitted = errors.New("cluster: not admitted")

// admitNode handles a join request. A known node that returns with an empty disk supersedes its previous incarnation,
// whose replicas are replaced. A new or previously removed node stays in the joining state until an operator adds it.
func (g *Control) admitNode(ctx context.Context, request joinRequest) (joinResponse, error) {
	if err := g.Table.AwaitControl(ctx); err != nil {
		return joinResponse{}, err
	}
	e, asks := g.Directory.Load(), request.Node
	if !e.Stored {
		return joinResponse{}, shard.Retry(shard.ErrUnavailable, time.Second)
	}
	answer := joinResponse{Shards: g.formed.Shards, Settings: e.Settings}
	if len(e.Placement.ReplicasOn(asks.Server())) > 0 { // a bootstrap node that crashed early, whose votes are needed
		answer.Settings = g.formed.Settings // it must compute the initial placement from the original settings
		if answer.Founders = g.formed.Founders; answer.Founders == nil {
			return joinResponse{}, shard.Retry(shard.ErrUnavailable, time.Second) // only a bootstrap node has the list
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
	_, err := g.Table.Update(ctx, nodeKey(asks.ID).Subject, record.RequestID{}, func(v record.Reader) (m record.Mutation, err error) {
		// Write the version first, because a node without one counts as the oldest release.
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
		return joinResponse{Refused: err.Error()}, nil
	}
	return answer, err
}

// readmit returns the new record for a known node that rejoins, or the reason for rejecting it.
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
	_, err := g.Table.Update(ctx, placementKey().Subject, record.RequestID{}, func(v record.Reader) (m record.Mutation, err error) {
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
