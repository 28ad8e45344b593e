package simnet

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/memberlist"
)

// Network connects simulated hosts. It is safe for concurrent use.
type Network struct {
	bus  *Bus
	seed uint64

	mu    sync.Mutex
	hosts map[string]*Host // by IP address
	links map[[2]*Host]*Link
}

// NewNetwork returns an empty network on a bus. The seed determines its delays and losses.
func NewNetwork(b *Bus, seed uint64) *Network {
	return &Network{bus: b, seed: seed, hosts: map[string]*Host{}, links: map[[2]*Host]*Link{}}
}

// Host is a machine on the network: an IP address with its ports and connections.
type Host struct {
	net *Network
	ip  string
	off atomic.Bool
	// epoch increases when the host forgets its connections.
	epoch atomic.Int64
	// ephemeral counts the port numbers that Listen has chosen.
	ephemeral atomic.Int32

	mu    sync.Mutex
	ports map[string]*Port // by address, "ip:port"
	conns map[*conn]bool   // this host's ends of the open connections
}

// Host returns the host with an address of the form "ip" or "ip:port", creating it if necessary.
func (n *Network) Host(address string) *Host {
	if ip, _, err := net.SplitHostPort(address); err == nil {
		address = ip
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.hosts[address] == nil {
		n.hosts[address] = &Host{net: n, ip: address, ports: map[string]*Port{}, conns: map[*conn]bool{}}
	}
	return n.hosts[address]
}

// IP returns the address of the host.
func (h *Host) IP() string { return h.ip }

// Network returns the network that the host is on.
func (h *Host) Network() *Network { return h.net }

// SetOff switches the power of the host off or on. A host that is off neither sends nor receives.
func (h *Host) SetOff(off bool) { h.off.Store(off) }

// IsOff reports whether the host is switched off.
func (h *Host) IsOff() bool { return h.off.Load() }

// Forget drops the connections of the host without telling the peers. Each end notices when it next sends.
func (h *Host) Forget() { h.epoch.Add(1) }

// Reset ends the connections of the host and tells the peers, as a kernel does when a process dies.
func (h *Host) Reset() {
	h.mu.Lock()
	conns := slices.Collect(maps.Keys(h.conns))
	h.mu.Unlock()
	for _, c := range conns {
		c.end(syscall.ECONNRESET, syscall.ECONNRESET)
	}
}

// port returns the port that listens at an address of the host, or nil.
func (h *Host) port(address string) *Port {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.IsOff() {
		return nil
	}
	return h.ports[address]
}

// Conditions describes the faults of a link.
type Conditions struct {
	// Delay is added to every transmission, together with a random duration of up to Jitter.
	Delay, Jitter time.Duration
	// Loss is the fraction of transmissions that are lost. Streams retransmit; packets do not.
	Loss float64
	// If Cut is set, packets are lost, and streams deliver nothing until the link is restored.
	Cut bool
	// If Echo is set, packets and connection requests arrive twice.
	Echo bool
	// If set, BytesPerSecond limits each stream. Packets are not limited.
	BytesPerSecond int
	// If set, each loss holds up all streams of the link for Recovery, as the data behind a lost TCP segment waits.
	Recovery time.Duration
	// If set, Timeout replaces Recovery with the behaviour of TCP under heavy loss: a loss holds up all streams for
	// Timeout, which doubles each time that the retransmission is lost too. Data that waits is not lost separately.
	Timeout time.Duration
	// If set, MaxLosses limits how often one transmission is lost in succession. A test with a time limit needs that, or
	// its verdict would depend on a draw.
	MaxLosses int
}

// A link without faults has the latency of one data centre.
const (
	usualDelay  = 200 * time.Microsecond
	usualJitter = 300 * time.Microsecond
)

// Link is one direction between two hosts.
type Link struct {
	bus  *Bus
	name string
	// back returns the opposite direction.
	back func() *Link
	// epoch increases when the link drops its connections.
	epoch atomic.Int64

	mu         sync.Mutex
	dice       *rand.Rand
	faults     []*Conditions
	Conditions               // the sum of faults
	held       []func()      // stream deliveries that wait because the link is cut
	recovered  time.Duration // the bus time until which streams wait for a retransmission
}

// To returns the link from the host to another.
func (h *Host) To(other *Host) *Link {
	n := h.net
	n.mu.Lock()
	defer n.mu.Unlock()
	key := [2]*Host{h, other}
	if n.links[key] == nil {
		name := h.ip + ">" + other.ip
		n.links[key] = &Link{bus: n.bus, name: name, dice: Rand(n.seed, name), back: func() *Link { return other.To(h) }}
	}
	return n.links[key]
}

// Degrade adds faults to the link until restore is called. When the link is no longer cut, it delivers the stream data
// that was sent in the meantime.
func (l *Link) Degrade(c Conditions) (restore func()) {
	set := func(change func([]*Conditions) []*Conditions) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.faults, l.Conditions = change(l.faults), Conditions{}
		for _, f := range l.faults {
			l.Conditions = Conditions{
				l.Delay + f.Delay, l.Jitter + f.Jitter, max(l.Loss, f.Loss), l.Cut || f.Cut, l.Echo || f.Echo,
				min(cmp.Or(l.BytesPerSecond, f.BytesPerSecond), cmp.Or(f.BytesPerSecond, l.BytesPerSecond)),
				max(l.Recovery, f.Recovery), max(l.Timeout, f.Timeout), max(l.MaxLosses, f.MaxLosses),
			}
		}
		if !l.Cut {
			for i, deliver := range l.held {
				l.bus.After(usualDelay+l.Delay, uint64(i), l.name, "resent", deliver)
			}
			l.held = nil
		}
	}
	set(func(all []*Conditions) []*Conditions { return append(all, &c) })
	return func() {
		set(func(all []*Conditions) []*Conditions {
			return slices.DeleteFunc(all, func(f *Conditions) bool { return f == &c })
		})
	}
}

