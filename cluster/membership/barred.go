package membership

import (
	"encoding/binary"
	"hash/fnv"
)

// After a recovery, the nodes that were given up could form the former cluster again among themselves. So the nodes that go on
// say on their cards what is barred: the former cluster by its id, or single servers by ServerName. A node that finds one of its
// own two names on any card, a stranger's too, is told with an event Barred.

// nameBytes is the size of a name on a card.
const nameBytes = 8

// ServerName is the name under which one incarnation of a node is barred.
func ServerName(id, incarnation string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(id + "@" + incarnation)) // never fails
	return h.Sum64()
}

// SetBarred tells the others what is barred, the newest first. The oldest are left out where the card has no room.
func (g *Gossip) SetBarred(names []uint64) {
	var packed []byte
	for _, name := range names {
		packed = binary.BigEndian.AppendUint64(packed, name)
	}
	changed := false
	g.voice.change(func(c *card) { changed, c.barred = c.barred != string(packed), string(packed) })
	if changed {
		go func() { _ = g.list.UpdateNode(announceTimeout) }() // it is gossiped again and again
	}
}

// heedBarred looks for this node's names on another's card.
func (t *table) heedBarred(c card, address string) {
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
