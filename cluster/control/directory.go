package control

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster/base"
	"vertebra/cluster/placement"
	"vertebra/cluster/versions"
	"vertebra/storage"
	"vertebra/storage/record"
)

// Directory caches the locally applied state of the control group: the nodes and the placement. Reading it is one
// atomic load.
type Directory struct {
	mu      sync.Mutex
	value   atomic.Pointer[ClusterState]
	changed []chan struct{} // watchers, each with capacity 1
}

// ClusterState is an immutable snapshot of a [Directory].
type ClusterState struct {
	Placement    placement.Placement
	Settings     placement.Settings
	Nodes        []placement.Node // sorted by ID
	NodeVersions map[string]int   // highest supported cluster version, by node ID
	Version      int              // the cluster version, which all nodes support
	Leasing      map[string]bool  // nodes that honour read leases, by ID
	clusterID    string           // empty until it has been stored
	ancestors    []Ancestor
	holds        map[string]versionHold
	finalised    int // the highest cluster version that the operator has permitted
	pinned       map[base.ShardID]pinnedLeader
	Stored       bool // the placement was read from the control group, not computed at bootstrap
}

// Load returns the current snapshot.
func (d *Directory) Load() *ClusterState {
	if e := d.value.Load(); e != nil {
		return e
	}
	return &ClusterState{Version: versions.Oldest}
}

// Watch returns a channel that is signalled on each change. It must be called before the first change.
func (d *Directory) Watch() <-chan struct{} {
	changed := make(chan struct{}, 1)
	d.changed = append(d.changed, changed)
	return changed
}

func (d *Directory) update(change func(*ClusterState)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	next := *d.Load()
	change(&next)
	d.value.Store(&next)
	d.nudge()
}

// nudge signals all watchers.
func (d *Directory) nudge() {
	for _, c := range d.changed {
		select {
		case c <- struct{}{}:
		default:
		}
	}
}

// Node returns a node by its id.
func (e *ClusterState) Node(id string) (placement.Node, bool) {
	i, found := slices.BinarySearchFunc(e.Nodes, id, func(n placement.Node, id string) int { return cmp.Compare(n.ID, id) })
	if !found {
		return placement.Node{}, false
	}
	return e.Nodes[i], true
}

// Replicas returns a shard's replicas according to the placement.
func (d *Directory) Replicas(id base.ShardID) []placement.Replica {
	return d.Load().Placement.ReplicasOf(placement.ShardID(id))
}

// Leader returns the server ID of a shard's preferred leader, or "" if unknown.
func (d *Directory) Leader(id base.ShardID) string {
	e := d.Load()
	if of, known := e.Node(e.Placement.Leader(placement.ShardID(id))); known {
		return of.Server().String()
	}
	return ""
}

// Centre returns a node's data centre, or "" if unknown.
func (d *Directory) Centre(node string) string {
	at, _ := d.Load().Node(node)
	return at.DataCentre
}

// MayReturn reports whether a server may run again. A node that is only lost may return until it has been replaced.
func (d *Directory) MayReturn(server string) bool {
	parsed, err := placement.ParseServer(server)
	n, known := d.Load().Node(parsed.Node)
	if err != nil || !known {
		return true // this node may not have heard of it yet
	}
	return n.State != placement.Removed && n.Server() == parsed
}

// Version returns the cluster version.
func (d *Directory) Version() int { return d.Load().Version }

// Leases reports whether all the servers honour read leases.
func (d *Directory) Leases(servers []raft.Server) bool {
	e := d.Load()
	for i := range servers {
		server, err := placement.ParseServer(string(servers[i].ID))
		if err != nil || !e.Leasing[server.Node] {
			return false
		}
	}
	return true
}

func (e *ClusterState) setNode(n placement.Node) {
	i, found := slices.BinarySearchFunc(e.Nodes, n.ID, func(n placement.Node, id string) int { return cmp.Compare(n.ID, id) })
	nodes := slices.Clone(e.Nodes)
	if found {
		nodes[i] = n
	} else {
		nodes = slices.Insert(nodes, i, n)
	}
	e.Nodes = nodes
	e.Version = versionOf(e.Nodes, e.NodeVersions)
}

// controlKey returns the key of a named control group record.
func controlKey(name string) record.Key {
	return record.Key{Subject: record.Subject(record.ControlPrefix + name), Table: record.Settings}
}

func clockKey() record.Key         { return controlKey("clock") }
func placementKey() record.Key     { return controlKey(placement.PlacementKey) }
func settingsKey() record.Key      { return controlKey(placement.SettingsKey) }
func nodeKey(id string) record.Key { return controlKey(placement.NodeKey + id) }
func isNodeKey(k record.Key) bool  { return strings.HasPrefix(string(k.Subject), nodeSubjects) }

const nodeSubjects = record.ControlPrefix + placement.NodeKey