// DropConnections silently discards all further data of the streams that are open, as a firewall does that has restarted.
// It applies to both directions. New connections work.
func (l *Link) DropConnections() {
	l.epoch.Add(1)
	l.back().epoch.Add(1)
}

// resend is how long a sender waits before its first retransmission.
const resend = 20 * time.Millisecond

// carry schedules arrive for the time at which a transmission reaches the other end. A reliable transmission is repeated
// until it arrives, as in TCP. Any other may be lost or arrive twice.
func (l *Link) carry(what string, reliable bool, arrive func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delay, lost := usualDelay+l.Delay+UpTo(l.dice, usualJitter+l.Jitter), l.Cut
	timesOut := reliable && l.Timeout > 0
	waits := timesOut && l.bus.Now()+delay < l.recovered
	for tries := 0; !waits && l.Loss > 0 && l.dice.Float64() < l.Loss && tries < cmp.Or(l.MaxLosses, 8); tries++ {
		lost = true
		delay += cmp.Or(l.Timeout, resend) << tries
	}
	if !reliable {
		if !lost {
			l.bus.After(delay, l.dice.Uint64(), l.name, what, arrive)
		}
		if l.Echo {
			l.bus.After(delay+UpTo(l.dice, 5*time.Second), l.dice.Uint64(), l.name, what, arrive)
		}
		return
	}
	if l.Recovery > 0 || timesOut {
		now := l.bus.Now()
		if lost {
			l.recovered = max(l.recovered, now+delay+l.Recovery)
		}
		delay = max(delay, l.recovered-now)
	}
	var deliver func()
	deliver = func() {
		l.mu.Lock()
		cut := l.Cut
		if cut {
			l.held = append(l.held, deliver)
		}
		l.mu.Unlock()
		if !cut {
			arrive()
		}
	}
	l.bus.After(delay, l.dice.Uint64(), l.name, what, deliver)
}

// Port is a listening port. It implements net.Listener for streams, and memberlist.Transport for streams and packets.
type Port struct {
	host    *Host
	address net.TCPAddr
	streams chan net.Conn
	packets chan *memberlist.Packet
	closed  chan struct{}
	once    sync.Once
}

