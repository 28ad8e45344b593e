package simulation

import (
	"bytes"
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

// network is what machines reach each other by.
type network struct {
	bus  *bus
	seed uint64

	mu    sync.Mutex
	hosts map[string]*host // by IP address
	links map[[2]*host]*link
}

func newNetwork(b *bus, seed uint64) *network {
	return &network{bus: b, seed: seed, hosts: map[string]*host{}, links: map[[2]*host]*link{}}
}

// host is a machine as the network has it: an IP address, its ports and its connections.
type host struct {
	net *network
	ip  string
	// off: it has no power. What is left of its process sends nothing and gets nothing.
	off atomic.Bool
	// epoch rises when the host forgets its connections.
	epoch atomic.Int64

	mu    sync.Mutex
	ports map[string]*port // by address, "ip:port"
	conns map[*conn]bool   // its ends of those that are open
}

// host returns the host of an IP address, or of "ip:port".
func (n *network) host(address string) *host {
	if ip, _, err := net.SplitHostPort(address); err == nil {
		address = ip
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.hosts[address] == nil {
		n.hosts[address] = &host{net: n, ip: address, ports: map[string]*port{}, conns: map[*conn]bool{}}
	}
	return n.hosts[address]
}

// forget has the host forget its connections without a word. Each side notices when it sends.
func (h *host) forget() { h.epoch.Add(1) }

// reset ends the host's connections as a kernel does whose process is gone: the other sides are told.
func (h *host) reset() {
	h.mu.Lock()
	conns := slices.Collect(maps.Keys(h.conns))
	h.mu.Unlock()
	for _, c := range conns {
		c.end(syscall.ECONNRESET, syscall.ECONNRESET)
	}
}

// port returns what listens at an address of the host, nil if nothing does.
func (h *host) port(address string) *port {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.off.Load() {
		return nil
	}
	return h.ports[address]
}

// conditions are what is wrong with one direction between two machines.
type conditions struct {
	delay, jitter time.Duration
	loss          float64 // the share of what is sent that does not arrive at the first try
	cut           bool
	echo          bool // packets arrive twice, and so does the opening of a connection
}

// A link that nothing is wrong with is that of one data centre.
const (
	usualDelay  = 200 * time.Microsecond
	usualJitter = 300 * time.Microsecond
)

// link is one direction between two machines.
type link struct {
	bus  *bus
	name string

	mu         sync.Mutex
	dice       *rand.Rand
	faults     []*conditions
	conditions          // of all faults together
	held       []func() // what streams have sent since the link was cut
}

// to returns the link from the host to another.
func (h *host) to(other *host) *link {
	n := h.net
	n.mu.Lock()
	defer n.mu.Unlock()
	key := [2]*host{h, other}
	if n.links[key] == nil {
		name := h.ip + ">" + other.ip
		n.links[key] = &link{bus: n.bus, name: name, dice: dice(n.seed, name)}
	}
	return n.links[key]
}

// worsen adds to what is wrong with the link, until that is mended. What streams sent while it was cut is sent again when
// it is not.
func (l *link) worsen(c conditions) (mend func()) {
	set := func(change func([]*conditions) []*conditions) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.faults, l.conditions = change(l.faults), conditions{}
		for _, f := range l.faults {
			l.conditions = conditions{l.delay + f.delay, l.jitter + f.jitter, max(l.loss, f.loss), l.cut || f.cut, l.echo || f.echo}
		}
		if !l.cut {
			for i, deliver := range l.held {
				l.bus.after(usualDelay+l.delay, uint64(i), l.name, "resent", deliver)
			}
			l.held = nil
		}
	}
	set(func(all []*conditions) []*conditions { return append(all, &c) })
	return func() {
		set(func(all []*conditions) []*conditions {
			return slices.DeleteFunc(all, func(f *conditions) bool { return f == &c })
		})
	}
}

// resend is how long a sender waits before it sends again what was lost.
const resend = 20 * time.Millisecond

// carry has something arrive at the other end. What is reliable is sent again until it has, as by TCP; anything else may be
// lost, or arrive twice.
func (l *link) carry(what string, reliable bool, arrive func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delay, lost := usualDelay+l.delay+upTo(l.dice, usualJitter+l.jitter), l.cut
	for tries := 0; l.loss > 0 && l.dice.Float64() < l.loss && tries < 8; tries++ {
		lost = true
		delay += resend << tries
	}
	if !reliable {
		if !lost {
			l.bus.after(delay, l.dice.Uint64(), l.name, what, arrive)
		}
		if l.echo {
			l.bus.after(delay+upTo(l.dice, 5*time.Second), l.dice.Uint64(), l.name, what, arrive)
		}
		return
	}
	var deliver func()
	deliver = func() {
		l.mu.Lock()
		cut := l.cut
		if cut {
			l.held = append(l.held, deliver)
		}
		l.mu.Unlock()
		if !cut {
			arrive()
		}
	}
	l.bus.after(delay, l.dice.Uint64(), l.name, what, deliver)
}

// port is where a machine listens. As a net.Listener it takes streams, as a memberlist.Transport packets too.
type port struct {
	host    *host
	address net.TCPAddr
	streams chan net.Conn
	packets chan *memberlist.Packet
	closed  chan struct{}
	once    sync.Once
}

const backlog = 64

func (h *host) listen(number int) *port {
	p := &port{
		host: h, address: net.TCPAddr{IP: net.ParseIP(h.ip), Port: number},
		streams: make(chan net.Conn, backlog), packets: make(chan *memberlist.Packet, 4*backlog), closed: make(chan struct{}),
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ports[p.address.String()] = p
	return p
}

// Accept implements net.Listener.
func (p *port) Accept() (net.Conn, error) {
	select {
	case c := <-p.streams:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener. Connections that were not accepted are reset.
func (p *port) Close() error {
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
func (p *port) Addr() net.Addr { return &p.address }

// Shutdown implements memberlist.Transport.
func (p *port) Shutdown() error { return p.Close() }

// FinalAdvertiseAddr implements memberlist.Transport.
func (p *port) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return p.address.IP, p.address.Port, nil
}

// PacketCh implements memberlist.Transport.
func (p *port) PacketCh() <-chan *memberlist.Packet { return p.packets }

// StreamCh implements memberlist.Transport.
func (p *port) StreamCh() <-chan net.Conn { return p.streams }

// WriteTo implements memberlist.Transport. What does not arrive is lost without a word.
func (p *port) WriteTo(b []byte, address string) (time.Time, error) {
	if isOver(p.closed) || p.host.off.Load() {
		return time.Now(), nil
	}
	there, content := p.host.net.host(address), bytes.Clone(b)
	p.host.to(there).carry("packet", false, func() {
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
func (p *port) DialTimeout(address string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return p.host.dial(ctx, address)
}

// dial connects the host to an address, which takes a round trip.
func (h *host) dial(ctx context.Context, address string) (net.Conn, error) {
	refused := &net.OpError{Op: "dial", Net: "tcp", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
	if h.off.Load() {
		return nil, refused
	}
	there := h.net.host(address)
	accepted := func(far *conn) bool {
		to := there.port(address)
		if to == nil || len(to.streams) == backlog { // only the bus sends there
			far.end(net.ErrClosed, syscall.ECONNRESET)
			return false
		}
		to.streams <- far
		return true
	}
	near, far := h.pair(there, address)
	answered, out := make(chan bool, 1), h.to(there)
	out.carry("dials", true, func() {
		ok := accepted(far)
		there.to(h).carry("answers", true, func() { answered <- ok })
	})
	out.mu.Lock()
	echo := out.echo
	out.mu.Unlock()
	if echo { // the other side gets a connection on which nothing is ever sent
		out.carry("dials again", true, func() {
			_, far := h.pair(there, address)
			accepted(far)
		})
	}
	select {
	case ok := <-answered:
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
