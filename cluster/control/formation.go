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

	"vertebra/cluster/base"
	"vertebra/cluster/membership"
	"vertebra/cluster/placement"
	"vertebra/cluster/rpc"
	"vertebra/cluster/shard"
	"vertebra/consensus/transport"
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
	// Restored means that the directory was restored or recovered, so Shards need not match the node's configuration.
	Restored bool `json:"restored,omitempty"`
	// Parent, if not 0, is the ID of the cluster from whose backup this one was restored.
	Parent uint64 `json:"parent,omitempty"`
	// Unstarted is set from a restore onto one node until that node has found no other cluster with its Parent.
	Unstarted bool `json:"unstarted,omitempty"`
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
		Shards: g.startup.formed.Shards, Voters: cmp.Or(g.startup.formed.Settings.Voters, placement.DefaultVoters),
		ReadingCentres: g.startup.formed.Settings.ReadingCentres, BootstrapNodes: len(g.startup.formed.Founders),
	}
}

// Connect rejoins or joins a cluster or, if mayBootstrap is set, may bootstrap one with the expected nodes. Without a
// Network, the node forms a cluster of one. If the data directory has a share of a restore, Connect waits for the other
// restored nodes instead, and then calls finish. home identifies the directory's files; see [Control.IsCopy].
func (g *Control) Connect(
	ctx context.Context, identity placement.Server, home string, mayBootstrap bool, finish FinishRestore,
) error {
	g.Host.Server = identity.String()
	return g.startup.connect(ctx, identity, home, mayBootstrap, finish)
}

// FinishRestore stores the changes of [RestoreShare.Found] in the data directory.
type FinishRestore func(context.Context, *RestoreShare) error

// InitialPlacement returns the placement with which the cluster was bootstrapped. It is empty on a node that joined
// later.
func (g *Control) InitialPlacement() placement.Placement { return g.startup.initial }

// startup opens gossip and the transport, and then bootstraps, joins or rejoins a cluster.
//
// connect sets the state before the node serves requests. Afterwards only formed.Cluster changes, and planLoop's
// goroutine owns that field.
type startup struct {
	host      *shard.Host
	directory *Directory
	peers     *Connections
	config    Config
	fatal     *fatalError
	releases  *releaseGate
	witness   *witness

	identity placement.Server
	formed   formation
	initial  placement.Placement
	// restore is nil unless the node was restored together with others.
	restore *restoreAgreement
}

func newStartup(
	host *shard.Host,
	table *shard.Table,
	directory *Directory,
	peers *Connections,
	config Config,
	fatal *fatalError,
) *startup {
	releases := &releaseGate{host: host, peers: peers, fatal: fatal, supports: config.Knows}
	return &startup{
		host: host, directory: directory, peers: peers, config: config, fatal: fatal, releases: releases,
		witness: &witness{host: host, table: table, peers: peers, fatal: fatal},
	}
}

func (s *startup) connect(
	ctx context.Context, identity placement.Server, home string, mayBootstrap bool, finish FinishRestore,
) error {
	s.identity = identity
	if s.config.Network != nil && !mayBootstrap {
		joins := *s.config.Network
		joins.Expect = 0
		s.config.Network = &joins
	}
	if by, err := s.host.Store.Log(0).Stable(BarredStableKey); err != nil {
		return err
	} else if len(by) > 0 {
		return barredBy(string(by))
	}
	if err := s.loadRestoreShare(); err != nil {
		return err
	}
	formed, known, err := s.loadFormation()
	if err != nil {
		return err
	}
	isShare := !known && s.restore != nil
	if isShare {
		if err := s.restore.checkSettings(); err != nil {
			return err
		}
		formed.Parent, formed.Unstarted = s.restore.share.Parent, true
	}
	if err := s.witness.load(home, known || isShare); err != nil {
		return err
	}
	if c := s.config.Network; c != nil {
		if err := s.openGossip(ctx, c, known || isShare, formed); err != nil {
			return err
		}
		if known { // once a peer has joined, this would wait for a broadcast
			s.peers.Gossip.SetCluster(formed.Cluster)
		}
		if err := s.openTransport(c); err != nil {
			return err
		}
	}
	if err := s.checkDirectory(ctx); err != nil {
		return err
	}
	if isShare {
		formed, err = s.formRestored(ctx, finish)
	} else if !known {
		formed, err = s.form(ctx)
	}
	if err != nil {
		return err
	}
	if len(formed.Founders) > 0 {
		if err := s.planInitial(formed); err != nil {
			return err
		}
	}
	s.formed = formed
	if known && s.peers.Gossip != nil {
		s.peers.RefreshLiveness()
	} else {
		s.announce()
	}
	if formed.Unstarted {
		if err := s.awaitNoSiblings(ctx); err != nil {
			return err
		}
		s.announce()
	}
	if s.config.Network == nil { // the loop that stamps would store it
		return s.witness.save()
	}
	return nil
}

