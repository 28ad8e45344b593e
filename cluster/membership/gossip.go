package membership

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
)

const (
	// joinBackoffMin and joinBackoffMax bound the wait between two attempts to join.
	joinBackoffMin = 250 * time.Millisecond
	joinBackoffMax = 10 * time.Second
	// farewellTimeout bounds how long Close waits for the goodbye to go out.
	farewellTimeout = 2 * time.Second
)

// ErrClosed: the gossip was closed.
var ErrClosed = errors.New("membership: closed")

var errStranger = errors.New("the nodes there are of another cluster")

// Gossip is one node's part in the gossip. Close it.
type Gossip struct {
	config Config
	list   *memberlist.Memberlist
	ring   *memberlist.Keyring
	table  *table
	voice  *voice

	// second: another process had this node's id before, and still runs.
	second atomic.Bool

	// joining are the addresses that Join was last given.
	joining atomic.Pointer[[]string]
	// unanswered is why the last attempt to join failed.
	unanswered atomic.Pointer[error]
	contacts   contacts
	began      time.Time
	// claim is the last one that was heard.
	claim atomic.Pointer[claim]

	// voted is the list that this node voted for; WaitForExpected's alone.
	voted []Member

	rotating sync.Mutex
	closing  sync.Once
	closed   chan struct{}
	work     sync.WaitGroup
}

// Start begins to listen and to gossip. It knows nobody before Join, or before
// somebody joins it.
func Start(config Config) (*Gossip, error) {
	config, err := config.withDefaults()
	if err != nil {
		return nil, err
	}
	conf, err := config.memberlist()
	if err != nil {
		return nil, err
	}
	g := &Gossip{config: config, ring: conf.Keyring, began: config.Clock.Now(), closed: make(chan struct{})}
	g.table = newTable(config.Node.ID, config.Clock.Now)
	g.voice = newVoice(card{node: config.Node, founding: founding{expect: uint64(config.Expect)}}, g.table)
	if err := g.voice.check(); err != nil {
		return nil, err
	}
	ear := ear{g.table}
	conf.Delegate, conf.Events, conf.Conflict, conf.Ping, conf.Alive, conf.Merge = g.voice, ear, ear, ear, ear, ear
	if g.list, err = memberlist.Create(conf); err != nil {
		return nil, fmt.Errorf("membership: %w", err)
	}
	g.work.Go(g.tell)
	g.work.Go(g.reconnect)
	return g, nil
}

// Address is where this node gossips, "ip:port". Memberlist changes what it says of this node itself
// while others read it.
func (g *Gossip) Address() string { return g.table.member(g.config.Node.ID).Address }

// Members lists the nodes that were heard of, this one included, by id.
func (g *Gossip) Members() []Member {
	members, _, _ := g.table.snapshot()
	return members
}

// Strangers lists the nodes of other clusters that were heard lately. They are no members.
func (g *Gossip) Strangers() []Member { return g.table.strange() }

// SetLoad spreads this node's load.
func (g *Gossip) SetLoad(load Load) {
	v := g.voice
	var r report
	v.change(func(c *card) {
		c.node.Load = load
		v.number++
		r = report{id: c.node.ID, started: c.node.Started.UnixMilli(), number: v.number, load: load}
	})
	v.spread(r)
}

// Join contacts the addresses ("host:port") until one of them answers, with waits that
// double up to ten seconds, until the context ends. Those that did not answer are found
// by gossip, or tried again later: the one that did may be this node itself.
func (g *Gossip) Join(ctx context.Context, addresses []string) error {
	g.joining.Store(&addresses)
	for wait := joinBackoffMin; ; wait = min(2*wait, joinBackoffMax) {
		if g.isClosed() {
			return ErrClosed
		}
		err := g.joinOnce(ctx, addresses)
		g.unanswered.Store(&err)
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("membership: joining: %w: %w", ctx.Err(), err)
		case <-g.closed:
			return ErrClosed
		case <-g.config.Clock.After(wait):
		}
	}
}

// Unanswered returns why the last attempt of Join failed, nil when it did not.
func (g *Gossip) Unanswered() error {
	if err := g.unanswered.Load(); err != nil {
		return *err
	}
	return nil
}

// joinOnce tries each address once. All are tried: one that answers may be as lonely
// as this node.
func (g *Gossip) joinOnce(ctx context.Context, addresses []string) error {
	contacted := 0
	errs := []error{errors.New("no address")}
	for _, address := range addresses {
		if err := ctx.Err(); err != nil {
			errs = append(errs, err)
			break
		}
		n, err := g.list.Join([]string{address})
		contacted += n
		if of := errors.Unwrap(err); of != nil {
			err = of // without memberlist's heading over a list of one
		}
		errs = append(errs, err)
	}
	if contacted > 0 {
		return nil
	}
	if len(errs) > 1 {
		errs = errs[1:]
	}
	return errors.Join(errs...)
}

// tell hands events to OnEvent, outside memberlist's locks.
func (g *Gossip) tell() {
	for {
		for _, event := range g.table.take() {
			if event.Kind == Conflict {
				// It is none where a node came back at another address while its old one is still thought to be alive.
				both := g.answers(event.Was.ID, event.WasAddress) && (event.Self || g.answers(event.Member.ID, event.Member.Address))
				if !both {
					g.table.forgive(event)
					continue
				}
			}
			if event.MustStop() {
				g.second.Store(true)
			}
			g.config.OnEvent(event)
		}
		select {
		case <-g.table.waiting:
		case <-g.closed:
			return
		}
	}
}

func (g *Gossip) answers(id, address string) bool {
	if g.isClosed() {
		return false // Close must not wait for pings
	}
	at, err := net.ResolveUDPAddr("udp", address) // ip:port, nothing is looked up
	if err == nil {
		_, err = g.list.Ping(id, at)
	}
	return err == nil
}

func (g *Gossip) isClosed() bool {
	select {
	case <-g.closed:
		return true
	default:
		return false
	}
}

// Close says goodbye, so that the others know at once, and stops. It waits until nothing of it runs any more, except
// attempts to reach lost nodes, which end within seconds; OnEvent must not call it. A goodbye that no member hears is no
// error: to them the node is then lost, and not gone.
func (g *Gossip) Close() (err error) {
	g.closing.Do(func() {
		close(g.closed)
		if !g.second.Load() { // the others would take the first for gone
			g.voice.change(func(c *card) { c.leaving = true })
			began := time.Now()
			missed := g.list.UpdateNode(farewellTimeout)
			left := max(farewellTimeout-time.Since(began), time.Millisecond) // none would be for ever
			if missed = errors.Join(missed, g.list.Leave(left)); missed != nil {
				g.config.Logger.Debug("nobody heard the goodbye", "error", missed)
			}
		}
		err = g.list.Shutdown()
		g.work.Wait()
	})
	return err
}

func addressOf(n *memberlist.Node) string {
	return net.JoinHostPort(n.Addr.String(), strconv.Itoa(int(n.Port)))
}
