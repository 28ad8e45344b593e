package membership

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"

	"vertebra/consensus/dial"
)

// MissingSeed returns the first join address if this node must not bootstrap a cluster before that address responds.
// Otherwise it returns "".
//
// If Config.Expect of the join addresses have never responded, the nodes at them may have formed a cluster already. This
// happens when a deployment grows while its original nodes are down. The first address breaks the tie: nodes that share
// a join list can form a cluster only on the side that reaches it.
func (g *Gossip) MissingSeed() string {
	joining := g.joining.Load()
	if joining == nil || g.config.Expect == 0 {
		return ""
	}
	members := g.Members()
	g.contacts.mu.Lock()
	defer g.contacts.mu.Unlock()
	silent := slices.DeleteFunc(slices.Clone(*joining), func(address string) bool {
		return g.contacts.reached[address] || slices.ContainsFunc(members, func(m Member) bool { return m.Address == address })
	})
	if len(silent) < g.config.Expect || silent[0] != (*joining)[0] {
		return ""
	}
	return silent[0]
}

// recordReached records that an address has responded, if it is a join address.
func (g *Gossip) recordReached(address string) {
	if joining := g.joining.Load(); joining == nil || !slices.Contains(*joining, address) {
		return
	}
	g.contacts.mu.Lock()
	defer g.contacts.mu.Unlock()
	if g.contacts.reached == nil {
		g.contacts.reached = map[string]bool{}
	}
	g.contacts.reached[address] = true
}

// resolve returns the addresses for which a join address stands. Memberlist would first wait for the first name server
// alone. It is left to handle its own forms, which have no port or begin with a node's name.
func (g *Gossip) resolve(address string) (resolved []string, err error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil || g.config.LookUp == nil || !dial.IsName(host) || strings.Contains(host, "/") {
		return []string{address}, nil
	}
	ips, err := g.config.LookUp(context.Background(), host)
	if err != nil {
		return nil, fmt.Errorf("failed to resolve %s: %v", address, err)
	}
	for _, ip := range ips {
		resolved = append(resolved, net.JoinHostPort(ip.String(), port))
	}
	return resolved, nil
}
