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

	"vertebra/consensus/pacing"
)

const (
	// joinBackoffMin and joinBackoffMax bound the wait between two attempts to join.
	joinBackoffMin = 250 * time.Millisecond
	joinBackoffMax = 10 * time.Second
	// leaveTimeout limits how long Close waits to announce that the node is leaving.
	leaveTimeout = 2 * time.Second
)

// ErrClosed is returned after Close.
var ErrClosed = errors.New("membership: closed")

var errForeignCluster = errors.New("the nodes there are of another cluster")

// memberList is a [*memberlist.Memberlist]. Naming that type in a field would make every package that can reach a
// Gossip compile the generic code of its queue again.
type memberList interface {
	Join(addresses []string) (int, error)
	Ping(node string, at net.Addr) (time.Duration, error)
	UpdateNode(timeout time.Duration) error
	Leave(timeout time.Duration) error
	Shutdown() error
}

// Gossip is a node's endpoint of the gossip protocol. It must be closed.
type Gossip struct {
	config    Config
	list      memberList
	ring      *memberlist.Keyring
	table     *table
	publisher *publisher

	// duplicate is set if an older process with this node's ID is still running.
	duplicate atomic.Bool

	// joining holds the addresses last passed to Join.
	joining atomic.Pointer[[]string]
	// joinErr is the error of the last attempt to join.
	joinErr  atomic.Pointer[error]
	contacts contacts
	began    time.Time
	// claim is the latest attempt to contact the previous incarnation.
	claim atomic.Pointer[claim]

	// voted is the list that this node voted for. It is owned by WaitForExpected.
	voted []Member

	rotating sync.Mutex
	closing  sync.Once
	closed   chan struct{}
	work     sync.WaitGroup
}

// Start starts listening and gossiping. The node knows no peers until it calls Join or another node joins it.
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
	g.publisher = newPublisher(nodeMeta{node: config.Node, founding: bootstrapState{expect: uint64(config.Expect)}}, g.table)
	if err := g.publisher.check(); err != nil {
		return nil, err
	}
	ear := observer{g.table}
	conf.Delegate, conf.Events, conf.Conflict, conf.Ping, conf.Alive, conf.Merge = g.publisher, ear, ear, ear, ear, ear
	if g.list, err = memberlist.Create(conf); err != nil {
		return nil, fmt.Errorf("membership: %w", err)
	}
	g.work.Go(g.dispatchEvents)
	g.work.Go(g.reconnect)
	return g, nil
}

// Address returns this node's gossip address as "ip:port". It avoids memberlist's local node, which is modified
// concurrently.
func (g *Gossip) Address() string { return g.table.member(g.config.Node.ID).Address }

// Members returns all known nodes, including this one, sorted by ID.
func (g *Gossip) Members() []Member {
	members, _, _ := g.table.snapshot()
	return members
}

// ForeignNodes returns the recently seen nodes of other clusters.
func (g *Gossip) ForeignNodes() []Member { return g.table.foreignNodes() }

// SetLoad broadcasts this node's load.
func (g *Gossip) SetLoad(load Load) {
	v := g.publisher
	var r report
	v.change(func(c *nodeMeta) {
		c.node.Load = load
		v.number++
		r = report{id: c.node.ID, started: c.node.Started.UnixMilli(), number: v.number, load: load}
	})
	v.spread(r)
}

// Join contacts the addresses ("host:port") until one responds or ctx is done, backing off up to ten seconds. The
// others are retried in the background, since the responder may be this node itself.
func (g *Gossip) Join(ctx context.Context, addresses []string) error {
	g.joining.Store(&addresses)
	for wait := joinBackoffMin; ; wait = pacing.Double(wait, joinBackoffMax) {
		if g.isClosed() {
			return ErrClosed
		}
		err := g.joinOnce(ctx, addresses)
		g.joinErr.Store(&err)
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

// JoinError returns the error of the last attempt to join, or nil.
func (g *Gossip) JoinError() error {
	if err := g.joinErr.Load(); err != nil {
		return *err
	}
	return nil
}

// joinOnce tries every address once. It continues after a success, because that peer may be isolated too.
func (g *Gossip) joinOnce(ctx context.Context, addresses []string) error {
	contacted := 0
	errs := []error{errors.New("no address")}
	for _, address := range addresses {
		if err := ctx.Err(); err != nil {
			errs = append(errs, err)
			break
		}
		n, err := g.exchangeState(address)
		contacted += n
		if of := errors.Unwrap(err); of != nil {
			err = of // drop memberlist's multi-error heading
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

// exchangeState exchanges the full state with the nodes at address, and returns how many responded.
//
// Memberlist numbers each process's announcements from 1, so the last messages about a node's previous process would
// override those of a restarted one, at either end. The first exchange raises its number, and a second publishes it.
func (g *Gossip) exchangeState(address string) (int, error) {
	resolved, err := g.resolve(address)
	if err != nil {
		return 0, err
	}
	n, err := g.list.Join(resolved)
	if n > 0 {
		g.recordReached(address)
		_, _ = g.list.Join(resolved) // on failure, gossip publishes it a little later
	}
	return n, err
}

// dispatchEvents delivers events to OnEvent outside memberlist's locks.
func (g *Gossip) dispatchEvents() {
	for {
		for _, event := range g.table.take() {
			if event.Kind == Conflict {
				// A node that restarts at a new address conflicts with its own stale entry, so require both to respond.
				both := g.respondsToPing(event.Was.ID, event.WasAddress) && (event.Self || g.respondsToPing(event.Member.ID, event.Member.Address))
				if !both {
					g.table.forgetConflict(event)
					continue
				}
			}
			if event.MustStop() {
				g.duplicate.Store(true)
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

func (g *Gossip) respondsToPing(id, address string) bool {
	if g.isClosed() {
		return false // Close must not wait for pings
	}
	at, err := net.ResolveUDPAddr("udp", address) // a literal IP, so no DNS lookup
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

// Close announces that the node is leaving and stops gossip. It waits for all goroutines except reconnection attempts,
// which end within seconds. It must not be called from OnEvent. A lost announcement is not an error; peers then see the
// node as failed.
func (g *Gossip) Close() (err error) {
	g.closing.Do(func() {
		close(g.closed)
		if !g.duplicate.Load() { // a duplicate's announcement would evict the original
			g.publisher.change(func(c *nodeMeta) { c.leaving = true })
			began := time.Now()
			missed := g.list.UpdateNode(leaveTimeout)
			left := max(leaveTimeout-time.Since(began), time.Millisecond) // zero would mean no timeout
			if missed = errors.Join(missed, g.list.Leave(left)); missed != nil {
				g.config.Logger.Debug("no peer received the leave announcement", "error", missed)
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
