package membership

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"vertebra/storage/record"
)

// broadcastQueue is a [*memberlist.TransmitLimitedQueue]; see memberList for the reason.
type broadcastQueue interface {
	QueueBroadcast(memberlist.Broadcast)
	GetBroadcasts(overhead, limit int) [][]byte
}

// publisher publishes this node's metadata and relays load reports. It implements memberlist.Delegate.
type publisher struct {
	table *table
	queue broadcastQueue

	mu     sync.Mutex
	card   nodeMeta
	number uint64 // sequence number of the last load report
}

func newPublisher(c nodeMeta, t *table) *publisher {
	return &publisher{card: c, table: t, queue: &memberlist.TransmitLimitedQueue{NumNodes: t.live, RetransmitMult: 3}}
}

// check returns an error if the metadata could exceed memberlist's size limit.
func (v *publisher) check() error {
	widest := v.card
	widest.founding.seen, widest.founding.vote, widest.founding.cluster = ^uint64(0), ^uint64(0), ^uint64(0)
	widest.node.Load = Load{^uint64(0), ^uint64(0), ^uint64(0), ^uint64(0), ^uint64(0), true, true, true, true, true, true, true, true, true}
	encoded := widest.encode()
	if _, err := decodeMeta(encoded); err != nil {
		return fmt.Errorf("%w: a text over %d bytes", err, maxStringBytes)
	}
	if len(encoded) > memberlist.MetaMaxSize {
		return ErrTooLarge
	}
	return nil
}

func (v *publisher) change(edit func(*nodeMeta)) {
	v.mu.Lock()
	defer v.mu.Unlock()
	edit(&v.card)
}

func (v *publisher) founding() bootstrapState {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.card.founding
}

// spread stores a report and rebroadcasts it if it is new.
func (v *publisher) spread(r report) {
	if v.table.recordLoad(r) {
		v.queue.QueueBroadcast(reportBroadcast{r.id, r.encode()})
	}
}

// NodeMeta implements memberlist.Delegate.
func (v *publisher) NodeMeta(int) []byte {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.card.encode()
}

// NotifyMsg implements memberlist.Delegate. It ignores unknown messages, which another release may send.
func (v *publisher) NotifyMsg(message []byte) {
	if r, err := decodeReport(message); err == nil {
		v.spread(r)
	}
}

// GetBroadcasts implements memberlist.Delegate.
func (v *publisher) GetBroadcasts(overhead, limit int) [][]byte {
	return v.queue.GetBroadcasts(overhead, limit)
}

// LocalState implements memberlist.Delegate. It returns all load reports, each prefixed with its length.
func (v *publisher) LocalState(bool) (state []byte) {
	for _, r := range v.table.allReports() {
		state = record.AppendBytes(state, r.encode())
	}
	return state
}

// MergeRemoteState implements memberlist.Delegate.
func (v *publisher) MergeRemoteState(state []byte, _ bool) {
	reports := record.Decoder{Rest: state}
	for count := 0; len(reports.Rest) > 0 && count < maxMembers; count++ {
		if r, err := decodeReport(reports.Bytes()); err == nil {
			v.table.recordLoad(r)
		}
	}
}

// reportBroadcast implements memberlist.NamedBroadcast: a node's newer report takes the
// place of its older one.
type reportBroadcast struct {
	id      string
	message []byte
}

func (b reportBroadcast) Invalidates(other memberlist.Broadcast) bool {
	o, ok := other.(reportBroadcast)
	return ok && o.id == b.id
}

func (b reportBroadcast) Name() string    { return b.id }
func (b reportBroadcast) Message() []byte { return b.message }
func (b reportBroadcast) Finished()       {}

// observer implements memberlist's notification delegates. They run under memberlist's lock, so they only update the table.
type observer struct{ table *table }

// NotifyAlive implements memberlist.AliveDelegate. It rejects a node whose metadata is malformed, contradicts its name,
// or has another cluster's ID.
func (e observer) NotifyAlive(n *memberlist.Node) error {
	c, err := decodeMeta(n.Meta)
	if c.barred != "" {
		e.table.checkBarred(c, addressOf(n))
	}
	switch {
	case err != nil:
		return err
	case c.node.ID != n.Name:
		return errMalformed
	case e.table.checkForeign(c, addressOf(n)):
		return errForeignCluster
	}
	return nil
}

// NotifyMerge implements memberlist.MergeDelegate. It rejects a peer whose live members all belong to another cluster.
// Otherwise a dead node there would cast suspicion on a node of the same name here.
func (e observer) NotifyMerge(peers []*memberlist.Node) (err error) {
	for _, n := range peers {
		if n.State != memberlist.StateAlive {
			continue
		}
		if err = e.NotifyAlive(n); !errors.Is(err, errForeignCluster) {
			return nil
		}
	}
	return err
}

// NotifyJoin implements memberlist.EventDelegate.
func (e observer) NotifyJoin(n *memberlist.Node) { e.NotifyUpdate(n) }

// NotifyUpdate implements memberlist.EventDelegate.
func (e observer) NotifyUpdate(n *memberlist.Node) {
	if c, err := decodeMeta(n.Meta); err == nil {
		e.table.recordAlive(c, addressOf(n))
	}
}

// NotifyLeave implements memberlist.EventDelegate. Memberlist does not distinguish a graceful leave from a failure, so
// the metadata has a flag for it.
func (e observer) NotifyLeave(n *memberlist.Node) {
	c, err := decodeMeta(n.Meta)
	e.table.recordDeparture(n.Name, err == nil && c.leaving)
}

// NotifyConflict implements memberlist.ConflictDelegate.
func (e observer) NotifyConflict(_, other *memberlist.Node) {
	if c, err := decodeMeta(other.Meta); err == nil {
		e.table.recordConflict(c, addressOf(other))
	}
}

// AckPayload implements memberlist.PingDelegate.
func (e observer) AckPayload() []byte { return nil }

// NotifyPingComplete implements memberlist.PingDelegate.
func (e observer) NotifyPingComplete(other *memberlist.Node, roundTrip time.Duration, _ []byte) {
	e.table.recordRoundTrip(other.Name, roundTrip)
}
