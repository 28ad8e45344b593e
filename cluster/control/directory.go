package control

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/storage"
	"vertebra/storage/record"
)

// Directory is what the control group says, as far as it is applied here: which
// nodes there are, and which hold which shards. Reading it is one atomic load.
type Directory struct {
	mu      sync.Mutex
	value   atomic.Pointer[Entries]
	changed []chan struct{} // told of each change; they hold one
}

// Entries are one state of the directory; they are never changed.
type Entries struct {
	Placement placement.Placement
	Settings  placement.Settings
	Nodes     []placement.Node // by id
	Knows     map[string]int   // the newest cluster version that a node knows, by its id
	Version   int              // the cluster version: what all nodes know
	Leasing   map[string]bool  // the nodes that heed read leases, by id
	ancestors []Ancestor
	kept      map[shard.ShardID]keptLeader
	Stored    bool // by the control group, and not worked out from the founders
}

// Load returns the state of now.
func (d *Directory) Load() *Entries {
	if e := d.value.Load(); e != nil {
		return e
	}
	return &Entries{}
}

// Watch returns a channel that is told when the directory has changed. Call it before
// the first change.
func (d *Directory) Watch() <-chan struct{} {
	changed := make(chan struct{}, 1)
	d.changed = append(d.changed, changed)
	return changed
}

func (d *Directory) update(change func(*Entries)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	next := *d.Load()
	change(&next)
	d.value.Store(&next)
	d.nudge()
}

// nudge has who watches look again.
func (d *Directory) nudge() {
	for _, c := range d.changed {
		select {
		case c <- struct{}{}:
		default:
		}
	}
}

// Node returns a node by its id.
func (e *Entries) Node(id string) (placement.Node, bool) {
	i, found := slices.BinarySearchFunc(e.Nodes, id, func(n placement.Node, id string) int { return cmp.Compare(n.ID, id) })
	if !found {
		return placement.Node{}, false
	}
	return e.Nodes[i], true
}

// Replicas lists the replicas that a shard ought to have.
func (d *Directory) Replicas(id shard.ShardID) []placement.Replica {
	return d.Load().Placement.ReplicasOf(placement.ShardID(id))
}

// Leader is the server that ought to lead a shard; "" when that is not known.
func (d *Directory) Leader(id shard.ShardID) string {
	e := d.Load()
	if of, known := e.Node(e.Placement.Leader(placement.ShardID(id))); known {
		return of.Server().String()
	}
	return ""
}

// Centre is the data centre that a node is in; "" when that is not known.
func (d *Directory) Centre(node string) string {
	at, _ := d.Load().Node(node)
	return at.DataCentre
}

// Version is the cluster version.
func (d *Directory) Version() int { return d.Load().Version }

// Leases reports whether all servers heed read leases.
func (d *Directory) Leases(servers []raft.Server) bool {
	e := d.Load()
	if e.Version < shard.VersionReadLeases {
		return false
	}
	for i := range servers {
		server, err := placement.ParseServer(string(servers[i].ID))
		if err != nil || !e.Leasing[server.Node] {
			return false
		}
	}
	return true
}

func (e *Entries) setNode(n placement.Node) {
	i, found := slices.BinarySearchFunc(e.Nodes, n.ID, func(n placement.Node, id string) int { return cmp.Compare(n.ID, id) })
	nodes := slices.Clone(e.Nodes)
	if found {
		nodes[i] = n
	} else {
		nodes = slices.Insert(nodes, i, n)
	}
	e.Nodes = nodes
	e.Version = versionOf(e.Nodes, e.Knows)
}

// controlKey is the control group's record of a name.
func controlKey(name string) record.Key {
	return record.Key{Subject: record.Subject(record.ControlPrefix + name), Table: record.Settings}
}

func clockKey() record.Key         { return controlKey("clock") }
func placementKey() record.Key     { return controlKey(placement.PlacementKey) }
func settingsKey() record.Key      { return controlKey(placement.SettingsKey) }
func nodeKey(id string) record.Key { return controlKey(placement.NodeKey + id) }
func isNodeKey(k record.Key) bool  { return strings.HasPrefix(string(k.Subject), nodeSubjects) }