// announce tells gossip which cluster the node belongs to.
func (s *startup) announce() {
	if gossip := s.peers.Gossip; gossip != nil {
		gossip.SetParent(s.formed.Parent, s.formed.Unstarted)
		gossip.SetCluster(s.formed.Cluster)
		s.peers.RefreshLiveness()
	}
}

// formRestored forms a cluster with the other nodes of a restore.
func (s *startup) formRestored(ctx context.Context, finish FinishRestore) (formation, error) {
	if err := s.restore.form(ctx, finish); err != nil {
		return formation{}, err
	}
	formed, _, err := s.loadFormation()
	return formed, err
}

func (s *startup) loadFormation() (formed formation, known bool, err error) {
	raw, err := s.host.Store.Log(0).Stable(formationNote)
	if err != nil || raw == nil {
		return formed, false, err
	}
	if err := json.Unmarshal(raw, &formed); err != nil {
		return formed, false, fmt.Errorf("cluster: reading the bootstrap record of the data directory: %w", err)
	}
	if asked := s.config.Asked; asked != 0 && asked != formed.Shards && len(formed.Founders) > 0 && !formed.Restored {
		return formed, false, fmt.Errorf("cluster: the data folder began with %d shards, not %d: the setting counts at the first start, and cluster split makes more", formed.Shards, asked)
	}
	if s.config.Network == nil && len(formed.Founders) != 1 {
		return formed, false, base.ErrNotStandalone
	}
	return formed, true, nil
}

// form bootstraps or joins a cluster on the node's first start, and stores the result.
func (s *startup) form(ctx context.Context) (formed formation, err error) {
	c := s.config.Network
	switch {
	case c == nil:
		formed = s.bootstrap([]membership.Member{{Node: membership.Node{
			ID: s.identity.Node, Incarnation: s.identity.Incarnation, DataCentre: s.host.DataCentre, Peer: s.host.Server,
		}}})
	default:
		formed, err = s.formWith(ctx, c)
	}
	if err != nil {
		return formation{}, err
	}
	return formed, s.saveFormation(formed)
}

func (s *startup) saveFormation(formed formation) error {
	raw, err := json.Marshal(formed)
	if err != nil {
		return err
	}
	return s.host.Store.Log(0).SetStable(formationNote, raw)
}

func (s *startup) formWith(ctx context.Context, c *Network) (formation, error) {
	if len(c.Join) > 0 {
		stop := s.reportWaiting(s.joinWaitReason)
		err := s.peers.Gossip.Join(ctx, c.Join)
		stop()
		if err != nil {
			return formation{}, fmt.Errorf("cluster: join: %w", err)
		}
	}
	if c.Expect == 0 {
		return s.joinCluster(ctx)
	}
	stop := s.reportWaiting(s.bootstrapWaitReason)
	members, err := s.peers.Gossip.WaitForExpected(ctx, c.Expect)
	stop()
	if errors.Is(err, membership.ErrClusterExists) {
		return s.joinCluster(ctx)
	}
	if err != nil {
		return formation{}, err
	}
	return s.bootstrap(members), nil
}

func (s *startup) bootstrap(members []membership.Member) formation {
	formed := formation{Shards: s.config.Shards, Settings: s.config.Settings}
	s.witness.becomeOriginal()
	var ids []string
	for _, m := range members {
		formed.Founders = append(formed.Founders, founderOf(m))
		ids = append(ids, m.ID)
	}
	// This is the only sign of a mistake if the node should have joined a cluster, or all bootstrap nodes lost their
	// disks.
	s.host.Log.Info("a new cluster is formed, without data: if these nodes had data, check that their data directories are mounted", "nodes", ids, "shards", formed.Shards)
	return formed
}

// founderOf returns the first record of a node that forms a cluster.
func founderOf(m membership.Member) placement.Node {
	return placement.Node{
		ID: m.ID, Incarnation: m.Incarnation, DataCentre: m.DataCentre, State: placement.Active, Version: m.Version,
		Addresses: placement.Addresses{HTTP: m.HTTP, GRPC: m.GRPC, Peer: m.Peer, Gossip: m.Address},
	}
}

// planInitial computes the initial placement, identically on every bootstrap node, so that raft groups can open before
// the control group exists.
func (s *startup) planInitial(formed formation) error {
	settings := formed.Settings
	settings.CountReplicas = true // a node of any release must get the same result, and the first shards are equal
	first, err := placement.Initial(formed.Founders, shardsOf(shard.FirstClaims(formed.Shards)), settings)
	if err != nil {
		return err
	}
	s.initial = first
	s.directory.update(func(e *ClusterState) {
		e.Placement, e.Settings = first, formed.Settings
		for _, founder := range formed.Founders {
			e.setNode(founder)
		}
	})
	return nil
}

