package placement

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"
)

// State is a node's stored lifecycle state, set by an operator or by the control group. Current reachability is in
// Node.Down.
type State string

// The states of a node.
const (
	// Joining nodes are known but not yet ready to receive shards.
	Joining State = "joining"
	// Active nodes may hold and lead shards.
	Active State = "active"
	// Draining nodes lead no shards, and keep each replica until it has been replaced.
	Draining State = "draining"
	// Lost nodes are unreachable. Their replicas are replaced Settings.Grace after Node.Since, but not during a
	// maintenance window.
	Lost State = "lost"
	// Removed nodes never return under the same incarnation. Their replicas are replaced immediately.
	Removed State = "removed"
)

// Addresses holds a node's addresses, each in the form "host:port".
type Addresses struct {
	HTTP   string `json:"http,omitempty"`
	GRPC   string `json:"grpc,omitempty"`
	Peer   string `json:"peer,omitempty"`
	Gossip string `json:"gossip,omitempty"`
}

// IsWildcardAddress reports whether address has an empty or unspecified host, which suits a listener but cannot be
// advertised.
func IsWildcardAddress(address string) bool {
	host, _, err := net.SplitHostPort(address)
	ip := net.ParseIP(host)
	return err == nil && (host == "" || ip != nil && ip.IsUnspecified())
}

// Load is a node's most recent report of its load and health.
type Load struct {
	WritesPerSecond float64 `json:"writesPerSecond,omitempty"`
	ReadsPerSecond  float64 `json:"readsPerSecond,omitempty"`
	// CPU is the share of the node's cores in use, 0 to 1.
	CPU           float64 `json:"cpu,omitempty"`
	DiskUsedBytes uint64  `json:"diskUsedBytes,omitempty"`
	DiskFreeBytes uint64  `json:"diskFreeBytes,omitempty"`
	// ReadOnly means that the disk is full or failing. The node receives no replicas and leads no shards.
	ReadOnly bool `json:"readOnly,omitempty"`
	// Slow means that the node's writes are slow or its clock is behind. It leads no shards until it recovers.
	Slow bool `json:"slow,omitempty"`
	// ClockAhead and ClockBehind mean that the node's clock differs from most others by over five minutes.
	ClockAhead  bool `json:"clockAhead,omitempty"`
	ClockBehind bool `json:"clockBehind,omitempty"`
	// Stopping means that the node is in the drain period before a shutdown. Slow is then set too.
	Stopping bool `json:"stopping,omitempty"`
	// LinkCut means that the node cannot reach a running node, or recently could not. Slow is then set too.
	LinkCut bool `json:"linkCut,omitempty"`
}

// Node is the control group's record of a cluster member.
type Node struct {
	ID          string    `json:"id"`
	Incarnation string    `json:"incarnation"`
	DataCentre  string    `json:"dataCentre"`
	Addresses   Addresses `json:"addresses"`
	State       State     `json:"state"`
	// Since is when State began, in cluster time.
	Since time.Time `json:"since"`
	// Capacity is the node's share of shards relative to others; 0 counts as 1.
	Capacity int `json:"capacity,omitempty"`
	// Version is the release that the node runs.
	Version string `json:"version,omitempty"`
	// Load comes from gossip and is not stored.
	Load Load `json:"-"`
	// Down means that gossip currently cannot reach the node. It is not stored.
	Down bool `json:"-"`
}

// Server returns the node's identity in raft groups.
func (n Node) Server() Server { return Server{n.ID, n.Incarnation} }

func (n Node) capacity() int { return max(n.Capacity, 1) }

// live reports whether the node is currently able to vote.
func (n Node) live() bool { return !n.Down && n.State != Removed && n.State != Lost }

// acceptsReplicas reports whether the node may be given a shard.
func (n Node) acceptsReplicas() bool { return n.State == Active && !n.Down && !n.Load.ReadOnly }

// WithLiveness returns n updated with its reachability according to gossip. An active node that is down becomes lost, and a
// lost node that is up becomes active. Other states belong to the operator and do not change.
func (n Node) WithLiveness(down bool, now time.Time) (_ Node, changed bool) {
	n.Down = down
	switch {
	case down && n.State == Active:
		n.State, n.Since, changed = Lost, now, true
	case !down && n.State == Lost:
		n.State, n.Since, changed = Active, now, true
	}
	return n, changed
}

// Server is a raft server: one incarnation of a node. A node whose disk was wiped returns as a different server.
type Server struct {
	Node        string
	Incarnation string
}

// ErrServer is returned for a malformed server name.
var ErrServer = errors.New("placement: want node@incarnation")

// ParseServer is the inverse of Server.String.
func ParseServer(text string) (Server, error) {
	node, incarnation, ok := strings.Cut(text, "@")
	if !ok || node == "" || incarnation == "" || strings.Contains(incarnation, "@") {
		return Server{}, fmt.Errorf("%w, not %q", ErrServer, text)
	}
	return Server{node, incarnation}, nil
}

// String returns node@incarnation, raft's server id.
func (s Server) String() string {
	if s == (Server{}) {
		return ""
	}
	return s.Node + "@" + s.Incarnation
}

// MarshalText implements encoding.TextMarshaler.
func (s Server) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler. Empty text yields the zero Server.
func (s *Server) UnmarshalText(text []byte) (err error) {
	*s = Server{}
	if len(text) > 0 {
		*s, err = ParseServer(string(text))
	}
	return err
}

// sortedNodes returns a copy sorted by ID, so that decisions do not depend on the input order.
func sortedNodes(nodes []Node) []Node {
	sorted := slices.Clone(nodes)
	slices.SortFunc(sorted, func(a, b Node) int { return cmp.Compare(a.ID, b.ID) })
	return sorted
}
