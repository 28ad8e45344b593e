package membership

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/hashicorp/memberlist"
)

// Clock provides the time and timers. Memberlist itself always uses the system clock.
type Clock interface {
	Now() time.Time
	After(d time.Duration) <-chan time.Time
}

type systemClock struct{}

func (systemClock) Now() time.Time                         { return time.Now() }
func (systemClock) After(d time.Duration) <-chan time.Time { return time.After(d) }

// Profile selects the gossip timeouts for a kind of network.
type Profile int

// The profiles.
const (
	// WAN is for nodes in several data centres.
	WAN Profile = iota
	// LAN is for nodes in one data centre.
	LAN
	// Loopback is for nodes on one machine.
	Loopback
)

// Config configures a [Gossip]. Fields are optional unless marked as required.
type Config struct {
	// Node is this node; its ID and Incarnation are required. Started is filled in.
	Node Node
	// Expect is the number of nodes that bootstrap a new cluster. It is 0 on a node that already belongs to a cluster.
	Expect int
	// BootstrapSettings encodes the settings on which bootstrap nodes must agree, such as the number of shards.
	BootstrapSettings string
	// Bind is where gossip listens, "ip:port", TCP and UDP. Required without a Transport.
	Bind string
	// Advertise, if set, is advertised instead of Bind.
	Advertise string
	// If set, LookUp resolves the host names of join addresses.
	LookUp func(ctx context.Context, host string) ([]netip.Addr, error)
	// Transport replaces sockets.
	Transport memberlist.Transport
	// Keys holds the encryption keys. The first encrypts, and all are tried for decryption. It is required unless
	// [Config.Insecure] is set.
	Keys [][]byte
	// Insecure lets a node gossip without encryption, on loopback.
	Insecure bool
	// Cluster is a label that separates clusters that share addresses and keys.
	Cluster string
	// Profile selects the timeouts.
	Profile Profile
	// OnEvent is called for each change, in order, from one goroutine.
	OnEvent func(Event)
	// ShouldReconnect, if set, reports whether to keep trying to reconnect to a missing node. By default all are tried.
	ShouldReconnect func(id string) bool
	// BootstrapDelay is how long a node listens for an existing cluster before it votes to bootstrap one; 0 means three
	// seconds.
	BootstrapDelay time.Duration
	// Clock defaults to the system clock.
	Clock Clock
	// Logger, if set, receives memberlist's log at debug level.
	Logger *slog.Logger
}

func (c Config) withDefaults() (Config, error) {
	if c.Node.ID == "" || c.Node.Incarnation == "" {
		return c, errors.New("membership: a node needs an id and an incarnation")
	}
	if c.Expect < 0 || c.Expect > maxBootstrapNodes {
		return c, fmt.Errorf("membership: %d founders: want 1 to %d, or 0", c.Expect, maxBootstrapNodes)
	}
	if len(c.Keys) > 0 || !c.Insecure {
		if err := checkKeys(c.Keys); err != nil {
			return c, err
		}
	}
	if c.Clock == nil {
		c.Clock = systemClock{}
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.BootstrapDelay == 0 {
		c.BootstrapDelay = listenFirst
	}
	if c.OnEvent == nil {
		c.OnEvent = func(Event) {}
	}
	c.Node.Started = c.Clock.Now().UTC().Truncate(time.Millisecond)
	return c, nil
}

// memberlist returns the library's configuration. Member names are node IDs, so memberlist reports a duplicate ID as a
// conflict.
func (c Config) memberlist() (*memberlist.Config, error) {
	profiles := map[Profile]func() *memberlist.Config{
		WAN: memberlist.DefaultWANConfig, LAN: memberlist.DefaultLANConfig, Loopback: memberlist.DefaultLocalConfig,
	}
	profile, known := profiles[c.Profile]
	if !known {
		return nil, fmt.Errorf("membership: no profile %d", c.Profile)
	}
	conf := profile()
	conf.Name, conf.Label, conf.Transport = c.Node.ID, c.Cluster, c.Transport
	conf.LogOutput = logWriter{c.Logger}
	conf.TCPTimeout = min(conf.TCPTimeout, 5*time.Second) // Join and Close wait for it
	conf.DeadNodeReclaimTime = time.Second                // a failed node may come back at another address
	conf.EnableCompression = false                        // the messages are too small to benefit
	var err error
	if len(c.Keys) > 0 {
		keys := slices.Clone(c.Keys)
		for i := range keys {
			keys[i] = bytes.Clone(keys[i])
		}
		if conf.Keyring, err = memberlist.NewKeyring(keys[1:], keys[0]); err != nil {
			return nil, err
		}
	}
	if c.Transport == nil {
		if conf.BindAddr, conf.BindPort, err = splitAddress(c.Bind); err != nil {
			return nil, err
		}
	}
	conf.AdvertisePort = conf.BindPort
	if c.Advertise != "" {
		conf.AdvertiseAddr, conf.AdvertisePort, err = splitAddress(c.Advertise)
	}
	return conf, err
}

func splitAddress(address string) (ip string, port int, err error) {
	host, service, err := net.SplitHostPort(address)
	if err != nil {
		return "", 0, fmt.Errorf("membership: gossip address: %w", err)
	}
	number, err := strconv.ParseUint(service, 10, 16)
	if err != nil || net.ParseIP(host) == nil {
		return "", 0, fmt.Errorf("membership: gossip address %q: want ip:port", address)
	}
	return host, int(number), nil
}

// logWriter forwards memberlist's log to slog at debug level. Important changes are reported as events.
type logWriter struct{ to *slog.Logger }

// memberlistStamp is the length of the timestamp on memberlist's log lines.
const memberlistStamp = len("2006/01/02 15:04:05 ")

// Write implements io.Writer, a line at a time.
func (w logWriter) Write(line []byte) (int, error) {
	w.to.Debug("gossip: " + string(bytes.TrimSpace(line[min(memberlistStamp, len(line)):])))
	return len(line), nil
}
