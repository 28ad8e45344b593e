package control

import (
	"fmt"
	"slices"
	"sync/atomic"

	"vertebra/cluster/base"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/cluster/versions"
)

// releaseGate decides whether nodes of earlier releases may connect. A node that cannot connect neither votes nor leads.
//
// The previous release may connect only while the cluster has exactly its version. Above that version, it would misread
// the log. Below it, the cluster may have or return to a still older release, which would misread what this build writes.
//
// The gate sees the stored state of the control group before any raft group starts. Only the control group's replica
// calls observe; the other methods are safe for concurrent use.
type releaseGate struct {
	host     *shard.Host
	peers    *Connections
	fatal    *fatalError
	supports int // Config.Knows

	// version is the cluster version, or 0 if unknown. It never falls, even if the replica is rebuilt from an old part
	// of the log.
	version atomic.Int64
}

// The advice that both nodes log when the gate rejects a connection.
const (
	adviceUpgrade = "a node's release is too old for this cluster: install the release of the other nodes on it"
	adviceSkipped = "a rolling upgrade must not skip a release: complete and finalise the upgrade to the previous " +
		"release first, or stop all nodes and start them with the new one"
)

// observe updates the gate from a state in which no mutation is half applied. It ignores the history from before this
// node joined.
func (g *releaseGate) observe(e *ClusterState) {
	if !e.Stored || int64(e.Version) <= g.version.Load() {
		return
	}
	isSelf := func(n placement.Node) bool { return n.Server().String() == g.host.Server }
	if !slices.ContainsFunc(e.Nodes, isSelf) {
		return
	}
	g.version.Store(int64(e.Version))
	if e.Version > g.supports {
		g.fatal.report(fmt.Errorf("%w: install the release of the other nodes", base.ErrTooOld))
	}
	g.enforce()
}

// enforce closes the connections that the gate no longer allows.
func (g *releaseGate) enforce() {
	if g.peers.connectable.Load() {
		g.peers.Transport.CloseOutdated()
	}
}

// lowestProtocol implements transport.Config.LowestVersion.
func (g *releaseGate) lowestProtocol() (lowest byte, advice string) {
	version := int(g.version.Load())
	advice = adviceUpgrade
	if version < versions.Oldest {
		advice = adviceSkipped
	}
	if version != 0 && version != versions.Oldest {
		return versions.Protocol(g.supports), advice
	}
	return versions.Protocol(versions.Oldest), advice
}
