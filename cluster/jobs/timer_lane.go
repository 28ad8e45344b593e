package jobs

import (
	"bytes"
	"cmp"

	"vertebra/cluster/background"
	"vertebra/storage"
	"vertebra/storage/record"
)

// laneID identifies a class of timers: by the name of its TaskKind if it has one, and otherwise by its table.
type laneID struct {
	name  string
	table record.Table
}

// lane holds a shard's due timers of one class. It is owned by the timer loop.
type lane struct {
	id laneID
	// hasJobs distinguishes tasks from timers that are only a transaction.
	hasJobs bool
	kind    background.Kind
	limit   int
	// ready holds the timers that start next, and running counts those that have started. Both are parked as running.
	ready   []timer
	running int
	// retrying counts the parked timers that wait for another attempt.
	retrying int
	// If behind is set, the lane was full when the shard's scan reached one of its timers. That timer and all later ones
	// wait on disk, and the lane finds them with its own cursor.
	behind bool
	cursor timerCursor
}

// capacity returns how many more timers may run. Transactions run one batch at a time, which keeps those of a subject in
// order.
func (l *lane) capacity() int {
	if !l.hasJobs && l.running > 0 {
		return 0
	}
	return l.limit - l.running
}

func (l *lane) full() bool { return len(l.ready) >= l.capacity() }

// laneID returns the class of a record's timer, and the limit on its jobs.
func (c *Config) laneID(key record.Key) (id laneID, maxJobs int) {
	if c.TaskKind != nil && c.Tasks[key.Table] != nil {
		if kind := c.TaskKind(key); kind.Name != "" {
			return laneID{name: kind.Name}, cmp.Or(kind.MaxConcurrent, DefaultMaxJobs)
		}
	}
	return laneID{table: key.Table}, DefaultMaxJobs
}

// workOf returns the kind of background work as which a table's jobs run.
func (c *Config) workOf(table record.Table) background.Kind {
	if kind, ok := c.TaskWork[table]; ok {
		return kind
	}
	return background.Unmetered
}

// laneOf returns the lane of a record's timer, and creates it if necessary.
func (t *timerRun) laneOf(key record.Key) *lane {
	config := &t.jobs.all.config
	id, maxJobs := config.laneID(key)
	for _, l := range t.lanes {
		if l.id == id {
			return l
		}
	}
	l := &lane{id: id, kind: background.Timer, limit: timerBatch}
	if t.jobs.task(key.Table) != nil {
		l.hasJobs, l.kind, l.limit = true, config.workOf(key.Table), maxJobs
	}
	t.lanes = append(t.lanes, l)
	return l
}

// timerCursor is a position among a shard's timers: after the posting that it holds or, if that has no key, before all
// postings with its due time. The zero value is the start.
type timerCursor storage.Posting

// reached reports whether the cursor may have passed postings with the given due time.
func (c *timerCursor) reached(due int64) bool {
	at, ok := record.Posting{Field: record.FieldDue, Value: c.Value}.Due()
	return ok && due <= at
}

// rewind moves the cursor back to a due time if it has reached that time.
func (c *timerCursor) rewind(due int64) {
	if c.reached(due) {
		*c = timerCursor{Value: record.DueValue(due)}
	}
}

// advance calls visit for each posting that is due, and then moves the cursor past it. It stops when the costs that visit
// returns add up to budget. It returns the due time of the next posting, or never.
func (c *timerCursor) advance(view *storage.View, now int64, budget int, visit func(timer) (cost int, err error)) (int64, error) {
	for p, err := range view.PostingsFrom(record.FieldDue, storage.Posting(*c), nil) {
		if err != nil {
			return 0, err
		}
		due, ok := record.Posting{Field: record.FieldDue, Value: p.Value}.Due()
		if !ok || p.Key == c.Key && bytes.Equal(p.Value, c.Value) {
			continue
		}
		if due > now || budget <= 0 {
			return due, nil
		}
		cost, err := visit(timer{due, p.Key})
		if err != nil {
			return 0, err
		}
		budget -= cost
		c.Key = p.Key
		if !bytes.Equal(p.Value, c.Value) {
			c.Value = bytes.Clone(p.Value)
		}
	}
	return never, nil
}
