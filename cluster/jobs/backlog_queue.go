package jobs

import (
	"context"
	"slices"
	"sync/atomic"

	"vertebra/cluster/requests"
	"vertebra/storage/record"
)

// Queue describes a table that holds a queue of work in each slot. A queue has a head record with an empty Rest, which
// exists as long as there are entries. The entries are appended, and the head's task deletes them.
type Queue struct {
	Table record.Table
	// Subject returns the subject of a slot's queue.
	Subject func(record.Slot) record.Subject
}

// A shard's queues are sampled until sampleEntries entries have been counted, or sampleQueues queues that have any.
const sampleEntries, sampleQueues = 4096, 64

// sampleStride is a prime above the number of slots, so its multiples visit every slot of any range, out of order.
const sampleStride = 6637

// estimate returns the number of entries in a shard's queues. Hashing spreads them evenly over the slots, so a sample is
// enough. The result is exact if it is small, and in particular if it is 0.
func (q Queue) estimate(r record.Reader, low, high record.Slot) (int64, error) {
	slots := int64(high) - int64(low) + 1
	var entries, queues, sampled int64
	for ; sampled < slots && entries < sampleEntries && queues < sampleQueues; sampled++ {
		subject := q.Subject(low + record.Slot(sampled*sampleStride%slots))
		_, exists, err := r.Get(record.Key{Subject: subject, Table: q.Table})
		if err != nil {
			return 0, err
		}
		if !exists {
			continue
		}
		before := entries
		for entry, err := range r.Scan(subject, q.Table) {
			if err != nil {
				return 0, err
			}
			if entry.Key.Rest != "" {
				entries++
			}
		}
		if entries > before {
			queues++
		}
	}
	return entries * slots / max(sampled, 1), nil
}

func (c *Config) isQueue(table record.Table) bool {
	return slices.ContainsFunc(c.Queues, func(q Queue) bool { return q.Table == table })
}

// queueState lets a replica know that its queues are empty without reading them.
type queueState struct {
	// appended is the index of the last log entry that added to a queue.
	appended atomic.Uint64
	// empty is when the queues were last found empty, or nil.
	empty atomic.Pointer[queueReading]
}

// queueReading identifies the state from which a shard's queues were read. Entries that arrive in a snapshot or by a merge
// are not appended, but they change the leader's term or the generation.
type queueReading struct {
	term, index uint64
	generation  uint32
}

// queuesEmpty reports whether the shard's queues are known to be empty.
func (j *jobs) queuesEmpty() bool {
	if len(j.all.config.Queues) == 0 || j.Replica.ID == 0 { // the control group has no slots
		return true
	}
	term, _, _ := j.Replica.Tenure()
	at := j.queues.empty.Load()
	return at != nil && at.term == term && at.generation == j.claim().Generation && at.index >= j.queues.appended.Load()
}

// noteQueueChanges records the queue entries that an applied mutation has added and deleted.
func (j *jobs) noteQueueChanges(index uint64, m *record.Mutation) {
	config := &j.all.config
	for _, q := range config.Queues {
		if slices.ContainsFunc(m.Appends, func(a record.Append) bool { return a.Key.Table == q.Table }) {
			j.queues.appended.Store(index)
			j.Replica.Host.Workers.Scheduler.NoteGrowth(config.workOf(q.Table))
		}
		deleted := 0
		for i := range m.Writes {
			if w := &m.Writes[i]; w.Key.Table == q.Table && w.Key.Rest != "" && w.Version == 0 {
				deleted++
			}
		}
		if deleted > 0 && j.Replica.Established() {
			j.all.Backlogs.noteDone(backlogName(config.workOf(q.Table)), deleted)
		}
	}
}

// countQueued adds the entries of the shard's queues to items.
func (j *jobs) countQueued(ctx context.Context, items map[string]int64) error {
	term, marker, _ := j.Replica.Tenure()
	if j.queuesEmpty() {
		return nil
	}
	view, err := requests.LocalView(ctx, j.Replica)
	if err != nil {
		return err
	}
	defer view.Close()
	bounds, empty := view.State().Bounds(), true
	for _, q := range j.all.config.Queues {
		n, err := q.estimate(view, bounds.Low, bounds.High)
		if err != nil {
			return err
		}
		items[backlogName(j.all.config.workOf(q.Table))] += n
		empty = empty && n == 0
	}
	if empty && view.Place.Index >= marker {
		j.queues.empty.Store(&queueReading{term, view.Place.Index, bounds.Generation})
	}
	return nil
}
