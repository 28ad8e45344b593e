package transport

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"time"

	"github.com/hashicorp/raft"
)

// A handshake message is: "VTBR" | payload length (2 bytes) | payload.
const (
	magic        = "VTBR"
	maxHandshake = 4 << 10 // as in every release
)

// class is the purpose of a connection.
type class byte

const (
	classFrames  class = iota // all groups' frames, one connection for a pair of nodes
	classStream               // one stream
	classStandby              // like classFrames, once the dialler has confirmed that it wants the connection
)

// greeting is the dialling node's handshake message.
type greeting struct {
	lowest, highest byte
	class           class
	cluster         string
	from, to        Peer
	address         string
	// If set, attempt identifies the dial among those of the sender.
	attempt uint64
	// note is that of Config.HandshakeNote.
	note string
}

func (g greeting) encode() []byte {
	b := []byte{g.lowest, g.highest, byte(g.class)}
	for _, s := range []string{g.cluster, g.from.Node, g.from.Incarnation, g.to.Node, g.to.Incarnation, g.address} {
		b = appendBytes(b, []byte(s))
	}
	return appendBytes(binary.AppendUvarint(b, g.attempt), []byte(g.note))
}

func decodeGreeting(data []byte) (greeting, error) {
	b := body{rest: data}
	g := greeting{lowest: b.byte(), highest: b.byte(), class: class(b.byte()), cluster: string(b.bytes())}
	g.from = Peer{string(b.bytes()), string(b.bytes())}
	g.to = Peer{string(b.bytes()), string(b.bytes())}
	g.address = string(b.bytes())
	if len(b.rest) > 0 {
		g.attempt = b.uint()
	}
	if len(b.rest) > 0 {
		g.note = string(b.bytes())
	}
	if b.err == nil && (!g.from.valid() || g.address == "" || len(g.address) > maxName) {
		b.fail("greeting")
	}
	// Ignore trailing bytes, which later versions may add.
	return g, b.err
}

// verdict is the result of a handshake. The numbers are part of the protocol.
type verdict byte

const (
	welcome      verdict = iota
	wrongCluster         // the cluster names differ
	wrongNode            // addressed to another node or incarnation
	wrongSelf            // the dialler's certificate names another node
	wrongVersion         // no version in common
	crossed              // both dialled; the other connection is kept
	full                 // too many peers or streams
	disputed             // Config.CheckHandshakeNote has rejected the greeting
)

func (v verdict) String() string {
	names := [...]string{"welcome", "another cluster", "another node or incarnation is here", "the certificate names another node",
		"no protocol version in common", "both dialled", "too many", "it rejects this node's history"}
	if int(v) >= len(names) {
		return fmt.Sprintf("verdict %d", byte(v))
	}
	return names[v]
}

// response is the reply to a greeting. It includes the responder's actual identity.
type response struct {
	verdict verdict
	version byte
	from    Peer
	address string
	// If set, cancelled is the attempt that the responder has given up in favour of this connection.
	cancelled uint64
	// note is that of Config.HandshakeNote, if the greeting has been checked.
	note string
}

func (r response) encode() []byte {
	b := []byte{byte(r.verdict), r.version}
	for _, s := range []string{r.from.Node, r.from.Incarnation, r.address} {
		b = appendBytes(b, []byte(s))
	}
	return appendBytes(binary.AppendUvarint(b, r.cancelled), []byte(r.note))
}

func decodeResponse(data []byte) (response, error) {
	b := body{rest: data}
	r := response{verdict: verdict(b.byte()), version: b.byte()}
	r.from = Peer{string(b.bytes()), string(b.bytes())}
	r.address = string(b.bytes())
	if len(b.rest) > 0 {
		r.cancelled = b.uint()
	}
	if len(b.rest) > 0 {
		r.note = string(b.bytes())
	}
	return r, b.err
}

func envelope(data []byte) []byte {
	b := append(make([]byte, 0, len(magic)+2+len(data)), magic...)
	return append(binary.LittleEndian.AppendUint16(b, uint16(len(data))), data...)
}

func readEnvelope(r io.Reader) ([]byte, error) {
	var head [len(magic) + 2]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return nil, err
	}
	n := binary.LittleEndian.Uint16(head[len(magic):])
	if string(head[:len(magic)]) != magic || n > maxHandshake {
		return nil, fmt.Errorf("%w: handshake", ErrCorrupt)
	}
	data := make([]byte, n)
	_, err := io.ReadFull(r, data)
	return data, err
}

// link is a connection after its handshake.
type link struct {
	conn    net.Conn
	reader  *bufio.Reader
	peer    Peer
	address string
	version byte // of the protocol
	// cancelled is that of the response, if this node dialled.
	cancelled uint64
	// note is for the welcome, if the peer dialled.
	note string
}

const readBuffer = 32 << 10

// errCrossed indicates that both nodes dialled at once and the peer's connection was kept.
var errCrossed = errors.New("transport: both dialled")

