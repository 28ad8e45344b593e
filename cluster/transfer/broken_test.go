package transfer

import (
	"bytes"
	"context"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"pgregory.net/rapid"

	"vertebra/lab/property"
)

// faultyConn is a connection that injects a fault into one write, which is one frame.
type faultyConn struct {
	net.Conn
	at     int64 // index of the faulty write
	how    damage
	place  int // offset of the fault in the frame
	writes atomic.Int64
	struck *atomic.Int64
}

// damage is a kind of fault.
type damage int

const (
	cutBefore damage = iota // disconnect before the frame
	cutWithin               // disconnect within the frame
	cutAfter                // disconnect after the frame
	flip                    // flip one bit
	damages
)

func (f *faultyConn) Write(p []byte) (int, error) {
	if f.writes.Add(1)-1 != f.at {
		return f.Conn.Write(p)
	}
	f.struck.Add(1)
	switch f.how {
	case cutBefore:
		return 0, errors.Join(net.ErrClosed, f.Conn.Close())
	case cutWithin:
		n, _ := f.Conn.Write(p[:f.place%len(p)])
		return n, errors.Join(net.ErrClosed, f.Conn.Close())
	case cutAfter:
		n, err := f.Conn.Write(p)
		return n, errors.Join(err, f.Conn.Close())
	}
	p = bytes.Clone(p)
	p[f.place%len(p)] ^= 1 << (f.place / len(p) % 8)
	return f.Conn.Write(p)
}

// impatient has short timeouts, because only a timeout detects a corrupt length.
var impatient = Timing{KeepaliveInterval: 20 * time.Millisecond, IOTimeout: 150 * time.Millisecond}

// Whichever frame breaks, in either direction, the second connection completes the pull with the right state, and no
// patient data is logged.
func TestBrokenAtEveryFrame(t *testing.T) { inBothForms(t, breakEveryFrame) }

func breakEveryFrame(t *testing.T, request PullRequest) {
	from := newReplica(t, 40)
	var log logBuffer
	for _, side := range []string{"source", "receiver"} {
		for how := cutBefore; how <= cutAfter; how++ {
			struckAll := false
			for at := int64(0); !struckAll; at++ {
				struckAll = brokenOnce(t, from, request, &log, side, how, at) == 0
				if at > 100 {
					t.Fatal("no pull has so many frames")
				}
			}
		}
	}
	if text := log.String(); strings.Contains(text, "900000") || !strings.Contains(text, "snapshot transfer interrupted; will retry") {
		t.Fatalf("logged:\n%s", text)
	}
}

// brokenOnce returns how many connections broke.
func brokenOnce(t *testing.T, from *replica, request PullRequest, log *logBuffer, side string, how damage, at int64) int64 {
	t.Helper()
	to := newReplica(t, 3)
	source := NewSource(SourceConfig{Open: from.snapshot, OpenLayers: from.layers, Logger: log.logger()})
	var struck atomic.Int64
	d := &pipeDialer{source: source, peer: "n2", wrap: func(n int, a, b net.Conn) (net.Conn, net.Conn) {
		switch {
		case n > 0:
		case side == "source":
			a = &faultyConn{Conn: a, at: at, how: how, place: 3, struck: &struck}
		default:
			b = &faultyConn{Conn: b, at: at, how: how, place: 3, struck: &struck}
		}
		return a, b
	}}
	request.Logger = log.logger()
	i, m, err := Pull(t.Context(), d.dial, to.store, request, nil)
	must(t, err)
	equalAt(t, from.shard, i, m)
	must(t, source.Close())
	d.all.Wait()
	if d.dialed > 2 {
		t.Fatalf("%s, frame %d: %d connections", side, at, d.dialed)
	}
	return struck.Load()
}

// connFault describes the fault injected into one connection.
type connFault struct {
	source    bool
	at, place int
	how       damage
}

// After any series of connection faults, a pull either yields the right state or fails. Each pull runs on a fake clock,
// so a hang is cheap and a busy machine causes no timeouts.
func TestRepeatedConnectionFaults(t *testing.T) { inBothForms(t, breakRepeatedly) }

func breakRepeatedly(t *testing.T, request PullRequest) {
	var equal, failed, struck atomic.Int64
	property.Check(t, func(r *rapid.T) {
		accidents := rapid.SliceOfN(rapid.Custom(func(r *rapid.T) connFault {
			return connFault{
				rapid.Bool().Draw(r, "source"), rapid.IntRange(0, 14).Draw(r, "at"), rapid.IntRange(0, 1<<19).Draw(r, "place"),
				damage(rapid.IntRange(0, int(damages)-1).Draw(r, "how")),
			}
		}), 1, 6).Draw(r, "accidents")
		var err error
		bubble(t, func(t *testing.T) { err = brokenBy(t, request, accidents, &struck) })
		switch {
		case errors.Is(err, context.DeadlineExceeded):
			r.Fatalf("%v: never ended: %v", accidents, err)
		case err == nil:
			equal.Add(1)
		default:
			failed.Add(1)
		}
	})
	t.Logf("%d ended equal, %d with an error; %d connections were hit", equal.Load(), failed.Load(), struck.Load())
	// A pull hits 1.4 faults on average, but the mean of a short run of 20 pulls can be as low as 0.7.
	if equal.Load() < 9*failed.Load() || 4*struck.Load() < equal.Load() {
		t.Fatal("little was tried, or little went well")
	}
}

// brokenBy runs a pull whose first connections suffer the given faults, and returns its error.
func brokenBy(t *testing.T, request PullRequest, accidents []connFault, struck *atomic.Int64) error {
	from, to := newReplica(t, 40), newReplica(t, 0)
	source := NewSource(SourceConfig{Open: from.snapshot, OpenLayers: from.layers, Timing: impatient})
	d := &pipeDialer{source: source, peer: "n2", wrap: func(n int, a, b net.Conn) (net.Conn, net.Conn) {
		if n >= len(accidents) {
			return a, b
		}
		c := accidents[n]
		if c.source {
			a = &faultyConn{Conn: a, at: int64(c.at), how: c.how, place: c.place, struck: struck}
		} else {
			b = &faultyConn{Conn: b, at: int64(c.at), how: c.how, place: c.place, struck: struck}
		}
		return a, b
	}}
	request.Timing = impatient
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	i, m, err := Pull(ctx, d.dial, to.store, request, nil)
	if err == nil {
		equalAt(t, from.shard, i, m)
	}
	must(t, source.Close())
	d.all.Wait()
	return err
}