// ApplyControl updates the node's caches with a mutation. The control group's apply loop calls it.
func (g *Control) ApplyControl(m *record.Mutation) {
	for i := range m.Writes {
		w := &m.Writes[i]
		if w.Key.Table == record.Settings {
			g.followRecord(w.Key, w.Body)
		} else if follower := g.config.Follow[w.Key.Table]; follower != nil {
			var body []byte // nil only if the record is gone
			if w.Version != 0 {
				body = append([]byte{}, w.Body...)
			}
			follower.Put(w.Key, body)
		}
	}
	g.startup.releases.observe(g.Directory.Load())
}

// followRecord updates the cache from one record. An unreadable record, which the cluster version should prevent, is
// logged and ignored.
func (g *Control) followRecord(key record.Key, body []byte) {
	var err error
	switch {
	case key == clockKey():
		g.Host.Clock.SetOffset(time.Duration(clockOffset(body)))
		g.Jobs.WakeTimers()
	case key == placementKey():
		var p placement.Placement
		if p, err = placement.DecodePlacement(body); err == nil {
			g.Table.ApplyClaims(claimsIn(p)...) // first, so that every shard in the directory is routable
			g.Directory.update(func(e *ClusterState) { e.Placement, e.Stored = p, true })
		}
	case key == ancestorsKey():
		var all []Ancestor
		if err = json.Unmarshal(body, &all); err == nil {
			g.Directory.update(func(e *ClusterState) { e.ancestors = all })
		}
	case key == ClusterIDKey():
		g.Directory.update(func(e *ClusterState) { e.clusterID = string(body) })
	case key == barredKey():
		err = g.startup.gossipBarred(body)
	case key == settingsKey():
		var s placement.Settings
		if s, err = placement.DecodeSettings(body); err == nil {
			g.Directory.update(func(e *ClusterState) { e.Settings = s })
		}
	case isVersionKey(key):
		g.Directory.update(func(e *ClusterState) {
			e.NodeVersions = maps.Clone(e.NodeVersions)
			if e.NodeVersions == nil {
				e.NodeVersions = map[string]int{}
			}
			e.NodeVersions[strings.TrimPrefix(string(key.Subject), versionSubjects)] = decodeVersion(body)
			e.Version = versionOf(e.Nodes, e.NodeVersions)
		})
	case isHoldKey(key):
		err = g.Directory.applyHold(key, body)
	case key == finalisedKey():
		g.Directory.update(func(e *ClusterState) { e.finalised = decodeVersion(body) })
	case isPinnedKey(key):
		err = g.applyPinned(key, body)
	case isLeasingKey(key):
		g.Directory.update(func(e *ClusterState) {
			e.Leasing = maps.Clone(e.Leasing)
			if e.Leasing == nil {
				e.Leasing = map[string]bool{}
			}
			e.Leasing[strings.TrimPrefix(string(key.Subject), leasingSubjects)] = string(body) == "on"
		})
	case isNodeKey(key):
		var of placement.Node
		if of, err = placement.DecodeNode(body); err == nil {
			g.Directory.update(func(e *ClusterState) { e.setNode(of) })
			g.stopIfRemoved(of)
		}
	}
	if err != nil {
		g.Host.Log.Error("a record of the control group cannot be read", "record", string(key.Subject), "error", err)
	}
}

// IsPlannedRemoval reports whether a node has failed only because an operator removed it. A node without which the
// cluster was recovered wraps ErrRemoved instead, and must stop at once, because it belongs to an abandoned history.
func IsPlannedRemoval(err error) bool { return err == base.ErrRemoved }

// removedTime is how long a removed node keeps running, so that it can respond to the request that removed it.
const removedTime = 3 * time.Second

// stopIfRemoved stops this node if it was removed. It no longer receives control group updates, and would otherwise
// serve stale state.
func (g *Control) stopIfRemoved(of placement.Node) {
	if !g.startup.isRemoved(of) {
		return
	}
	g.Host.Background.Run(func() {
		select {
		case <-g.Host.Clock.Base.After(removedTime):
			g.Fail(base.ErrRemoved)
		case <-g.Host.Background.Ctx.Done():
		}
	})
}

// ReloadControl reloads all caches from the control group's state. It is called at startup, after a snapshot install
// and after a wipe.
func (g *Control) ReloadControl(state *storage.Shard) error {
	if state.AppliedIndex() == 0 {
		return nil
	}
	view, err := state.View(state.AppliedIndex())
	if err != nil {
		return err
	}
	defer view.Close()
	for found, err := range view.Records(record.Settings, record.ControlSlot, record.ControlSlot) {
		if err != nil {
			return err
		}
		g.followRecord(found.Key, found.Body)
	}
	g.startup.releases.observe(g.Directory.Load())
	for table, follower := range g.config.Follow {
		follower.Reset()
		for found, err := range view.Records(table, record.ControlSlot, record.ControlSlot) {
			if err != nil {
				return err
			}
			follower.Put(found.Key, found.Body)
		}
		// A cache with this method hides the reload from its readers until it is complete.
		if staged, ok := follower.(interface{ Reloaded() }); ok {
			staged.Reloaded()
		}
	}
	return nil
}

func clockOffset(body []byte) int64 {
	offset, n := binary.Varint(body)
	if n <= 0 {
		return 0
	}
	return offset
}