// greeter is called just before a greeting is sent. It returns the greeting's attempt, or an error to abort the dial.
type greeter func() (attempt uint64, err error)

// alwaysGreet is the greeter of a connection that competes with no other.
func alwaysGreet() (uint64, error) { return 0, nil }

// dial connects to a peer.
func (n *Node) dial(ctx context.Context, to raft.ServerID, address string, c class, greet greeter) (*link, error) {
	want, err := ParseServerID(to)
	if err != nil {
		return nil, err
	}
	n.count.dials.Add(1)
	conn, err := n.config.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	if n.config.TLS != nil {
		conn = n.guards.wrap(conn)
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	l, err := n.greet(ctx, conn, want, c, greet)
	if !stop() && err == nil {
		err = ctx.Err()
	}
	if err != nil {
		_ = conn.Close()
		if wrong, ok := errors.AsType[*WrongPeerError](err); ok {
			n.count.wrongPeers.Add(1)
			if got, err := ParseServerID(wrong.Got); err == nil && got.Node == want.Node && got != want {
				n.renewed(got, false)
			}
		}
		return nil, err
	}
	return l, nil
}

func (n *Node) greet(ctx context.Context, raw net.Conn, want Peer, c class, greet greeter) (*link, error) {
	conn, certified, err := n.secure(ctx, raw, false)
	if err != nil {
		return nil, err
	}
	if n.config.TLS != nil && certified != want.Node {
		return nil, &WrongPeerError{want.ServerID(), raft.ServerID(certified), "by its certificate"}
	}
	attempt, err := greet()
	if err != nil {
		return nil, err
	}
	lowest, advice := n.config.LowestVersion()
	note := string(n.config.HandshakeNote(want))
	g := greeting{lowest, n.config.Version, c, n.config.Cluster, n.config.Self, want, n.config.Address, attempt, note}
	if _, err := conn.Write(envelope(g.encode())); err != nil {
		return nil, err
	}
	reader := bufio.NewReaderSize(conn, readBuffer)
	data, err := readEnvelope(reader)
	if err != nil {
		return nil, err
	}
	r, err := decodeResponse(data)
	if err != nil {
		return nil, err
	}
	if r.from == want && (r.verdict == welcome || r.verdict == disputed) {
		if err := n.config.CheckHandshakeNote(want, []byte(r.note)); err != nil {
			return nil, disputeError(want, err)
		}
	}
	switch {
	case r.verdict == crossed:
		return nil, errCrossed
	case r.verdict == full:
		return nil, fmt.Errorf("%w: %v", ErrPeerBusy, r.verdict)
	case r.verdict == wrongVersion && r.version < lowest:
		return nil, outdatedError(want, advice)
	case r.verdict == disputed && r.from == want:
		return nil, fmt.Errorf("%w: %w", errDisputed, &WrongPeerError{want.ServerID(), r.from.ServerID(), r.verdict.String()})
	case r.verdict != welcome:
		return nil, &WrongPeerError{want.ServerID(), r.from.ServerID(), r.verdict.String()}
	case r.from != want:
		return nil, &WrongPeerError{want.ServerID(), r.from.ServerID(), "by its handshake"}
	case r.version < lowest || r.version > n.config.Version:
		return nil, fmt.Errorf("%w: version %d", ErrCorrupt, r.version)
	}
	return &link{conn, reader, want, r.address, r.version, r.cancelled, ""}, nil
}

// errDisputed means that either end's Config.CheckHandshakeNote has rejected a handshake.
var errDisputed = errors.New("disputed")

func disputeError(peer Peer, reason error) error {
	return fmt.Errorf("%w: %w by or with %s: %w", ErrWrongPeer, errDisputed, peer.Node, reason)
}

// secure performs the TLS handshake, if configured, and returns the node named in the peer's certificate.
func (n *Node) secure(ctx context.Context, raw net.Conn, server bool) (conn net.Conn, certified string, err error) {
	if n.config.TLS == nil {
		return raw, "", checkLocal(raw)
	}
	secured, usage := tls.Client(raw, n.config.TLS.client()), x509.ExtKeyUsageServerAuth
	if server {
		secured, usage = tls.Server(raw, n.config.TLS.server()), x509.ExtKeyUsageClientAuth
	}
	if err := secured.HandshakeContext(ctx); err != nil {
		return nil, "", err
	}
	shown := secured.ConnectionState().PeerCertificates
	if g, ok := raw.(*trackedConn); ok {
		n.guards.keep(g, shown, usage, time.Now())
	}
	certified, err = certifiedNode(shown[0])
	return secured, certified, err
}

// rawConn returns the connection beneath TLS. Closing it directly avoids sending close_notify, which can block for
// seconds if the peer is gone.
func rawConn(conn net.Conn) net.Conn {
	if secured, ok := conn.(*tls.Conn); ok {
		return secured.NetConn()
	}
	return conn
}

// checkLocal rejects a plain connection that is not on loopback.
func checkLocal(conn net.Conn) error {
	if a, ok := conn.RemoteAddr().(*net.TCPAddr); ok && !a.IP.IsLoopback() {
		return ErrInsecure
	}
	return nil
}

// receive performs the handshake on an incoming connection and dispatches it by class.
func (n *Node) receive(conn net.Conn) {
	raw := conn
	if n.config.TLS != nil {
		raw = n.guards.wrap(raw)
	}
	ctx, cancel := context.WithTimeout(n.ctx, n.config.Timing.Dial)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { _ = raw.Close() })
	l, g, err := n.identify(ctx, raw)
	n.shakes.end(conn)
	if err == nil && !stop() {
		err = ctx.Err()
	}
	if err != nil {
		_ = raw.Close()
		n.config.Logger.Log(n.ctx, n.refusalLevel(err), "rejected a peer connection", "from", raw.RemoteAddr(), "error", err)
		return
	}
	switch g.class {
	case classFrames:
		n.admit(l, g)
	case classStandby:
		n.admitStandby(l)
	case classStream:
		n.serveStream(l)
	default:
		_ = raw.Close()
	}
}

