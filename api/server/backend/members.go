package backend

import (
	"net"
	"time"

	"vertebra/cluster/placement"
)

// Member describes a node to the clients that route their own requests.
type Member struct {
	ID         string `json:"id"`
	DataCentre string `json:"dataCentre"`
	// HTTP and GRPC have the form host:port, or are empty if the address is unknown.
	HTTP string `json:"http,omitempty"`
	GRPC string `json:"grpc,omitempty"`
	// Holds and Leads list the first and last slots of the shards that the node has a replica of, and that it leads.
	Holds [][2]uint16 `json:"holds,omitempty"`
	Leads [][2]uint16 `json:"leads,omitempty"`
	// Server is the node's ID with its incarnation. LostSince is zero unless the cluster counts the node as lost.
	Server    string    `json:"-"`
	LostSince time.Time `json:"-"`
	// Left means that the node has announced that it stops, and so has not crashed.
	Left bool `json:"-"`
}

// NodeIDs returns the IDs of the nodes that have not been removed.
func NodeIDs(c Topology) (ids []string) {
	for _, m := range c.Members() {
		ids = append(ids, m.ID)
	}
	return ids
}

// MembersOf describes the nodes that have not been removed. leaders has an entry for each data shard, with the raft ID
// of its leader if that is known.
func MembersOf(nodes []placement.Node, p placement.Placement, leaders map[placement.ShardID]string) []Member {
	members := []Member{}
	for _, n := range nodes {
		if n.State == placement.Removed {
			continue
		}
		a, server := n.Addresses, placement.Server{Node: n.ID, Incarnation: n.Incarnation}
		m := Member{ID: n.ID, DataCentre: n.DataCentre, HTTP: clientAddress(a.HTTP, a), GRPC: clientAddress(a.GRPC, a)}
		m.Server = server.String()
		if n.State == placement.Lost {
			m.LostSince = n.Since
		}
		for _, replica := range p.ReplicasOn(server) {
			leader, isData := leaders[replica.Shard]
			shard, placed := p.Shard(replica.Shard)
			if !isData || !placed {
				continue
			}
			slots := [2]uint16{shard.Low, shard.High}
			m.Holds = append(m.Holds, slots)
			if leader == server.String() {
				m.Leads = append(m.Leads, slots)
			}
		}
		members = append(members, m)
	}
	return members
}

// clientAddress returns the address at which clients reach a listener. A wildcard host is replaced by the host that the
// node advertises to gRPC clients, or else to its peers.
func clientAddress(listener string, all placement.Addresses) string {
	_, port, err := net.SplitHostPort(listener)
	if err != nil || port == "0" {
		return ""
	}
	for _, address := range []string{listener, all.GRPC, all.Peer} {
		if host, _, err := net.SplitHostPort(address); err == nil && !placement.IsWildcardAddress(address) {
			return net.JoinHostPort(host, port)
		}
	}
	return ""
}
