package wan

import (
	"context"
	"net"
	"sync"
)

// Network holds the links between named places, and creates them on demand. It is safe for concurrent use.
type Network struct {
	random func() float64

	mu         sync.Mutex
	conditions func(from, to string) Conditions
	links      map[[2]string]*Link
	places     map[string]string // by address
}

// NewNetwork returns a network that calls conditions to initialise each link. random must return numbers from 0 to 1
// and be safe for concurrent use.
func NewNetwork(conditions func(from, to string) Conditions, random func() float64) *Network {
	return &Network{conditions: conditions, random: random, links: map[[2]string]*Link{}, places: map[string]string{}}
}

// Link returns the link from one place to another.
func (n *Network) Link(from, to string) *Link {
	n.mu.Lock()
	defer n.mu.Unlock()
	key := [2]string{from, to}
	if n.links[key] == nil {
		n.links[key] = NewLink(n.conditions(from, to), n.random)
	}
	return n.links[key]
}

// Partition cuts, or with Whole heals, everything between two groups of places, both
// ways.
func (n *Network) Partition(cut Cut, these, those []string) {
	for _, a := range these {
		for _, b := range those {
			n.Link(a, b).SetCut(cut)
			n.Link(b, a).SetCut(cut)
		}
	}
}

// Change sets the conditions of all current and future links. Unchanged links are not disturbed.
func (n *Network) Change(conditions func(from, to string) Conditions) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.conditions = conditions
	for ends, link := range n.links {
		if c := conditions(ends[0], ends[1]); c != link.Conditions() {
			link.Set(c)
		}
	}
}

// Locate assigns an "ip:port" address to a place.
func (n *Network) Locate(address, place string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.places[address] = place
}

// Place returns which place an address reaches.
func (n *Network) Place(address string) (place string, ok bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	place, ok = n.places[address]
	return place, ok
}

// Dial wraps a dialer of one place: connections have the conditions of the links to
// and from the place that the address reaches, and none when that is not known.
func (n *Network) Dial(self string, dial func(context.Context, string) (net.Conn, error)) func(context.Context, string) (net.Conn, error) {
	return func(ctx context.Context, address string) (net.Conn, error) {
		there, ok := n.Place(address)
		if !ok {
			return dial(ctx, address)
		}
		return Dial(dial, n.Link(self, there), n.Link(there, self))(ctx, address)
	}
}
