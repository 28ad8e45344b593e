package membership

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"

	"vertebra/lab/simnet"
)

// network is a simulated network on which node N gossips at nodeAddress(N).
type network struct {
	*simnet.Network
	deaf bool // all packets are lost, and only streams arrive
}

func newNetwork(t *testing.T) *network {
	bus := simnet.NewBus(nil)
	go bus.Run()
	t.Cleanup(bus.Close)
	return &network{Network: simnet.NewNetwork(bus, 1)}
}

func nodeAddress(number int) string { return fmt.Sprintf("10.0.0.%d:1", number) }

func (n *network) listen(number int) memberlist.Transport {
	port := n.Host(nodeAddress(number)).Listen(1)
	if n.deaf {
		return streamsOnly{port}
	}
	return port
}

func (n *network) setCut(address string, cut bool) { n.Host(address).SetOff(cut) }

// streamsOnly is a transport that loses every packet.
type streamsOnly struct{ memberlist.Transport }

func (streamsOnly) WriteTo([]byte, string) (time.Time, error) { return time.Now(), nil }

// watcher records a node's events.
type watcher struct {
	mu     sync.Mutex
	events []Event
}

func (w *watcher) see(e Event) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.events = append(w.events, e)
}

func (w *watcher) of(kind EventKind, id string) (found []Event) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, e := range w.events {
		if e.Kind == kind && e.Member.ID == id {
			found = append(found, e)
		}
	}
	return found
}

var testKey = []byte("0123456789abcdef")

func testConfig(n *network, number int) Config {
	return Config{
		Node: Node{
			ID: fmt.Sprintf("n%d", number), Incarnation: fmt.Sprintf("inc%d", number), DataCentre: fmt.Sprintf("dc%d", number%3),
			HTTP: "h:1", GRPC: "g:1", Peer: "p:1", Version: "v1",
		},
		Keys: [][]byte{testKey}, Transport: n.listen(number),
	}
}

func startGossip(t *testing.T, config Config) *Gossip {
	t.Helper()
	g, err := Start(config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := g.Close(); err != nil {
			t.Errorf("closing %s: %v", config.Node.ID, err)
		}
	})
	return g
}

// await lets time pass until the condition holds, but not more than limit.
func await(t *testing.T, limit time.Duration, what string, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(limit); ; time.Sleep(100 * time.Millisecond) {
		if holds() {
			pass(time.Millisecond) // time passes only once the events of this instant have been dispatched
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("not within %v: %s", limit, what)
		}
	}
}

func liveness(g *Gossip, id string) Liveness {
	for _, m := range g.Members() {
		if m.ID == id {
			return m.Liveness
		}
	}
	return ""
}

func member(g *Gossip, id string) Member {
	for _, m := range g.Members() {
		if m.ID == id {
			return m
		}
	}
	return Member{}
}

// bubble runs a test in fake time. It lets memberlist's last probes finish, after which any remaining goroutine fails
// the test.
func bubble(t *testing.T, test func(*testing.T)) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) })
		test(t)
	})
}

// pass lets time go by.
func pass(d time.Duration) { time.Sleep(d) }
