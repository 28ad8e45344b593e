package simnet

import (
	"errors"
	"io"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// Data sent over a cut link arrives in order when the link is restored, and a host that was switched off has forgotten
// its connections.
func TestStreamsAreThoseOfTCP(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBus(nil)
		go b.Run()
		defer b.Close()
		n := NewNetwork(b, 1)
		here, there := n.Host("127.0.0.1"), n.Host("127.0.0.2")
		listener := there.Listen(1)
		near, err := here.Dial(t.Context(), listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		far, err := listener.Accept()
		if err != nil {
			t.Fatal(err)
		}
		restore, endLoss := here.To(there).Degrade(Conditions{Cut: true}), here.To(there).Degrade(Conditions{Loss: 0.5})
		for _, piece := range []string{"one", "two", "three"} {
			if _, err := near.Write([]byte(piece)); err != nil {
				t.Fatal(err)
			}
		}
		endLoss() // the other fault stays
		got := make([]byte, len("onetwothree"))
		_ = far.SetReadDeadline(time.Now().Add(time.Second))
		if _, err := far.Read(got); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("over a link that is cut comes %q: %v", got, err)
		}
		restore()
		_ = far.SetReadDeadline(time.Time{})
		if _, err := io.ReadFull(far, got); err != nil || string(got) != "onetwothree" {
			t.Errorf("%q: %v", got, err)
		}
		there.Forget()
		for range 2 {
			_, err = near.Write([]byte("four"))
			time.Sleep(time.Second)
		}
		if !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("to a machine that was switched off: %v", err)
		}
		there.SetOff(true)
		if _, err := far.Write([]byte("five")); err == nil {
			t.Error("a machine without power sends")
		}
		if _, err := there.Dial(t.Context(), here.Listen(1).Addr().String()); err == nil {
			t.Error("a machine without power dials")
		}
	})
}

func TestListenChoosesUnusedPorts(t *testing.T) {
	host := NewNetwork(NewBus(nil), 1).Host("127.0.0.1")
	first, second := host.Listen(0), host.Listen(0)
	for _, p := range []*Port{first, second} {
		if host.port(p.Addr().String()) != p {
			t.Errorf("%s belongs to another port", p.Addr())
		}
	}
}

func TestNarrowLinkDeliversSteadily(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBus(nil)
		go b.Run()
		defer b.Close()
		n := NewNetwork(b, 1)
		here, there := n.Host("127.0.0.1"), n.Host("127.0.0.2")
		near, far := here.pair(there, "127.0.0.2:1")
		here.To(there).Degrade(Conditions{BytesPerSecond: 10_000})
		here.To(there).Degrade(Conditions{BytesPerSecond: 50_000}) // the narrower limit applies
		go func() { _, _ = near.Write(make([]byte, 100_000)) }()
		for _, want := range []time.Duration{5 * time.Second, 10 * time.Second} {
			if _, err := io.ReadFull(far, make([]byte, 50_000)); err != nil || b.Now().Round(time.Second) != want {
				t.Errorf("half of the data has arrived after %v, want %v: %v", b.Now(), want, err)
			}
		}
	})
}
