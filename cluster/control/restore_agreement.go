package control

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/membership"
	"vertebra/cluster/placement"
	"vertebra/cluster/rpc"
	"vertebra/consensus/transport"
)

const (
	// surveyEvery is the interval at which a restored node looks for the others, and surveyTimeout limits one request.
	surveyEvery   = 500 * time.Millisecond
	surveyTimeout = 3 * time.Second
)

// restoreAgreement forms a cluster from nodes that have each restored their own shards. No raft group opens before it.
//
//  1. Every node asks all the others on its list for their [RestoreReport], until one has a [Founding].
//  2. The first node on the list decides the Founding, once all of them have reported the same terms, the same release,
//     and the same checksums for the shards that they share. It stores the decision before it reveals it.
//  3. A node accepts only a Founding that names its incarnation.
//
// Incarnations are random, so a directory that is restored again can never take the place of one that has voted, and
// two restores of one backup never share a cluster ID. The first node decides only if no other has a Founding, which
// keeps it from forming a second cluster if its own directory is restored again.
type restoreAgreement struct {
	startup *startup
	// share does not change, except that form sets its Founding.
	share RestoreShare
	// report is what other nodes receive.
	report atomic.Pointer[RestoreReport]
}

// restoredResponse is the response to shard.CallRestored. Its report is nil if the node has no share.
type restoredResponse struct {
	Report  *RestoreReport `json:"report,omitempty"`
	Release string         `json:"release"`
}

// loadRestoreShare sets s.restore if the data directory has a share of a restore.
func (s *startup) loadRestoreShare() error {
	raw, err := s.host.Store.Log(0).Stable(RestoreShareKey)
	if err != nil || len(raw) == 0 {
		return err
	}
	a := &restoreAgreement{startup: s}
	if err := json.Unmarshal(raw, &a.share); err != nil {
		return fmt.Errorf("cluster: reading the restore record of the data directory: %w", err)
	}
	report := a.share.RestoreReport
	a.report.Store(&report)
	s.restore = a
	return nil
}

// serveRestored adds shard.CallRestored to a transport's handler, which rejects requests until the replicas are open.
func (s *startup) serveRestored(config *transport.Config) {
	others := config.OnCall
	config.OnCall = func(ctx context.Context, from transport.Peer, kind byte, body []byte) ([]byte, error) {
		if kind != rpc.CallRestored {
			return others(ctx, from, kind, body)
		}
		resp := restoredResponse{Release: s.config.Version}
		if s.restore != nil {
			resp.Report = s.restore.report.Load()
		}
		return rpc.EncodeResponse(json.Marshal(resp))
	}
}

// checkSettings returns an error if the node's settings contradict the list of nodes that it was restored with.
func (a *restoreAgreement) checkSettings() error {
	s := a.startup
	if s.config.Network == nil {
		return fmt.Errorf("%w: it was restored for the nodes %s, so join must name some of them",
			base.ErrNotStandalone, a.share.Terms.Nodes)
	}
	self, _ := (&ClusterState{Nodes: a.share.Nodes}).Node(s.identity.Node)
	if self.DataCentre != s.host.DataCentre {
		return fmt.Errorf("cluster: the node was restored for the data centre %s, but its dc is %s",
			self.DataCentre, s.host.DataCentre)
	}
	return nil
}

// form waits until the cluster has formed, stores the decision, and calls finish, which must store the formation.
func (a *restoreAgreement) form(ctx context.Context, finish FinishRestore) error {
	s := a.startup
	if err := s.peers.Gossip.Probe(ctx, s.config.Network.Join); err != nil {
		return err
	}
	if a.share.Founding == nil {
		err := s.awaitReasons(ctx, func() (reasons []string) {
			a.share.Founding, reasons = a.decide(a.survey(ctx))
			return reasons
		})
		if err != nil {
			return err
		}
		raw, err := json.Marshal(a.share)
		if err != nil {
			return err
		}
		if err := s.host.Store.Log(0).SetStable(RestoreShareKey, raw); err != nil {
			return err
		}
		report := a.share.RestoreReport
		a.report.Store(&report)
		s.host.Log.Info("the restored cluster is formed", "from", a.share.Terms.Moment, "nodes", a.share.Terms.Nodes)
	}
	return finish(ctx, &a.share)
}

// restoredPeer is what a survey has found out about one node on the list.
type restoredPeer struct {
	// node has only an ID if gossip knows no such live node.
	node placement.Node
	restoredResponse
	err error
}