const nodeSubjects = record.ControlPrefix + placement.NodeKey

// FollowControl keeps what this node holds in memory of the control group
// current. It is called from the control group's apply loop with each mutation.
func (g *Control) FollowControl(m *record.Mutation) {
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
}

// followRecord takes over one record. One that a later build wrote leaves what is known:
// the cluster version keeps builds from writing what older ones cannot read.
func (g *Control) followRecord(key record.Key, body []byte) {
	var err error
	switch {
	case key == clockKey():
		g.Clock.Offset.Store(int64(clockOffset(body)))
		g.WakeTimers()
	case key == placementKey():
		var p placement.Placement
		if p, err = placement.DecodePlacement(body); err == nil {
			g.Learn(claimsIn(p)...) // first: every shard of the directory has its routes
			g.Directory.update(func(e *Entries) { e.Placement, e.Stored = p, true })
		}
	case key == ancestorsKey():
		var all []Ancestor
		if err = json.Unmarshal(body, &all); err == nil {
			g.Directory.update(func(e *Entries) { e.ancestors = all })
		}
	case key == barredKey():
		err = arrival{g}.gossipBarred(body)
	case key == settingsKey():
		var s placement.Settings
		if s, err = placement.DecodeSettings(body); err == nil {
			g.Directory.update(func(e *Entries) { e.Settings = s })
		}
	case isVersionKey(key):
		g.Directory.update(func(e *Entries) {
			e.Knows = maps.Clone(e.Knows)
			if e.Knows == nil {
				e.Knows = map[string]int{}
			}
			e.Knows[strings.TrimPrefix(string(key.Subject), versionSubjects)] = knownIn(body)
			e.Version = versionOf(e.Nodes, e.Knows)
		})
	case isKeptKey(key):
		err = g.followKept(key, body)
	case isLeasingKey(key):
		g.Directory.update(func(e *Entries) {
			e.Leasing = maps.Clone(e.Leasing)
			if e.Leasing == nil {
				e.Leasing = map[string]bool{}
			}
			e.Leasing[strings.TrimPrefix(string(key.Subject), leasingSubjects)] = string(body) == "on"
		})
	case isNodeKey(key):
		var of placement.Node
		if of, err = placement.DecodeNode(body); err == nil {
			g.Directory.update(func(e *Entries) { e.setNode(of) })
			g.heedRemoval(of)
		}
	}
	if err != nil {
		g.Log.Error("a record of the control group cannot be read", "record", string(key.Subject), "error", err)
	}
}

// ErrRemoved: an operator has removed this node from the cluster. Its folder must be
// emptied before it can join again.
var ErrRemoved = errors.New("cluster: this node was removed; it can join as a new one, with an empty data folder")

// isRemoved reports whether a node's record says that this one was removed.
func (g *Control) isRemoved(of placement.Node) bool {
	return of.State == placement.Removed && of.Server().String() == g.Server
}

// removedTime is how long a removed node goes on, so that it can still answer who has just
// asked it to remove itself.
const removedTime = 3 * time.Second

// heedRemoval ends this node when it is removed: it hears nothing of the control group any
// more, and would answer from what it last knew.
func (g *Control) heedRemoval(of placement.Node) {
	if !g.isRemoved(of) {
		return
	}
	g.Run(func() {
		select {
		case <-g.Clock.Base.After(removedTime):
			g.Fail(ErrRemoved)
		case <-g.Ctx.Done():
		}
	})
}

// RecallControl reads what FollowControl would have been told: at the start, when the
// control group's state came from another node, and when it was emptied.
func (g *Control) RecallControl(state *storage.Shard) error {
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
	for table, follower := range g.config.Follow {
		follower.Reset()
		for found, err := range view.Records(table, record.ControlSlot, record.ControlSlot) {
			if err != nil {
				return err
			}
			follower.Put(found.Key, found.Body)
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
