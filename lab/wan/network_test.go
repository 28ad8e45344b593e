package wan

import (
	"context"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

func TestChangeConcernsLinksThereAreAndWillBe(t *testing.T) {
	n := NewNetwork(func(string, string) Conditions { return Conditions{} }, half)
	link, kept := n.Link("a", "b"), n.Link("b", "a")
	_, undisturbed := kept.now()
	n.Change(func(from, _ string) Conditions {
		if from == "b" {
			return Conditions{}
		}
		return Conditions{Delay: time.Second, Cut: Stall}
	})
	for _, l := range []*Link{link, n.Link("a", "c")} {
		if c := l.Conditions(); c.Delay != time.Second || c.Cut != Stall {
			t.Errorf("conditions %+v", c)
		}
	}
	select {
	case <-undisturbed:
		t.Error("a link that did not change was disturbed")
	default:
	}
}

// A connection gets the conditions of its destination. An unknown address gets a perfect link.
func TestNetworkDial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := NewNetwork(func(from, _ string) Conditions {
			if from == "a" {
				return Conditions{Delay: 10 * time.Millisecond}
			}
			return Conditions{Delay: 30 * time.Millisecond}
		}, half)
		n.Locate("127.0.0.1:1", "b")
		dial := n.Dial("a", func(context.Context, string) (net.Conn, error) {
			near, far := net.Pipe()
			go func() { _, _ = io.Copy(far, far); _ = far.Close() }()
			return near, nil
		})
		for address, want := range map[string]time.Duration{"127.0.0.1:1": 80 * time.Millisecond, "127.0.0.1:2": 0} {
			began := time.Now()
			conn, err := dial(t.Context(), address)
			if err != nil {
				t.Fatal(err)
			}
			send(t, conn, "echo")
			receive(t, conn, "echo")
			if took := time.Since(began); took != want {
				t.Errorf("%s: connecting and one echo took %v, want %v", address, took, want)
			}
			_ = conn.Close()
		}
	})
}

func TestPackets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		link := NewLink(Conditions{Delay: 10 * time.Millisecond}, half)
		began, arrived := time.Now(), make(chan time.Duration, 9)
		send := func() { link.Send(100, func() { arrived <- time.Since(began) }) }
		send()
		if took := <-arrived; took != 10*time.Millisecond {
			t.Errorf("arrived after %v", took)
		}
		send()
		link.SetCut(Stall) // under way
		send()             // sent into the cut
		time.AfterFunc(time.Second, func() { link.SetCut(Intact) })
		<-time.After(2 * time.Second)
		if len(arrived) > 0 {
			t.Errorf("%d packets crossed a cut", len(arrived))
		}
		link.Set(Conditions{BytesPerSecond: 50})
		for range 9 {
			send() // two seconds each
		}
		<-time.After(time.Minute)
		if len(arrived) > 1 {
			t.Errorf("%d packets crossed in spite of the cap", len(arrived))
		}
	})
}
