package jobs

import (
	"errors"
	"sync/atomic"
	"time"

	"vertebra/cluster/shard"
	"vertebra/storage"
	"vertebra/storage/record"
)

// Outbox says where events go: a mutation's events are written with what caused them, and
// the leader of their shard delivers them in the order of its log, at least once, and
// every target takes each once.
type Outbox struct {
	// Match says which deliveries an event makes. It is pure over the view, which is of the
	// event's shard and shows at least what the event's mutation did, and over what
	// Config.Follow has been told, which is at least what was acknowledged before the event. It
	// is asked in log order, and perhaps again. An error holds up the shard's outbox, since
	// order is kept, so a bad event makes no delivery and no error.
	Match func(v record.Reader, e Event) ([]Delivery, error)
	// Deliver is the rule that gives deliveries, in order, to one target: 64 and 256 KiB
	// at most. Its mutation is of the target's shard, and may have events itself. An empty one
	// takes them and changes nothing. An error that wraps ErrUndeliverable makes a dead letter of
	// one, which is looked for by giving fewer at once, and ErrNoneDeliverable of each; after another they
	// wait, and are tried again for days. Of an event that makes more for one target than is given
	// at once, some may be given twice: those Deliver has to recognise.
	Deliver func(v record.Reader, to record.Subject, deliveries []Delivery, now time.Time) (record.Mutation, error)
	// Withheld reports whether a delivery may not be given; then it goes. It is asked of those that had to wait or
	// are given again, which Match judged days ago, and of those that Match could not judge (Unjudged). get reads a
	// record of any shard, at most a second old, and as it is now for the unjudged; a zero one where there is none.
	// nil withholds nothing.
	Withheld func(d Delivery, get func(record.Key) (record.Record, error)) (bool, error)
	// Keep is for how long, by the cluster's clock, events can be replayed when they have been
	// delivered; 0 means seven days.
	Keep time.Duration
}

// ErrUndeliverable: a delivery that its target will never take.
var ErrUndeliverable = errors.New("cluster: undeliverable")

// ErrNoneDeliverable: deliveries of which their target will never take any. To look for them one by
// one would take longer than it takes others to come.
var ErrNoneDeliverable = errors.New("cluster: none deliverable")

// EventID is an event's place: in the log of a shard, and among those of its entry.
type EventID struct {
	Shard   shard.ShardID `json:"shard"`
	Index   uint64        `json:"index"`
	Ordinal int           `json:"ordinal"`
}

// origin is the id that an event had when it was written, which differs for one that a merge has brought.
func (e EventID) origin() EventID {
	if from, ordinal := storage.EventOrigin(e.Ordinal); from != 0 {
		e.Shard, e.Ordinal = shard.ShardID(from), ordinal
	}
	return e
}

// after reports whether the event stands behind another one of its shard.
func (e EventID) after(other EventID) bool {
	if e.Index != other.Index {
		return e.Index > other.Index
	}
	return e.Ordinal > other.Ordinal
}

// Event is a fact as it was written.
type Event struct {
	EventID
	// Time is the cluster's, in microseconds since 1970.
	Time int64
	record.Event
}

// Delivery is one arrival: an event for one target.
type Delivery struct {
	// To is the target, whose shard and whose line it is delivered in.
	To record.Subject `json:"-"`
	// Kind is the services' own word for what the delivery is.
	Kind string `json:"kind"`
	// Event is set by the outbox.
	Event EventID `json:"event"`
	// Body is what Deliver needs to know, 64 KiB at most.
	Body []byte `json:"body"`
	// Unpacked is how much Deliver makes of Body, where that is more.
	Unpacked int `json:"unpacked,omitempty"`
	// Unjudged: whether it may be given depends on records of other shards, which Match does not see.
	Unjudged bool `json:"-"`
	// Again: an operator has it sent again, so that it is no repetition.
	Again bool `json:"again,omitempty"`
	// More: others of the same event for the same target come behind it. Set by the outbox.
	More bool `json:"more,omitempty"`

	nth int // among those of its event for its target
}

// size is what the delivery takes of a decision.
func (d *Delivery) size() int { return max(len(d.Body), d.Unpacked) }

// Follower keeps current what a node has in memory of a table of the control group. It is
// called by one goroutine, which waits for it.
type Follower interface {
	// Reset is called before all records that there are now are put.
	Reset()
	// Put is told of a record's new version; a nil body is that it is gone.
	Put(key record.Key, body []byte)
}

const (
	// OutboxEvents and outboxBytes bound what is read at a time, and outboxBytes what is made
	// of it.
	OutboxEvents = 512
	outboxBytes  = 4 << 20
	// DeliveryCount and deliveryBytes bound what one decision gives to a target, or queues for
	// it, and deliveryBody what one delivery has.
	DeliveryCount = 64
	deliveryBytes = 256 << 10
	deliveryBody  = 64 << 10
	// deliveryWorkers is how many targets a shard delivers to at once, and
	// DeliveryPatience how long one may take before it is left to wait for itself.
	deliveryWorkers = 64
	// DeliveryPatience is for how long a target is waited for before its deliveries are left to wait.
	DeliveryPatience = 2 * time.Second
	// outboxFirst and outboxMost are the rest after a failure that is nobody's target's.
	outboxFirst = 50 * time.Millisecond
	outboxMost  = 5 * time.Second
	// trimEvery is how often a leader looks whether events may go.
	trimEvery = time.Minute
	// trimLook bounds what is looked at for that.
	trimLook    = 100_000
	defaultKeep = 7 * 24 * time.Hour
)

// outbox is what one replica has in memory of its outbox: nothing but who waits.
type outbox struct {
	nudged chan struct{} // holds one
	drains shard.Drains
	// delivered counts the deliveries, given or left to wait.
	delivered atomic.Uint64
	// behind is for how long, in microseconds, the earliest event has waited that is not
	// delivered.
	behind atomic.Int64
}

func (o *outbox) wake() {
	select {
	case o.nudged <- struct{}{}:
	default:
	}
}

// hasEvents reports whether any of the entries made an event.
func hasEvents(entries []storage.Entry) bool {
	for i := range entries {
		for j := range entries[i].Commands {
			if len(entries[i].Commands[j].Mutation.Events) > 0 {
				return true
			}
		}
	}
	return false
}

// outboxLoop delivers the events of the shard whenever this node leads it. Events wake
// it; without any it sleeps.
func (j *jobs) outboxLoop() {
	for j.Ctx.Err() == nil {
		if term, marker, leading := j.Tenure(); leading && j.Visible.Load() >= marker && !j.isFrozen() {
			(&OutboxRun{Jobs: j, term: term}).loop(j.Ctx)
			continue
		}
		j.outbox.drains.Answer(j.outbox.drains.Asked(), shard.ErrNotLeader)
		select {
		case <-j.outbox.nudged:
		case <-j.Ctx.Done():
		}
	}
	j.outbox.drains.Answer(j.outbox.drains.Asked(), shard.ErrNotLeader)
}
