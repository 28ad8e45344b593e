package membership

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"vertebra/storage/record"
)

// voice publishes this node's metadata and relays load reports. It implements memberlist.Delegate.
type voice struct {
	table *table
	queue memberlist.TransmitLimitedQueue

	mu     sync.Mutex
	card   card
	number uint64 // sequence number of the last load report
}

func newVoice(c card, t *table) *voice {
	v := &voice{card: c, table: t}
	v.queue.NumNodes, v.queue.RetransmitMult = t.live, 3
	return v
}

// check returns an error if the metadata could exceed memberlist's size limit.
func (v *voice) check() error {
	widest := v.card
	widest.founding.seen, widest.founding.vote, widest.founding.cluster = ^uint64(0), ^uint64(0), ^uint64(0)
	widest.node.Load = Load{^uint64(0), ^uint64(0), ^uint64(0), ^uint64(0), ^uint64(0), true, true, true, true, true}
	encoded := widest.encode()
	if _, err := decodeCard(encoded); err != nil {
		return fmt.Errorf("%w: a text over %d bytes", err, maxStringBytes)
	}
	if len(encoded) > memberlist.MetaMaxSize {
		return ErrTooLarge
	}
	return nil
}

func (v *voice) change(edit func(*card)) {
	v.mu.Lock()
	defer v.mu.Unlock()
	edit(&v.card)
}

func (v *voice) founding() founding {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.card.founding
}

// spread stores a report and rebroadcasts it if it is new.
func (v *voice) spread(r report) {
	if v.table.reported(r) {
		v.queue.QueueBroadcast(reportBroadcast{r.id, r.encode()})
	}
}

// NodeMeta implements memberlist.Delegate.
func (v *voice) NodeMeta(int) []byte {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.card.encode()
}

// NotifyMsg implements memberlist.Delegate. It ignores unknown messages, which another release may send.
func (v *voice) NotifyMsg(message []byte) {
	if r, err := decodeReport(message); err == nil {
		v.spread(r)
	}
}

// GetBroadcasts implements memberlist.Delegate.
func (v *voice) GetBroadcasts(overhead, limit int) [][]byte {
	return v.queue.GetBroadcasts(overhead, limit)
}

// LocalState implements memberlist.Delegate. It returns all load reports, each prefixed with its length.
func (v *voice) LocalState(bool) (state []byte) {
	for _, r := range v.table.allReports() {
		state = record.AppendBytes(state, r.encode())
	}
	return state
}

// MergeRemoteState implements memberlist.Delegate.
func (v *voice) MergeRemoteState(state []byte, _ bool) {
	reports := record.Cutter{Rest: state}
	for count := 0; len(reports.Rest) > 0 && count < maxMembers; count++ {
		if r, err := decodeReport(reports.Bytes()); err == nil {
			v.table.reported(r)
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

// ear implements memberlist's notification delegates. They run under memberlist's lock, so they only update the table.
type ear struct{ table *table }

// NotifyAlive implements memberlist.AliveDelegate. It rejects a node whose metadata is malformed, contradicts its name,
// or has another cluster's ID.
func (e ear) NotifyAlive(n *memberlist.Node) error {
	c, err := decodeCard(n.Meta)
	if c.barred != "" {
		e.table.heedBarred(c, addressOf(n))
	}
	switch {
	case err != nil:
		return err
	case c.node.ID != n.Name:
		return errCard
	case e.table.stranger(c, addressOf(n)):
		return errStranger
	}
	return nil
}

// NotifyMerge implements memberlist.MergeDelegate. It rejects a peer whose live members all belong to another cluster.
// Otherwise a dead node there would cast suspicion on a node of the same name here.
func (e ear) NotifyMerge(peers []*memberlist.Node) (err error) {
	for _, n := range peers {
		if n.State != memberlist.StateAlive {
			continue
		}
		if err = e.NotifyAlive(n); !errors.Is(err, errStranger) {
			return nil
		}
	}
	return err
}

// NotifyJoin implements memberlist.EventDelegate.
func (e ear) NotifyJoin(n *memberlist.Node) { e.NotifyUpdate(n) }

// NotifyUpdate implements memberlist.EventDelegate.
func (e ear) NotifyUpdate(n *memberlist.Node) {
	if c, err := decodeCard(n.Meta); err == nil {
		e.table.heard(c, addressOf(n))
	}
}

// NotifyLeave implements memberlist.EventDelegate. Memberlist does not distinguish a graceful leave from a failure, so
// the metadata has a flag for it.
func (e ear) NotifyLeave(n *memberlist.Node) {
	c, err := decodeCard(n.Meta)
	e.table.parted(n.Name, err == nil && c.leaving)
}

// NotifyConflict implements memberlist.ConflictDelegate.
func (e ear) NotifyConflict(_, other *memberlist.Node) {
	if c, err := decodeCard(other.Meta); err == nil {
		e.table.clash(c, addressOf(other))
	}
}

// AckPayload implements memberlist.PingDelegate.
func (e ear) AckPayload() []byte { return nil }

// NotifyPingComplete implements memberlist.PingDelegate.
func (e ear) NotifyPingComplete(other *memberlist.Node, roundTrip time.Duration, _ []byte) {
	e.table.measured(other.Name, roundTrip)
}
