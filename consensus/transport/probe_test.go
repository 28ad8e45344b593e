package transport

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/lab/wan"
)

// linkedPair returns two connected nodes, a and b, and the link from a to b.
func linkedPair(t *testing.T, c wan.Conditions) (a, b *Node, out *wan.Link) {
	network, half := newMemoryNetwork(), func() float64 { return 0.5 }
	out = wan.NewLink(c, half)
	network.wrap = func(_, _ string, conn net.Conn) (net.Conn, error) {
		return wan.Conn(conn, out, wan.NewLink(c, half)), nil
	}
	a, b = echo(t, network, "a", nil), echo(t, network, "b", nil)
	if _, err := a.Call(t.Context(), "b@1", 1, nil); err != nil {
		t.Fatal(err)
	}
	return a, b, out
}

func TestProbeMeasuresBandwidthWhateverTheDelay(t *testing.T) {
	for _, c := range []struct {
		name string
		link wan.Conditions
		want time.Duration
	}{
		{"distant", wan.Conditions{Delay: 150 * time.Millisecond}, 0},
		{"narrow", wan.Conditions{BytesPerSecond: 80_000}, 100 * time.Millisecond},
		{"both", wan.Conditions{Delay: 150 * time.Millisecond, BytesPerSecond: 80_000}, 100 * time.Millisecond},
	} {
		synctest.Test(t, func(t *testing.T) {
			a, b, _ := linkedPair(t, c.link)
			for to, from := range map[Peer]*Node{peerOf("b"): a, peerOf("a"): b} {
				got, err := from.Probe(t.Context(), to.ServerID(), 8000)
				if err != nil || (got.MeanGap-c.want).Abs() > c.want/10 || (got.MedianGap-c.want).Abs() > c.want/5 {
					t.Errorf("%s, to %s: got %+v, %v", c.name, to.Node, got, err)
				}
			}
		})
	}
}

func TestProbeFailsWithoutAWorkingConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _, out := linkedPair(t, wan.Conditions{})
		if _, err := a.Probe(t.Context(), "c@1", 0); !errors.Is(err, ErrPeerDown) {
			t.Errorf("without a connection: %v", err)
		}
		out.SetCut(wan.Stall)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := a.Probe(ctx, "b@1", 0); !errors.Is(err, context.DeadlineExceeded) || a.Metrics().Peers[0].Waiting > 0 {
			t.Errorf("at the deadline: %v\n%s", err, a.Metrics())
		}
		if _, err := a.Probe(t.Context(), "b@1", 0); !errors.Is(err, ErrPeerLost) {
			t.Errorf("when the connection ends: %v", err)
		}
	})
}

func TestBusiestLinkFollowsTheTraffic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newMemoryNetwork()
		a := echo(t, network, "a", nil)
		b := echo(t, network, "b", func(c *Config) {
			c.OnCall = func(context.Context, Peer, byte, []byte) ([]byte, error) { return nil, nil }
		})
		for _, want := range []int64{100_000, 10_000} {
			for range 600 {
				if _, err := a.Call(t.Context(), "b@1", 1, make([]byte, want/10)); err != nil {
					t.Fatal(err)
				}
				time.Sleep(100 * time.Millisecond)
			}
			for name, n := range map[string]*Node{"sender": a, "receiver": b} {
				if got := n.BusiestLink(); got < want*9/10 || got > want*11/10 {
					t.Errorf("the %s reports %d bytes per second, want about %d", name, got, want)
				}
			}
		}
	})
}