// warnEvery is the minimum interval between warnings about rejected connections, since a misconfigured node retries
// twice a second. The rest are logged at debug level, and all are counted.
const warnEvery = 10 * time.Second

// refusalLevel returns the log level for a failed handshake: warn for identity errors, subject to warnEvery, and
// otherwise debug.
func (n *Node) refusalLevel(err error) slog.Level {
	var certificate *tls.CertificateVerificationError
	var unknown x509.UnknownAuthorityError
	var invalid x509.CertificateInvalidError
	if !errors.Is(err, ErrWrongPeer) && !errors.Is(err, errRevoked) && !errors.As(err, &certificate) && !errors.As(err, &unknown) && !errors.As(err, &invalid) {
		return slog.LevelDebug
	}
	now, last := time.Now().UnixNano(), n.warned.Load()
	if now-last < int64(warnEvery) || !n.warned.CompareAndSwap(last, now) {
		return slog.LevelDebug
	}
	return slog.LevelWarn
}

// identify reads and validates a greeting. It sends a response only to reject it.
func (n *Node) identify(ctx context.Context, raw net.Conn) (*link, greeting, error) {
	conn, certified, err := n.secure(ctx, raw, true)
	if err != nil {
		n.count.handshakeFailures.Add(1)
		return nil, greeting{}, err
	}
	reader := bufio.NewReaderSize(conn, readBuffer)
	data, err := readEnvelope(reader)
	if err != nil {
		return nil, greeting{}, err
	}
	g, err := decodeGreeting(data)
	if err != nil {
		return nil, g, err
	}
	lowest, advice := n.config.LowestVersion()
	v := welcome
	switch {
	case g.cluster != n.config.Cluster:
		v = wrongCluster
	case g.to != n.config.Self:
		v = wrongNode
	case n.config.TLS != nil && certified != g.from.Node, g.from == n.config.Self:
		v = wrongSelf
	case g.highest < lowest:
		return nil, g, n.rejectOutdated(conn, g.from, advice)
	case g.lowest > n.config.Version:
		v = wrongVersion
	}
	if v != welcome {
		n.count.wrongPeers.Add(1)
		if v == wrongNode && g.to.Node == n.config.Self.Node && (n.config.TLS == nil || certified == g.from.Node) {
			n.renewed(g.from, true)
		}
		_, _ = conn.Write(envelope(n.response(v).encode()))
		return nil, g, &WrongPeerError{n.config.Self.ServerID(), g.to.ServerID(), fmt.Sprintf("%s dialled: %s", g.from.ServerID(), v)}
	}
	reason := n.config.CheckHandshakeNote(g.from, []byte(g.note))
	note := string(n.config.HandshakeNote(g.from))
	if reason != nil {
		n.count.wrongPeers.Add(1)
		r := n.response(disputed)
		r.note = note
		_, _ = conn.Write(envelope(r.encode()))
		return nil, g, disputeError(g.from, reason)
	}
	return &link{conn, reader, g.from, g.address, min(g.highest, n.config.Version), 0, note}, g, nil
}

func (n *Node) renewed(other Peer, called bool) {
	if n.config.OnIncarnationMismatch != nil {
		n.config.OnIncarnationMismatch(other, called)
	}
}

func (n *Node) response(v verdict) response {
	return response{v, n.config.Version, n.config.Self, n.config.Address, 0, ""}
}

// welcome returns the message that accepts an incoming connection, in favour of which an attempt may be cancelled.
func (n *Node) welcome(l *link, cancelled uint64) []byte {
	return envelope(response{welcome, l.version, n.config.Self, n.config.Address, cancelled, l.note}.encode())
}

// deadlineFor sets a deadline d from now. An error means that the connection is closed, which the next read or write
// reports.
func deadlineFor(set func(time.Time) error, d time.Duration) { _ = set(time.Now().Add(d)) }
