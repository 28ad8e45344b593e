package jobapi

import (
	"errors"
	"time"

	"vertebra/cluster/base"
	"vertebra/storage/record"
)

const (
	// DeliveryCount limits the batch that one transaction delivers or queues.
	DeliveryCount = 64
	// DefaultKeep is how long events can be replayed.
	DefaultKeep = 7 * 24 * time.Hour
	// WebhookWork names the tasks and the backlog of webhooks.
	WebhookWork = "webhooks"
)

// Outbox configures event delivery. Events are committed atomically with their mutation. The shard's leader delivers
// them in log order, at least once, and duplicates are filtered at each target.
type Outbox struct {
	// Match returns the deliveries for an event. It must be a pure function of v, which includes the event's mutation,
	// and of the Config.Follow caches, which include everything acknowledged before the event. It is called in log
	// order, possibly more than once. An error blocks the shard's whole outbox, so an invalid event should yield no
	// deliveries and no error.
	Match func(v record.Reader, e Event) ([]Delivery, error)
	// Deliver is the transaction function that applies an ordered batch of at most 64 deliveries and 256 KiB to one
	// target. Its mutation must be within the target's shard and may emit events. An empty mutation consumes the batch.
	//
	// On ErrUndeliverable, the batch is bisected and the failing delivery is dead-lettered. On ErrNoneDeliverable, the
	// whole batch is dead-lettered. Other errors are retried for days. If one event's deliveries to a target span
	// several batches, some may be repeated, and Deliver must detect that.
	Deliver func(v record.Reader, to record.Subject, deliveries []Delivery, now time.Time) (record.Mutation, error)
	// If set, Withheld reports whether a delivery must be dropped. It is called for delayed and resent deliveries,
	// whose match may be days old, and for those marked [Delivery.NeedsCheck]. get reads a record from any shard and returns the
	// zero Record if there is none. The read is linearizable for a marked delivery. Otherwise it is at most a second
	// older than the round of deliveries.
	Withheld func(d Delivery, get func(record.Key) (record.Record, error)) (bool, error)
	// If set, Readdress returns a dead letter as it should be resent, which may be to another target.
	Readdress func(d Delivery, now time.Time) (Delivery, error)
	// If set, Urgent reports whether an event may overtake a backlog of events about other subjects. The deliveries to
	// its targets are then made twice, and Deliver must detect that.
	Urgent func(e record.Event) bool
	// If set, Note returns a remark for the cluster's status, or "". v is a view of the control group.
	Note func(v record.Reader) (string, error)
	// Keep is how long events are retained for replay, in cluster time; 0 means DefaultKeep.
	Keep time.Duration
}

// ErrUndeliverable means that the target will never accept one of the deliveries.
var ErrUndeliverable = errors.New("cluster: undeliverable")

// ErrNoneDeliverable means that the target will never accept any of the deliveries. It avoids isolating them one by
// one, which could be slower than they arrive.
var ErrNoneDeliverable = errors.New("cluster: none deliverable")

// EventID identifies an event by its shard, its log entry and its position in that entry.
type EventID struct {
	Shard   base.ShardID `json:"shard"`
	Index   uint64       `json:"index"`
	Ordinal int          `json:"ordinal"`
}

// After reports whether e follows another event of the same shard.
func (e EventID) After(other EventID) bool {
	if e.Index != other.Index {
		return e.Index > other.Index
	}
	return e.Ordinal > other.Ordinal
}

// Event is a committed event.
type Event struct {
	EventID
	// Time is the cluster time in Unix microseconds.
	Time int64
	record.Event
	// Replayed reports that an operator's replay matches the event again.
	Replayed bool
}

// Delivery is one event addressed to one target.
type Delivery struct {
	// To is the target, which is the subject of the delivery's transaction.
	To record.Subject `json:"-"`
	// Kind is a service-defined type of delivery.
	Kind string `json:"kind"`
	// Event is set by the outbox.
	Event EventID `json:"event"`
	// Body is the payload for Deliver, at most 64 KiB.
	Body []byte `json:"body"`
	// If set, Decoded is Body as Match had it in memory. It is lost when the delivery is queued.
	Decoded any `json:"-"`
	// ExpandedSize is the size to which Deliver expands Body, if that is larger.
	ExpandedSize int `json:"unpacked,omitempty"`
	// NeedsCheck requests a call to Withheld, because permission depends on records in other shards that Match cannot
	// read.
	NeedsCheck bool `json:"-"`
	// Resent marks a delivery resent by an operator, which bypasses deduplication.
	Resent bool `json:"again,omitempty"`
	// More means that further deliveries of the same event to the same target follow. It is set by the outbox.
	More bool `json:"more,omitempty"`
	// Nth is the position among the event's deliveries to this target. It is set by the outbox.
	Nth int `json:"-"`
	// Early means that the delivery overtakes other events, so it must not advance the target's high-water mark. It is
	// set by the outbox.
	Early bool `json:"-"`
}

// Size returns the bytes that d counts towards a batch.
func (d *Delivery) Size() int { return max(len(d.Body), d.ExpandedSize) }

// TableCache is an in-memory cache of a control group table. Its methods are called synchronously from one goroutine.
type TableCache interface {
	// Reset clears the cache. Put is then called for every existing record.
	Reset()
	// Put stores a record's new version. A nil body means that it was deleted.
	Put(key record.Key, body []byte)
}

// RecentEvent is an event's type and time, without its content.
type RecentEvent struct {
	Type string `json:"type"`
	// Time is cluster time in microseconds since 1970.
	Time int64 `json:"time"`
}
