package console

import (
	"encoding/json"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync/atomic"

	"github.com/tidwall/gjson"

	"vertebra/api/web"
	"vertebra/cluster/placement"
)

// otherConsoles remembers where the consoles of the other nodes are. They are needed most when this node can no longer
// ask for them. It is safe for concurrent use, and its zero value is ready to use.
type otherConsoles struct {
	known atomic.Pointer[[]otherConsole]
}

// otherConsole is the admin port of a node. If machine is set, the port can be reached only from that host.
type otherConsole struct{ node, address, machine string }

// update learns the addresses in the nodes' summaries. A member that has sent none keeps its last one.
func (o *otherConsoles) update(s placement.Status, summaries map[string]json.RawMessage) {
	former := map[string]otherConsole{}
	for _, one := range o.all() {
		former[one.node] = one
	}
	self, _ := s.Node(s.From)
	var all []otherConsole
	for _, n := range s.Members() {
		one, known := former[n.ID]
		listens := gjson.GetBytes(summaries[n.ID], "Admin").Str
		if host, port, err := net.SplitHostPort(listens); err == nil {
			one, known = otherConsole{node: n.ID, address: listens}, true
			ip, _ := netip.ParseAddr(host) // a listener's address has no name
			switch machine := machineOf(n); {
			case placement.IsWildcardAddress(listens):
				one.address = net.JoinHostPort(machine, port)
			case ip.IsLoopback() && machine != machineOf(self):
				one.machine = machine
			}
		}
		if known && n.ID != s.From {
			all = append(all, one)
		}
	}
	o.known.Store(&all)
}

// machineOf returns the host at which a node's peers reach it.
func machineOf(n placement.NodeStatus) string {
	host, _, _ := net.SplitHostPort(n.Addresses.Peer) // empty for a standalone node
	return host
}

func (o *otherConsoles) all() []otherConsole {
	if known := o.known.Load(); known != nil {
		return *known
	}
	return nil
}

// links returns a link to each console. One that the browser cannot reach has no URL, and its text says where it is.
func (o *otherConsoles) links(r *http.Request) (links []web.Link) {
	scheme, _, _ := strings.Cut(web.Origin(r), ":")
	for _, one := range o.all() {
		link := web.Link{Text: one.node, URL: scheme + "://" + one.address + Path}
		if one.machine != "" {
			link = web.Link{Text: one.node + " (" + one.address + " on " + one.machine + ")"}
		}
		links = append(links, link)
	}
	return links
}
