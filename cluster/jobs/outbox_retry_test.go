package jobs

import (
	"errors"
	"slices"
	"testing"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/cluster/shard"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

// memoryQueue is one target's queue on a shard in memory.
type memoryQueue struct {
	t     *testing.T
	shard *recordtest.FakeShard
	key   record.Key
	now   time.Time
}

// newMemoryQueue queues one delivery for each of the events 1 to n.
func newMemoryQueue(t *testing.T, n uint64) *memoryQueue {
	q := &memoryQueue{t, recordtest.New(), TargetKey(shard.FirstClaims(1)[1], "mailbox"), time.Unix(1e9, 0)}
	for i := range n {
		d := jobapi.Delivery{Event: jobapi.EventID{Index: i + 1}}
		q.apply(EnqueueMutation(q.shard, q.key, "mailbox", q.now, 0, []string{QueueKeySuffix(d.Event, 0)}, []jobapi.Delivery{d}))
	}
	return q
}

func (q *memoryQueue) apply(m record.Mutation, err error) {
	q.t.Helper()
	m.Subject = q.key.Subject
	if err := errors.Join(err, q.shard.Apply(m)); err != nil {
		q.t.Fatal(err)
	}
}

// attempt advances to the next attempt and records its result. It returns false if the queue has drained.
func (q *memoryQueue) attempt(deliver func([]jobapi.Delivery) error) bool {
	state, version, err := readTarget(q.shard, q.key)
	if err == nil && version == 0 {
		return false
	}
	batch, failed := ReadQueue(q.shard, q.key, "mailbox", state.Most)
	if err := errors.Join(err, failed); err != nil {
		q.t.Fatal(err)
	}
	q.now = time.UnixMicro(state.Due)
	q.apply(RecordAttempt(q.shard, q.key, q.now, batch, deliver(batch.plain())))
	return true
}

func (q *memoryQueue) deadLetters() (events []uint64) {
	for found, err := range q.shard.Scan(q.key.Subject, record.DeadLetters) {
		d, failed := readDelivery(found)
		if err := errors.Join(err, failed); err != nil {
			q.t.Fatal(err)
		}
		events = append(events, d.Event.Index)
	}
	return events
}

// For every choice of undeliverable events, exactly those become dead letters, and the others arrive once and in order.
func TestQueueIsolatesUndeliverableEvents(t *testing.T) {
	for mask := range 1 << 6 {
		isBad := func(index uint64) bool { return mask>>(index-1)&1 == 1 }
		var delivered []uint64
		q := newMemoryQueue(t, 6)
		for range 30 {
			q.attempt(func(batch []jobapi.Delivery) error {
				if slices.ContainsFunc(batch, func(d jobapi.Delivery) bool { return isBad(d.Event.Index) }) {
					return jobapi.ErrUndeliverable
				}
				for _, d := range batch {
					delivered = append(delivered, d.Event.Index)
				}
				return nil
			})
		}
		want := map[bool][]uint64{}
		for index := uint64(1); index <= 6; index++ {
			want[isBad(index)] = append(want[isBad(index)], index)
		}
		if dead := q.deadLetters(); !slices.Equal(delivered, want[false]) || !slices.Equal(dead, want[true]) {
			t.Errorf("undeliverable %v: delivered %v, dead letters %v", want[true], delivered, dead)
		}
	}
}

func TestQueueRetrySchedule(t *testing.T) {
	for failure, want := range map[error][]time.Duration{
		errors.New("mailbox is full"): {0, 1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 600, 600},
		base.ErrUnavailable:           {0, 1, 2, 4, 5, 5},
	} {
		q := newMemoryQueue(t, 1)
		for i, seconds := range want {
			previous := q.now
			q.attempt(func([]jobapi.Delivery) error { return failure })
			if got := q.now.Sub(previous); got != seconds*time.Second {
				t.Errorf("%v: attempt %d after %v, want %v", failure, i, got, seconds*time.Second)
			}
		}
	}
}

func TestOverdueDeliverySurvivesShardOutage(t *testing.T) {
	for failure, want := range map[error]int{errors.New("mailbox is full"): 1, base.ErrUnavailable: 0} {
		q := newMemoryQueue(t, 1)
		batch, err := ReadQueue(q.shard, q.key, "mailbox", 1)
		if err != nil {
			t.Fatal(err)
		}
		q.apply(RecordAttempt(q.shard, q.key, q.now.Add(MaxRetryAge+time.Second), batch, failure))
		retried := q.attempt(func([]jobapi.Delivery) error { return nil })
		if dead := q.deadLetters(); len(dead) != want || retried != (want == 0) {
			t.Errorf("%v: dead letters %v, retried %v", failure, dead, retried)
		}
	}
}
