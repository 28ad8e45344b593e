package wan

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"
)

// Cut is how a link is broken.
type Cut int

// The kinds of cut.
const (
	// Intact means that the link works.
	Intact Cut = iota
	// Stall delays data until the link is restored, as TCP retransmission does.
	Stall
	// Drop silently and permanently discards the data of existing connections, like a firewall that has lost its state.
	Drop
	// Reset fails existing connections and rejects new ones.
	Reset
)

// ErrReset is the error of a connection over a link with Reset.
var ErrReset = errors.New("wan: connection reset")

// Conditions describes one direction. The zero value is a perfect link.
type Conditions struct {
	Delay          time.Duration // one way
	Jitter         time.Duration // up to this is added to it, at random
	Loss           float64       // fraction lost, 0 to 1
	BytesPerSecond int           // of all connections together; 0: no cap
	Cut            Cut
}

// Link is one direction between two places. All methods are safe for concurrent use.
type Link struct {
	random func() float64

	mu         sync.Mutex
	conditions Conditions
	changed    chan struct{} // closed at the next change
	busyUntil  time.Time     // when the backlog will have been sent
}

// NewLink returns a link. random returns numbers from 0 to 1, for jitter.
func NewLink(c Conditions, random func() float64) *Link {
	return &Link{random: random, conditions: c, changed: make(chan struct{})}
}

// Set changes the conditions immediately. Data in flight is affected too, but keeps its delay.
func (l *Link) Set(c Conditions) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.conditions = c
	close(l.changed)
	l.changed = make(chan struct{})
}

// SetCut changes how the link is cut and nothing else.
func (l *Link) SetCut(cut Cut) {
	c, _ := l.now()
	c.Cut = cut
	l.Set(c)
}

// Conditions returns the current conditions.
func (l *Link) Conditions() Conditions {
	c, _ := l.now()
	return c
}

func (l *Link) now() (Conditions, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.conditions, l.changed
}

// arrival returns when stream data sent now arrives, including retransmissions.
func (l *Link) arrival(size int) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	c, due := l.conditions, l.passage(size)
	for tries := 0; c.Loss > 0 && tries < maxResent && l.random() < c.Loss; tries++ {
		due = due.Add(max(4*c.Delay, minResend))
	}
	return due
}

// Each loss costs two round trips, as with TCP's tail loss probe. Fast retransmit would take one, but needs later data,
// which short messages lack.
const (
	minResend = 10 * time.Millisecond
	maxResent = 10
)

// passage reserves bandwidth and returns the arrival time without loss. The caller holds l.mu.
func (l *Link) passage(size int) time.Time {
	c, sent := l.conditions, time.Now()
	if c.BytesPerSecond > 0 {
		if l.busyUntil.After(sent) {
			sent = l.busyUntil
		}
		sent = sent.Add(time.Duration(size) * time.Second / time.Duration(c.BytesPerSecond))
		l.busyUntil = sent
	}
	return sent.Add(c.Delay + time.Duration(float64(c.Jitter)*l.random()))
}

// buffer returns how many bytes one connection may have under way.
func (l *Link) buffer() int {
	c, _ := l.now()
	if c.BytesPerSecond == 0 {
		return 4 << 20
	}
	return 64<<10 + int(int64(c.BytesPerSecond)*int64(2*c.Delay+10*time.Millisecond)/int64(time.Second))
}

// Dial wraps a dialer so that its connections use the links out and in. Connecting takes one round trip. It blocks
// while a link is cut, except that Reset fails immediately.
func Dial(dial func(context.Context, string) (net.Conn, error), out, in *Link) func(context.Context, string) (net.Conn, error) {
	return func(ctx context.Context, address string) (net.Conn, error) {
		for _, l := range []*Link{out, in} {
			if err := l.cross(ctx); err != nil {
				return nil, err
			}
		}
		conn, err := dial(ctx, address)
		if err != nil {
			return nil, err
		}
		return Conn(conn, out, in), nil
	}
}

// cross takes as long as a packet does.
func (l *Link) cross(ctx context.Context) error {
	due := time.After(time.Until(l.arrival(0)))
	for {
		c, changed := l.now()
		wait := due
		switch c.Cut {
		case Reset:
			return ErrReset
		case Stall, Drop:
			wait = nil
		}
		select {
		case <-wait:
			return nil
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// maxQueued is how long a packet may wait for bandwidth; those that would wait longer
// are lost.
const maxQueued = time.Second

// Send calls deliver at most once, on its own goroutine, when a packet of the given size arrives. The packet is
// silently lost if the link is cut on departure or arrival. Packets may be reordered.
func (l *Link) Send(size int, deliver func()) {
	if l.Conditions().Cut != Intact || l.backlog() > maxQueued {
		return
	}
	due, lost := l.packet(size)
	if lost {
		return
	}
	time.AfterFunc(time.Until(due), func() {
		if l.Conditions().Cut == Intact {
			deliver()
		}
	})
}

// packet is like arrival, but without retransmission.
func (l *Link) packet(size int) (due time.Time, lost bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	due = l.passage(size)
	return due, l.conditions.Loss > 0 && l.random() < l.conditions.Loss
}

// backlog returns the time needed to transmit the queued data.
func (l *Link) backlog() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Until(l.busyUntil)
}
