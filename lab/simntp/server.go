package simntp

import (
	"encoding/binary"
	"net"
	"os"
	"sync"
	"time"
)

// Faults describes how a server and the way to it misbehave.
type Faults struct {
	// Silent drops every query.
	Silent bool
	// Delay is how long a response takes to arrive. The server reads its clock before that.
	Delay time.Duration
	// If set, the server accepts one query in MinInterval. It responds to the others with a kiss of death if Kisses is
	// set, and otherwise drops them.
	MinInterval time.Duration
	Kisses      bool
	// Duplicates sends each response again after the next query, ahead of the response to that.
	Duplicates bool
	// Unsynchronised makes the server report that it has no source of time.
	Unsynchronised bool
}

// Server is an NTP server. It is safe for concurrent use. The zero value shows the present time at once.
type Server struct {
	mu       sync.Mutex
	faults   Faults
	ahead    time.Duration
	queries  int
	accepted time.Time
	// If set, released is closed when the clients may receive again.
	released chan struct{}
}

// SetFaults replaces the server's faults.
func (s *Server) SetFaults(f Faults) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults = f
}

// Step moves the server's clock forward, or back if by is negative.
func (s *Server) Step(by time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ahead += by
}

// Now returns the server's time.
func (s *Server) Now() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Now().Add(s.ahead)
}

// Queries returns the number of queries that have been sent to the server.
func (s *Server) Queries() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.queries
}

// Hold imitates a pause of the clients' machines: until release is called, responses wait and reads do not time out.
func (s *Server) Hold() (release func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	released := make(chan struct{})
	s.released = released
	return func() { close(released) }
}

func (s *Server) awaitRelease() {
	s.mu.Lock()
	released := s.released
	s.mu.Unlock()
	if released != nil {
		<-released
	}
}

// The layout of a packet (RFC 5905, section 7.3).
const (
	packetSize                                     = 48
	stratumAt, referenceIDAt                       = 1, 12
	referenceAt, originAt, receiveAt, transmitAt   = 16, 24, 32, 40
	serverOfVersion4, alarm, secondsFrom1900To1970 = 4<<3 | 4, 3 << 6, 2_208_988_800
)

// Respond returns the response to a query, or nil if there is none. It ignores the faults of the way to the server.
func (s *Server) Respond(query []byte) []byte {
	now := s.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queries++
	limited := time.Since(s.accepted) < s.faults.MinInterval
	dropped := limited && !s.faults.Kisses
	if len(query) < packetSize || s.faults.Silent || dropped {
		return nil
	}
	resp := make([]byte, packetSize)
	resp[0], resp[stratumAt] = serverOfVersion4, 2
	copy(resp[originAt:], query[transmitAt:packetSize])
	timestamp := uint64(now.Unix()+secondsFrom1900To1970)<<32 | uint64(now.Nanosecond())<<32/1e9
	for _, at := range []int{referenceAt, receiveAt, transmitAt} {
		binary.BigEndian.PutUint64(resp[at:], timestamp)
	}
	if s.faults.Unsynchronised {
		resp[0], resp[stratumAt] = resp[0]|alarm, 0
	}
	if limited {
		resp[stratumAt] = 0
		copy(resp[referenceIDAt:], "RATE")
	} else {
		s.accepted = time.Now()
	}
	return resp
}

// Dial returns a socket to the server, which has the given address. It is for one goroutine, and supports only Write,
// Read, SetDeadline, RemoteAddr and Close.
func (s *Server) Dial(address string) net.Conn {
	return &socket{server: s, address: &net.UnixAddr{Name: address}, arrived: make(chan []byte, 16)}
}

type socket struct {
	net.Conn
	server   *Server
	address  net.Addr
	deadline time.Time
	arrived  chan []byte
	previous []byte
}

func (c *socket) Write(query []byte) (int, error) {
	c.server.mu.Lock()
	faults := c.server.faults
	c.server.mu.Unlock()
	if faults.Duplicates && c.previous != nil {
		c.deliver(c.previous)
	}
	if resp := c.server.Respond(query); resp != nil {
		c.previous = resp
		time.AfterFunc(faults.Delay, func() { c.deliver(resp) })
	}
	return len(query), nil
}

func (c *socket) deliver(packet []byte) {
	select {
	case c.arrived <- packet:
	default: // the socket's buffer is full
	}
}

func (c *socket) Read(into []byte) (int, error) {
	defer c.server.awaitRelease()
	select {
	case packet := <-c.arrived:
		return copy(into, packet), nil
	case <-time.After(time.Until(c.deadline)):
		return 0, os.ErrDeadlineExceeded
	}
}

func (c *socket) SetDeadline(t time.Time) error {
	c.deadline = t
	return nil
}

func (c *socket) RemoteAddr() net.Addr { return c.address }

func (*socket) Close() error { return nil }
