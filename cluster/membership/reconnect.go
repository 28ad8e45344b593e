package membership

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// seekEvery is how often a node retries lost nodes. Memberlist stops trying, but a partition must heal by itself.
	// The retries also reach wiped nodes before they bootstrap a new cluster; see listenFirst.
	seekEvery = time.Second
	// seeksAtOnce is the number of addresses tried each time, in rotation.
	seeksAtOnce = 8
	// namedEvery is the retry interval for a join address that has responded. It may be a host name, which cannot be
	// matched to a member.
	namedEvery = 15 * time.Second
)

// contacts tracks reconnection attempts by address.
type contacts struct {
	mu        sync.Mutex
	underWay  map[string]bool
	responded map[string]time.Time
	// reached holds the join addresses that have ever responded.
	reached map[string]bool
}

// reconnect periodically contacts missing nodes.
func (g *Gossip) reconnect() {
	for turn := 0; ; turn += seeksAtOnce {
		select {
		case <-g.closed:
			return
		case <-g.config.Clock.After(seekEvery):
		}
		// Try the join addresses that match no member, and nodes that failed or left. A node that left normally rejoins
		// by itself, but cannot if its disk was wiped and it knows no peer.
		var missing []string
		if joining := g.joining.Load(); joining != nil {
			now := g.config.Clock.Now()
			g.contacts.mu.Lock()
			for _, address := range *joining {
				if at, responded := g.contacts.responded[address]; !responded || now.Sub(at) >= namedEvery {
					missing = append(missing, address)
				}
			}
			g.contacts.mu.Unlock()
		}
		for _, m := range g.Members() {
			missing = slices.DeleteFunc(missing, func(address string) bool { return address == m.Address })
			if m.Liveness != Alive && (g.config.ShouldReconnect == nil || g.config.ShouldReconnect(m.ID)) {
				missing = append(missing, m.Address)
				if m.claimedAt != "" {
					missing = append(missing, m.claimedAt)
				}
			}
		}
		for i := range min(seeksAtOnce, len(missing)) {
			g.contact(missing[(turn+i)%len(missing)])
		}
	}
}

// contact starts a full state exchange with address, unless one is running. Close does not wait for it, because
// dialling a dead host takes the full timeout.
func (g *Gossip) contact(address string) {
	c := &g.contacts
	c.mu.Lock()
	defer c.mu.Unlock()
	if g.isClosed() || c.underWay[address] {
		return
	}
	if c.underWay == nil {
		c.underWay, c.responded = map[string]bool{}, map[string]time.Time{}
	}
	c.underWay[address] = true
	go func() {
		_, err := g.exchangeState(address) // memberlist logs the error
		now := g.config.Clock.Now()
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.underWay, address)
		maps.DeleteFunc(c.responded, func(_ string, at time.Time) bool { return now.Sub(at) >= namedEvery })
		// Memberlist preserves only the text of the error.
		if err == nil || strings.Contains(err.Error(), errForeignCluster.Error()) {
			c.responded[address] = now
		}
	}()
}

// Seek contacts a node that the caller has seen with a new incarnation, unless gossip already knows that incarnation to
// be alive.
func (g *Gossip) Seek(id, incarnation string) {
	if m := g.table.member(id); m.ID != "" && (m.Incarnation != incarnation || m.Liveness != Alive) {
		g.contact(m.Address)
	}
}