// FirstServers returns the bootstrap configuration of a shard's raft group.
func (g *Control) FirstServers(id base.ShardID) (servers []raft.Server) {
	for _, r := range g.startup.initial.ReplicasOf(placement.ShardID(id)) {
		at := slices.IndexFunc(g.startup.formed.Founders, func(of placement.Node) bool { return of.Server() == r.Server })
		servers = append(servers, raftServer(r, g.startup.formed.Founders[at]))
	}
	return servers
}

// raftServer returns the entry of a raft configuration for a replica on a node.
func raftServer(r placement.Replica, node placement.Node) raft.Server {
	suffrage := raft.Voter
	if r.Role == placement.Learner {
		suffrage = raft.Nonvoter
	}
	return raft.Server{
		Suffrage: suffrage, ID: raft.ServerID(r.Server.String()), Address: raft.ServerAddress(node.Addresses.Peer),
	}
}

// The messages of shard.CallJoin.
type (
	joinRequest struct {
		Node placement.Node `json:"node"`
		// Knows is the node's highest supported cluster version.
		Knows int `json:"knows,omitempty"`
	}
	joinResponse struct {
		Shards   int                `json:"shards"`
		Settings placement.Settings `json:"settings"`
		// Founders is sent to a bootstrap node that crashed before it stored the list.
		Founders []placement.Node `json:"founders,omitempty"`
		// Parent is that of the cluster's formation.
		Parent uint64 `json:"parent,omitempty"`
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
func (s *startup) joinCluster(ctx context.Context) (formation, error) {
	began := s.host.Clock.Base.Now()
	var refused atomic.Pointer[string]
	stop := s.reportWaiting(func() string {
		if why := refused.Load(); why != nil {
			return *why
		}
		return "no other node is known: join must name nodes of the cluster"
	})
	defer stop()
	for {
		for _, m := range s.peers.Gossip.Members() {
			if m.ID == s.identity.Node || m.Liveness != membership.Alive {
				continue
			}
			server := string(transport.Peer{Node: m.ID, Incarnation: m.Incarnation}.ServerID())
			resp, err := s.requestJoin(ctx, server)
			if err != nil {
				why := fmt.Sprintf("%s does not let the node in yet: %v", m.ID, err)
				refused.Store(&why)
				continue
			}
			if resp.Refused == refusedTaken && s.host.Clock.Base.Now().Sub(began) < takenTime {
				why := resp.Refused
				refused.Store(&why)
				continue // gossip may not have detected the previous incarnation's failure
			}
			if resp.Refused != "" {
				return formation{}, fmt.Errorf("%w: %s", base.ErrNotAdmitted, resp.Refused)
			}
			return formation{Shards: resp.Shards, Founders: resp.Founders, Settings: resp.Settings, Parent: resp.Parent}, nil
		}
		select {
		case <-s.host.Clock.Base.After(joinEvery):
		case err := <-s.fatal.first: // gossip may detect a duplicate ID first
			return formation{}, err
		case <-ctx.Done():
			return formation{}, fmt.Errorf("cluster: not let in: %w", ctx.Err())
		}
	}
}

// self returns this node's record for the control group.
func (s *startup) self(state placement.State) placement.Node {
	self := placement.Node{
		ID: s.identity.Node, Incarnation: s.identity.Incarnation, DataCentre: s.host.DataCentre,
		State: state, Version: s.config.Version,
	}
	if c := s.config.Network; c != nil {
		self.Addresses = placement.Addresses{HTTP: c.HTTP, GRPC: c.GRPC, Peer: c.PeerAddress, Gossip: s.peers.Gossip.Address()}
	}
	return self
}

// isRemoved reports whether the record marks this server as removed.
func (s *startup) isRemoved(of placement.Node) bool {
	return of.State == placement.Removed && of.Server().String() == s.host.Server
}

// requestJoin asks a server to admit this node.
func (s *startup) requestJoin(ctx context.Context, server string) (resp joinResponse, err error) {
	err = s.host.CallJSON(ctx, server, rpc.CallJoin, joinRequest{s.self(placement.Joining), s.config.Knows}, &resp)
	return resp, err
}

// setClusterID stores the cluster ID in the data directory, and then announces it in gossip.
func (s *startup) setClusterID(id uint64) error {
	formed := s.formed
	formed.Cluster = id
	if err := s.saveFormation(formed); err != nil {
		return err
	}
	s.formed.Cluster = id
	s.peers.Gossip.SetCluster(id)
	return nil
}