// survey returns the state of each node on the list, and the IDs of other nodes that descend from the same cluster.
func (a *restoreAgreement) survey(ctx context.Context) (peers []restoredPeer, unlisted []string) {
	s := a.startup
	members := s.peers.Gossip.Members()
	for _, listed := range a.share.Nodes {
		peer := restoredPeer{node: placement.Node{ID: listed.ID}}
		at := slices.IndexFunc(members, func(m membership.Member) bool {
			return m.ID == listed.ID && m.Liveness == membership.Alive
		})
		if listed.ID == s.identity.Node {
			peer.node, peer.Report, peer.Release = s.self(placement.Active), a.report.Load(), s.config.Version
		} else if at >= 0 {
			peer.node = founderOf(members[at])
			asking, cancel := context.WithTimeout(ctx, surveyTimeout)
			server := peer.node.Server().String()
			peer.err = s.host.CallJSON(asking, server, rpc.CallRestored, struct{}{}, &peer.restoredResponse)
			cancel()
		}
		peers = append(peers, peer)
	}
	for _, m := range s.peers.Gossip.Siblings(a.share.Parent) {
		if !slices.ContainsFunc(a.share.Nodes, func(n placement.Node) bool { return n.ID == m.ID }) {
			unlisted = append(unlisted, m.ID)
		}
	}
	return peers, unlisted
}

// decide returns the Founding that this node belongs to, or else the reasons why there is none yet.
func (a *restoreAgreement) decide(peers []restoredPeer, unlisted []string) (*Founding, []string) {
	s := a.startup
	isSelf := func(n placement.Node) bool { return n.Server() == s.identity }
	for _, peer := range peers {
		if r := peer.Report; r != nil && r.Founding != nil && slices.ContainsFunc(r.Founding.Nodes, isSelf) {
			return r.Founding, nil
		}
	}
	if reasons := restoreObstacles(a.share.Terms, s.config.Version, peers, unlisted); len(reasons) > 0 {
		return nil, reasons
	}
	if first := peers[0].node; !isSelf(first) {
		return nil, []string{first.ID + " has yet to form the restored cluster: see its log"}
	}
	f := &Founding{Cluster: rand.Uint64() | 1, Time: s.host.Clock.Now().UTC()} // the ID is never 0
	for _, peer := range peers {
		peer.node.Since = f.Time
		f.Nodes, f.Era = append(f.Nodes, peer.node), max(f.Era, peer.Report.Era)
	}
	return f, nil
}

// restoreObstacles returns the reasons why the surveyed nodes must not form a cluster with a node that has the given
// terms and release.
func restoreObstacles(terms RestoreTerms, release string, peers []restoredPeer, unlisted []string) (reasons []string) {
	const again = ": empty the data directories of the nodes that are wrong, and restore them with the options of the others"
	var absent []string
	holders := map[base.ShardID]restoredPeer{}
	for _, peer := range peers {
		add := func(format string, args ...any) {
			reasons = append(reasons, peer.node.ID+" "+fmt.Sprintf(format, args...))
		}
		switch r := peer.Report; {
		case peer.node.Incarnation == "":
			absent = append(absent, peer.node.ID)
		case peer.err != nil:
			add("does not say what it was restored from (%v): check its peer address and its release", peer.err)
		case r == nil:
			add("was not restored with --nodes: stop it, empty its data directory, and restore it like this node")
		case r.Terms.Moment != terms.Moment:
			add("was restored from %s, and this node from %s"+again, r.Terms.Moment, terms.Moment)
		case r.Terms.Nodes != terms.Nodes:
			add("was restored for the nodes %s, and this node for %s"+again, r.Terms.Nodes, terms.Nodes)
		case r.Terms.Later != terms.Later:
			add("was restored with %s, and this node with %s"+again, r.Terms.Later, terms.Later)
		case r.Terms.Records != terms.Records:
			add("found other erasures in the archive than this node: empty the data directories of the nodes that were " +
				"restored before the last erasure, and restore them again")
		case r.Founding != nil:
			add("belongs to a cluster that has formed without this data directory: empty this one to join that cluster")
		case peer.Release != release:
			add("runs release %s, and this node %s: start all nodes with the same", peer.Release, release)
		default:
			for _, id := range slices.Sorted(maps.Keys(r.Sums)) {
				if other, held := holders[id]; held && other.Report.Sums[id] != r.Sums[id] {
					add("and %s reapplied different changes to shard %d: "+
						"empty their data directories, and restore them with the same release", other.node.ID, id)
					break
				}
				holders[id] = peer
			}
		}
	}
	if len(unlisted) > 0 {
		reasons = append(reasons, fmt.Sprintf("%s also came from a backup of the same cluster, but this node was restored "+
			"for %s: empty the data directories that belong to the wrong restore", strings.Join(unlisted, ", "), terms.Nodes))
	}
	if len(absent) > 0 {
		reasons = append(reasons, "the restored cluster forms when all of its nodes run; not found: "+strings.Join(absent, ", "))
	}
	return reasons
}

// awaitReasons calls reasons until it returns none, and reports those that it does return.
func (s *startup) awaitReasons(ctx context.Context, reasons func() []string) error {
	var latest atomic.Pointer[string]
	latest.Store(new("looking for other restored nodes"))
	stop := s.reportWaiting(func() string { return *latest.Load() })
	defer stop()
	for {
		why := strings.Join(reasons(), "; ")
		if why == "" {
			return nil
		}
		latest.Store(&why)
		select {
		case <-s.host.Clock.Base.After(surveyEvery):
		case err := <-s.fatal.first:
			return err
		case <-ctx.Done():
			return fmt.Errorf("cluster: %s: %w", why, ctx.Err())
		}
	}
}
