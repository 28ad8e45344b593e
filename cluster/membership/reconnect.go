package membership

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// seekEvery is how often a node looks for lost nodes. Memberlist gives up on them, and a healed data
	// centre must come back without help. Founders that lost their disks are found this way before they form
	// another cluster: they listen for longer than this (see listenFirst).
	seekEvery = time.Second
	// seeksAtOnce bounds how many are tried each time, in turn.
	seeksAtOnce = 8
	// namedEvery is how often an address to join is tried that has answered. It may be a name, of which
	// gossip cannot tell which member is behind it.
	namedEvery = 15 * time.Second
)

// contacts are the attempts to reach nodes that are not known to be there, by address.
type contacts struct {
	mu       sync.Mutex
	underWay map[string]bool
	answered map[string]time.Time
}

// reconnect looks for nodes that are not there, a few each time, in turn.
func (g *Gossip) reconnect() {
	for turn := 0; ; turn += seeksAtOnce {
		select {
		case <-g.closed:
			return
		case <-g.config.Clock.After(seekEvery):
		}
		// Addresses that Join was given where no member is known, and those of nodes that failed or left. A node that left comes
		// back by itself, unless its disk was emptied meanwhile and it knows no other node.
		var missing []string
		if joining := g.joining.Load(); joining != nil {
			now := g.config.Clock.Now()
			g.contacts.mu.Lock()
			for _, address := range *joining {
				if at, answered := g.contacts.answered[address]; !answered || now.Sub(at) >= namedEvery {
					missing = append(missing, address)
				}
			}
			g.contacts.mu.Unlock()
		}
		for _, m := range g.Members() {
			missing = slices.DeleteFunc(missing, func(address string) bool { return address == m.Address })
			if m.Liveness != Alive && (g.config.Belongs == nil || g.config.Belongs(m.ID)) {
				missing = append(missing, m.Address)
			}
		}
		for i := range min(seeksAtOnce, len(missing)) {
			g.contact(missing[(turn+i)%len(missing)])
		}
	}
}

// contact exchanges all that is known with the node at an address, beside the caller and once at a time. Close does not wait
// for it: a machine that is off takes the whole time that a connection may.
func (g *Gossip) contact(address string) {
	c := &g.contacts
	c.mu.Lock()
	defer c.mu.Unlock()
	if g.isClosed() || c.underWay[address] {
		return
	}
	if c.underWay == nil {
		c.underWay, c.answered = map[string]bool{}, map[string]time.Time{}
	}
	c.underWay[address] = true
	go func() {
		_, err := g.list.Join([]string{address}) // the log has why not
		now := g.config.Clock.Now()
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.underWay, address)
		maps.DeleteFunc(c.answered, func(_ string, at time.Time) bool { return now.Sub(at) >= namedEvery })
		// Memberlist keeps the text of an error alone.
		if err == nil || strings.Contains(err.Error(), errStranger.Error()) {
			c.answered[address] = now
		}
	}()
}

// Seek contacts a node that another part of the program has found to run under a new incarnation, unless
// gossip knows that one.
func (g *Gossip) Seek(id, incarnation string) {
	if m := g.table.member(id); m.ID != "" && (m.Incarnation != incarnation || m.Liveness != Alive) {
		g.contact(m.Address)
	}
}
