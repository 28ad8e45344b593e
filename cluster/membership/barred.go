package membership

import (
	"encoding/binary"
	"hash/fnv"
)

// After a recovery, the abandoned nodes could restart and revive the old cluster. To fence them, the surviving nodes
// gossip a list of barred names, each either the old cluster's ID or a ServerName. A node that finds either of its own
// names in any node's metadata, even from another cluster, gets a Barred event.

// nameBytes is the encoded size of a barred name.
const nameBytes = 8

// ServerName returns the name under which one incarnation of a node is barred.
func ServerName(id, incarnation string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(id + "@" + incarnation)) // never fails
	return h.Sum64()
}

// SetBarred advertises the barred names, which must be ordered newest first. The oldest are dropped if the metadata is
// full.
func (g *Gossip) SetBarred(names []uint64) {
	var packed []byte
	for _, name := range names {
		packed = binary.BigEndian.AppendUint64(packed, name)
	}
	changed := false
	g.publisher.change(func(c *nodeMeta) { changed, c.barred = c.barred != string(packed), string(packed) })
	if changed {
		go func() { _ = g.list.UpdateNode(announceTimeout) }() // gossip retransmits it
	}
}

// checkBarred emits a Barred event if c lists this node or its cluster.
func (t *table) checkBarred(c nodeMeta, address string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	cluster, server := t.plans[t.self].cluster, ServerName(t.self, t.members[t.self].Incarnation)
	for rest := []byte(c.barred); len(rest) >= nameBytes && !t.barred; rest = rest[nameBytes:] {
		if name := binary.BigEndian.Uint64(rest); name == server || name == cluster && cluster != 0 {
			t.barred = true
			t.emit(Event{Kind: Barred, Member: Member{Node: c.node, Address: address, Liveness: Alive}})
		}
	}
}
