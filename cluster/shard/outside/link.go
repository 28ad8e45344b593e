package outside

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/beevik/ntp"
)

const (
	// responseTimeout is how much longer than its readers a query waits for the response.
	responseTimeout = 80 * time.Millisecond
	// dialTimeout limits the look-up of a server's name.
	dialTimeout = 2 * time.Second
)

var (
	errRejected       = errors.New("the clock server rejects queries")
	errUnsynchronised = errors.New("the clock server is not synchronised")
)

// link is the socket to one server. It is not safe for concurrent use.
type link struct {
	address string
	dial    Dialer
	// socket is nil until it is needed.
	socket *socket
	// rejection is the server's latest rejection, after which it gets no query before restUntil.
	rejection error
	restUntil time.Time
}

// ask sends one query. It leaves the sample's series and time of arrival unset.
func (l *link) ask(now time.Time, patience time.Duration) (sample, error) {
	if now.Before(l.restUntil) {
		return sample{}, l.rejection
	}
	if err := l.open(); err != nil {
		return sample{}, err
	}
	resp, err := ntp.QueryWithOptions(l.address, ntp.QueryOptions{
		Timeout: patience + responseTimeout,
		Dialer:  func(_, _ string) (net.Conn, error) { return l.socket, nil },
	})
	if err != nil {
		return sample{}, err
	}
	if resp.KissCode != "" {
		l.rejection, l.restUntil = fmt.Errorf("%w (%s)", errRejected, resp.KissCode), now.Add(rejectionRest)
		return sample{}, l.rejection
	}
	if resp.Validate() != nil { // such a server may step its clock at any time
		// The library would report its stratum of 0 as a kiss of death, which suggests a rate limit.
		return sample{}, errUnsynchronised
	}
	reading, err := readingAt(resp.Timestamps.ServerXmit)
	return sample{Reading: reading, from: l.socket.remote}, err
}

func (l *link) open() error {
	if l.socket != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), dialTimeout)
	defer cancel()
	conn, err := l.dial(ctx, "udp", l.address)
	if err != nil {
		return err
	}
	l.socket = &socket{Conn: conn, remote: conn.RemoteAddr().String()}
	return nil
}

func (l *link) close() {
	if l.socket != nil {
		_ = l.socket.Conn.Close() // nothing is waiting to be sent
		l.socket = nil
	}
}

// The offsets of two timestamps in an NTP packet (RFC 5905, section 7.3).
const originOffset, transmitOffset = 24, 40

// socket lets the queries of package ntp use one port in turn. A port for each would cost more system calls, and fill
// the tables of firewalls.
type socket struct {
	net.Conn
	remote string
	// nonce is the random transmit time of the latest query, which its response repeats as the origin.
	nonce [8]byte
}

// Write sends a query.
func (s *socket) Write(packet []byte) (int, error) {
	copy(s.nonce[:], packet[transmitOffset:])
	return s.Conn.Write(packet)
}

// Read returns the response to the latest query. It skips late and duplicated responses to earlier ones.
func (s *socket) Read(packet []byte) (int, error) {
	for {
		n, err := s.Conn.Read(packet)
		if err != nil {
			return 0, err
		}
		if n > originOffset && bytes.HasPrefix(packet[originOffset:n], s.nonce[:]) {
			return n, nil
		}
	}
}

// Close keeps the socket open for the next query.
func (*socket) Close() error { return nil }