const (
	backlog            = 64 // connections that a port queues until they are accepted
	firstEphemeralPort = 32768
)

// Listen opens the port with the given number, or an unused one if the number is 0.
func (h *Host) Listen(number int) *Port {
	if number == 0 {
		number = firstEphemeralPort + int(h.ephemeral.Add(1)) - 1
	}
	p := &Port{
		host: h, address: net.TCPAddr{IP: net.ParseIP(h.ip), Port: number},
		streams: make(chan net.Conn, backlog), packets: make(chan *memberlist.Packet, 4*backlog), closed: make(chan struct{}),
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ports[p.address.String()] = p
	return p
}

// Accept implements net.Listener.
func (p *Port) Accept() (net.Conn, error) {
	select {
	case c := <-p.streams:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener. Connections that were not accepted are reset.
func (p *Port) Close() error {
	p.once.Do(func() {
		p.host.mu.Lock()
		if address := p.address.String(); p.host.ports[address] == p {
			delete(p.host.ports, address)
		}
		p.host.mu.Unlock()
		close(p.closed)
		for {
			select {
			case c := <-p.streams:
				c.(*conn).end(net.ErrClosed, syscall.ECONNRESET)
			default:
				return
			}
		}
	})
	return nil
}

// Addr implements net.Listener.
func (p *Port) Addr() net.Addr { return &p.address }

// Shutdown implements memberlist.Transport.
func (p *Port) Shutdown() error { return p.Close() }

// FinalAdvertiseAddr implements memberlist.Transport.
func (p *Port) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return p.address.IP, p.address.Port, nil
}

// PacketCh implements memberlist.Transport.
func (p *Port) PacketCh() <-chan *memberlist.Packet { return p.packets }

// StreamCh implements memberlist.Transport.
func (p *Port) StreamCh() <-chan net.Conn { return p.streams }

// WriteTo implements memberlist.Transport. It does not report lost packets.
func (p *Port) WriteTo(b []byte, address string) (time.Time, error) {
	if isClosed(p.closed) || p.host.IsOff() {
		return time.Now(), nil
	}
	there, content := p.host.net.Host(address), bytes.Clone(b)
	p.host.To(there).carry("packet", false, func() {
		if to := there.port(address); to != nil {
			select {
			case to.packets <- &memberlist.Packet{Buf: bytes.Clone(content), From: &net.UDPAddr{IP: p.address.IP, Port: p.address.Port}, Timestamp: time.Now()}:
			default:
			}
		}
	})
	return time.Now(), nil
}

// DialTimeout implements memberlist.Transport.
func (p *Port) DialTimeout(address string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return p.host.Dial(ctx, address)
}

// Dial connects the host to an address, which takes one round trip.
func (h *Host) Dial(ctx context.Context, address string) (net.Conn, error) {
	refused := &net.OpError{Op: "dial", Net: "tcp", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
	if h.IsOff() {
		return nil, refused
	}
	there := h.net.Host(address)
	accepted := func(far *conn) bool {
		to := there.port(address)
		if to == nil || len(to.streams) == backlog { // only the bus sends on this channel
			far.end(net.ErrClosed, syscall.ECONNRESET)
			return false
		}
		to.streams <- far
		return true
	}
	near, far := h.pair(there, address)
	responded, out := make(chan bool, 1), h.To(there)
	out.carry("dials", true, func() {
		ok := accepted(far)
		there.To(h).carry("answers", true, func() { responded <- ok })
	})
	out.mu.Lock()
	echo := out.Echo
	out.mu.Unlock()
	if echo { // the listener gets a second connection, which stays silent
		out.carry("dials again", true, func() {
			_, far := h.pair(there, address)
			accepted(far)
		})
	}
	select {
	case ok := <-responded:
		if ok {
			return near, nil
		}
		_ = near.Close()
		return nil, refused
	case <-ctx.Done():
		_ = near.Close()
		return nil, ctx.Err()
	}
}
