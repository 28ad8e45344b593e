package control

import (
	"context"
	"net"
	"net/netip"
	"time"

	"github.com/hashicorp/memberlist"

	"vertebra/cluster/jobs/jobapi"
	"vertebra/cluster/membership"
	"vertebra/cluster/placement"
	"vertebra/consensus/transport"
	"vertebra/storage/record"
)

// Config configures a [Control].
type Config struct {
	// Version is the release name shown to operators. Knows is the highest cluster version that the release supports.
	Version string
	Knows   int
	// HoldVersion keeps the cluster version from rising until the operator finalises the upgrade; see [Versions].
	HoldVersion bool
	// SpreadLeaders keeps the planner from placing leaders by measured cost, on whichever node it runs.
	SpreadLeaders bool
	// Shards and Settings apply when a cluster is bootstrapped. Asked, if not 0, must match the initial shard count in
	// a bootstrap node's data directory.
	Shards, Asked int
	Settings      placement.Settings
	// Network is nil for a standalone node.
	Network *Network
	// Exchange, if set, configures a periodic exchange of data between nodes.
	Exchange *PeriodicExchange
	// Follow holds caches to keep in sync with control group tables.
	Follow map[record.Table]jobapi.TableCache

	// Load returns the node's load, and Notices its problems. Both are called frequently and concurrently.
	Load    func() membership.Load
	Notices func() []placement.Problem
	// If set, Room returns the bytes that fit before the node stops accepting writes, unless the disk has no size.
	Room func() (bytes uint64, known bool)
	// Stalled returns the age of the node's oldest unfinished append or apply.
	Stalled func() time.Duration
	// ConfigureTransport installs the node's handlers in the transport configuration.
	ConfigureTransport func(*transport.Config)
	// SetAside makes the next start move all data aside, for the given reason.
	SetAside func(reason string) error
	// Open opens an empty replica for a move.
	Open func(context.Context, OpenRequest) error
}

// Network configures communication with the other nodes of a cluster.
type Network struct {
	// Cluster is the name that all nodes of the cluster share.
	Cluster string
	// Peer accepts connections from other nodes, and is closed by the node. PeerAddress is its advertised address.
	Peer        net.Listener
	PeerAddress string
	// Dial connects to another node's PeerAddress, whose host name has been resolved; nil is TCP.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// If set, Resolve replaces the system's resolver.
	Resolve func(ctx context.Context, host string) ([]netip.Addr, error)
	// TLS holds the node's certificate, key and trusted CAs. It may be nil only on loopback.
	TLS *transport.TLS
	// Gossip is the gossip bind address ("ip:port"), and GossipAdvertise optionally overrides the advertised one, and
	// may have a host name. Join lists other nodes' gossip addresses. GossipTransport, if set, replaces sockets.
	Gossip, GossipAdvertise string
	Join                    []string
	GossipTransport         memberlist.Transport
	// Keys holds the gossip encryption keys. It may be empty only on loopback.
	Keys [][]byte
	// Expect is the number of nodes that bootstrap the cluster, or 0 to join an existing one.
	Expect int
	// HTTP and GRPC are the addresses advertised to clients.
	HTTP, GRPC string
	// If set, OnLookUp is called before the node resolves GossipAdvertise, and its result afterwards.
	OnLookUp func() (done func())
	// If set, OnGossip receives the gossip address before the node waits for peers.
	OnGossip func(address string)
	// If set, OnWaiting receives the reason when a first start has been blocked for a few seconds.
	OnWaiting func(why string)

	// Listen overrides membership.Config.BootstrapDelay. Tests shorten it, as they have no existing cluster to find.
	Listen time.Duration
}

// PeriodicExchange configures a periodic exchange in which each node fetches a payload, such as usage counts, from
// every peer. It uses the peer transport and is neither stored nor reliable. Use a record for data that must arrive.
type PeriodicExchange struct {
	// Every is the interval between rounds.
	Every time.Duration
	// Payload returns this node's payload, at most 1 MiB. Idle reports whether this node can skip a round.
	Payload func() []byte
	Idle    func() bool
	// OnReceive receives a peer's payload with its server ID.
	OnReceive func(server string, payload []byte)
	// AfterRound is called after each round.
	AfterRound func()
}
