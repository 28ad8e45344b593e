package jobs

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"vertebra/cluster/shard"
	"vertebra/storage/record"
)

// OutboxRun delivers a shard's events for as long as this node leads one term.
//
// A round reads events behind the cursor at V, has them matched, gives each target its
// deliveries in order, and moves the cursor. Who does not take them within a moment has
// them queued, durably, in the event's shard, and everything that comes after is queued
// behind them until the queue is empty. So a round never waits for long, nobody waits for
// another's mailbox, and order is kept.
//
// The cursor's record moves last, while the next round delivers: it is one round behind at
// most. What is done again after the leader was lost repeats deliveries, which the
// targets' marks tell. Behind events that made no delivery it moves once in cursorEvery: a
// new leader matches those again.
type OutboxRun struct {
	Jobs    *jobs
	term    uint64
	claim   shard.Claim // the shard's home when the cursor was read: a split begins a new cursor and new queues
	cursor  EventID     // behind what was delivered
	version uint64      // of the cursor's record
	replays bool        // so it also reads the events that merges have brought, which were all delivered
	Known   bool        // the cursor has been read
	// waits is the log index through which deliveries were left to wait. A view from before shows an empty queue, and
	// what comes behind them would be given first: their target would take them for given.
	waits uint64
	// moving says what came of the move that is under way; nil when none is.
	moving chan error
	// unsaved is since when the cursor is ahead of its record, with no move begun; zero while it is not.
	unsaved time.Time
	trimmed time.Time
	down    downShards
}

// downShards are the shards that did not take a delivery a moment ago. Their other targets
// are not tried one after the other, each for as long as the first.
type downShards struct {
	mu    sync.Mutex
	until map[shard.ShardID]time.Time
}

// cursorEvery is how long the cursor's record may stay behind events that made no delivery. Moving it each time would be
// a second log entry for every lone change.
const cursorEvery = time.Second

// downTime is for how long a shard is not tried again.
const downTime = time.Second

func (d *downShards) note(id shard.ShardID, now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.until == nil {
		d.until = map[shard.ShardID]time.Time{}
	}
	d.until[id] = now.Add(downTime)
}

func (d *downShards) is(id shard.ShardID, now time.Time) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return now.Before(d.until[id])
}

// loop returns when this node does not lead the term any more.
func (o *OutboxRun) loop(ctx context.Context) {
	defer o.Moved() // nothing of the run is left behind
	j := o.Jobs
	rest := outboxFirst
	for ctx.Err() == nil {
		if term, _, leading := j.Tenure(); !leading || term != o.term || j.isFrozen() {
			return
		}
		drains := j.outbox.drains.Asked()
		more, at, err := o.Round(ctx)
		switch {
		case err != nil && ctx.Err() == nil:
			o.fail(err)
			o.rest(ctx, rest)
			rest = min(2*rest, outboxMost)
		case err == nil && !more:
			rest = outboxFirst
			j.outbox.behind.Store(0)
			j.outbox.drains.Settle(drains, int64(at))
			o.sleep(ctx)
		}
	}
}

// fail has the next round begin with what the cursor's record says.
func (o *OutboxRun) fail(err error) {
	j := o.Jobs
	j.all.Outbox.failures.Inc()
	j.Host.Log.Warn("outbox put off", "shard", j.ID, "error", err)
	o.Known = false
}

func (o *OutboxRun) rest(ctx context.Context, d time.Duration) {
	select {
	case <-o.Jobs.Clock.Base.After(d):
	case <-ctx.Done():
	}
}

// sleep returns when there are events, leadership has changed, or it is time to trim or to move the cursor's record.
func (o *OutboxRun) sleep(ctx context.Context) {
	clock := o.Jobs.Clock.Base
	if o.trimmed.IsZero() {
		o.trimmed = clock.Now()
	}
	if clock.Now().Sub(o.trimmed) >= trimEvery {
		o.trimmed = clock.Now()
		if err := o.Trim(ctx); err != nil && ctx.Err() == nil {
			o.Jobs.Host.Log.Warn("events are not trimmed now", "shard", o.Jobs.ID, "error", err)
		}
	}
	var due <-chan time.Time
	if !o.unsaved.IsZero() {
		due = clock.After(cursorEvery - clock.Now().Sub(o.unsaved))
	} else if o.cursor.Index > 0 || o.Jobs.claim().Generation > 0 {
		due = clock.After(trimEvery)
	}
	select {
	case <-o.Jobs.outbox.nudged:
	case err := <-o.moving:
		if o.moving = nil; err != nil && ctx.Err() == nil {
			o.fail(err)
			o.rest(ctx, outboxFirst)
		}
	case <-due:
	case <-ctx.Done():
	}
}

// Round delivers some events; at is where the view stood, and more that there may be
// events at or below it.
func (o *OutboxRun) Round(ctx context.Context) (more bool, at uint64, err error) {
	if !o.Known {
		_ = o.Moved() // whatever came of it, the view has to show it
	}
	view, err := o.Jobs.View(ctx)
	if err != nil {
		return false, 0, err
	}
	closed := false
	defer func() {
		if !closed {
			view.Close()
		}
	}()
	at = view.Place.Index
	if at < o.waits {
		return false, at, shard.ErrNotLeader // another leads by now, and this node has not heard of it
	}
	if o.Known && o.Jobs.homeIn(view.State()) != o.claim {
		o.Known = false
		return true, at, nil
	}
	if !o.Known {
		if err := o.Recall(view); err != nil {
			return false, at, err
		}
	}
	events, more, err := o.read(view)
	if err != nil {
		return false, at, err
	}
	if len(events) == 0 {
		return false, at, o.save(ctx, false)
	}
	o.Jobs.outbox.behind.Store(max(1, o.Jobs.Clock.Now().UnixMicro()-events[0].Time))
	defer func() {
		if err == nil {
			now := o.Jobs.Clock.Now()
			for i := range events {
				o.Jobs.all.Outbox.latency.Observe(now.Sub(time.UnixMicro(events[i].Time)).Seconds())
			}
		}
	}()
	lines, matched, err := o.match(ctx, view, events)
	view.Close()
	closed = true
	if err != nil {
		return false, at, err
	}
	more, events = more || matched < len(events), events[:matched]
	if err := o.deliver(ctx, lines); err != nil {
		return false, at, err
	}
	return more, at, o.advance(ctx, events[matched-1].EventID, len(lines) > 0)
}

// advance goes on behind an event. The cursor's record follows at once if anything was delivered.
func (o *OutboxRun) advance(ctx context.Context, to EventID, delivered bool) error {
	if shard.Asserts {
		shard.Assert(to.after(o.cursor), "the outbox's cursor only moves forward")
	}
	if o.cursor = to; o.unsaved.IsZero() {
		o.unsaved = o.Jobs.Clock.Base.Now()
	}
	return o.save(ctx, delivered)
}

// save begins to move the cursor's record to the cursor, now or if that is due. The move
// before has had a round's time: it is waited for.
func (o *OutboxRun) save(ctx context.Context, now bool) error {
	if o.unsaved.IsZero() || !now && o.Jobs.Clock.Base.Now().Sub(o.unsaved) < cursorEvery {
		return nil
	}
	if err := o.Moved(); err != nil {
		return err
	}
	moving, to := make(chan error, 1), o.cursor
	o.moving, o.unsaved = moving, time.Time{}
	go func() { moving <- o.move(ctx, to) }()
	return nil
}

// Moved waits for the move that is under way.
func (o *OutboxRun) Moved() error {
	if o.moving == nil {
		return nil
	}
	err := <-o.moving
	o.moving = nil
	return err
}

func (o *OutboxRun) cursorKey() record.Key {
	return record.Key{Subject: o.claim.Own("cursor"), Table: record.OutboxCursors}
}

// Recall reads the cursor.
func (o *OutboxRun) Recall(view *shard.View) error {
	o.claim = o.Jobs.homeIn(view.State())
	found, _, err := view.Get(o.cursorKey())
	if err != nil {
		return err
	}
	if o.cursor, err = cutPlace(found.Body); found.Version == 0 {
		o.cursor.Index = view.State().Bounds().Home().Since // all events before a split were given or queued
	}
	o.cursor.Shard, o.version, o.Known, o.unsaved = o.Jobs.ID, found.Version, err == nil, time.Time{}
	return err
}

// read returns the events behind the cursor; more says that the view has others.
func (o *OutboxRun) read(view *shard.View) (events []Event, more bool, err error) {
	size := 0
	for e, err := range EventsBehind(view, o.Jobs.ID, o.cursor) {
		if err != nil {
			return nil, false, err
		}
		if !o.replays && e.origin() != e.EventID {
			continue
		}
		if len(events) == OutboxEvents || size > outboxBytes {
			return events, true, nil
		}
		events, size = append(events, e), size+len(e.Body)
	}
	return events, false, nil
}

// outboxLine is what a round has for one target, in order.
type outboxLine struct {
	to         record.Subject
	deliveries []Delivery
	queue      record.Key // the target's
	queued     bool       // it is not empty
	waits      uint64     // the log index through which some of it was queued
	since      int64      // when the first of its events happened
}

// match asks what the first of the events make, as many as make not too much for memory, and
// returns it by target.
func (o *OutboxRun) match(ctx context.Context, view *shard.View, events []Event) (lines []*outboxLine, matched int, err error) {
	if err := o.Jobs.all.AwaitControl(ctx); err != nil {
		return nil, 0, err
	}
	by := map[record.Subject]*outboxLine{}
	for size := 0; matched < len(events) && size <= outboxBytes; matched++ {
		e := events[matched]
		of := view
		if e.Index < view.State().Bounds().Since && !view.Holds(e.Subject) { // it is replayed, and a split has taken its subject
			if of, err = o.Jobs.all.View(ctx, e.Subject, shard.Freshness{}); err != nil {
				return nil, 0, err
			}
		}
		deliveries, err := o.Jobs.all.config.Outbox.Match(of, Event{e.origin(), e.Time, e.Event})
		if of != view {
			of.Close()
		}
		if err != nil {
			return nil, 0, fmt.Errorf("matching an event of type %s: %w", e.Type, err)
		}
		for _, d := range deliveries {
			if len(d.Body) > deliveryBody {
				return nil, 0, fmt.Errorf("matching an event of type %s: %w", e.Type, record.ErrTooLarge)
			}
			size += len(d.Body)
			line := by[d.To]
			if line == nil {
				line = &outboxLine{to: d.To, queue: TargetKey(o.Jobs.homeIn(view.State()), d.To), since: e.Time}
				if _, line.queued, err = view.Get(line.queue); err != nil {
					return nil, 0, err
				}
				by[d.To], lines = line, append(lines, line)
			}
			d.Event, d.Again, d.More, d.nth = e.EventID, false, false, 0
			if last := len(line.deliveries) - 1; last >= 0 && line.deliveries[last].Event == d.Event {
				line.deliveries[last].More = true
				d.nth = line.deliveries[last].nth + 1
			}
			line.deliveries = append(line.deliveries, d)
		}
	}
	return lines, matched, nil
}

// deliver gives each line to its target, or queues what it does not take.
func (o *OutboxRun) deliver(ctx context.Context, lines []*outboxLine) error {
	workers := make(chan struct{}, deliveryWorkers)
	errs := make([]error, len(lines))
	var delivering sync.WaitGroup
	for i, line := range lines {
		workers <- struct{}{}
		delivering.Go(func() {
			defer func() { <-workers }()
			errs[i] = o.deliverLine(ctx, line)
		})
	}
	delivering.Wait()
	for _, line := range lines {
		o.waits = max(o.waits, line.waits)
	}
	return errors.Join(errs...)
}

// lateDelivery is how long after its event a delivery is judged again before it is given, as one that waits is: the outbox
// may have been held up for hours, and whom it tells of in another shard may be hidden by now.
const lateDelivery = 5 * time.Second

// deliverLine returns an error only when a delivery is neither given nor queued.
func (o *OutboxRun) deliverLine(ctx context.Context, line *outboxLine) error {
	j := o.Jobs
	late := j.Clock.Now().Sub(time.UnixMicro(line.since)) > lateDelivery
	if !line.queued && (late || slices.ContainsFunc(line.deliveries, func(d Delivery) bool { return d.Unjudged })) {
		may, err := j.withhold(ctx, line.deliveries)
		if line.queued = err != nil; err == nil {
			line.deliveries = may
		}
	}
	left := o.giveLine(ctx, line)
	j.outbox.delivered.Add(uint64(len(line.deliveries)))
	for len(left) > 0 {
		some := portion(left, DeliveryCount)
		at, err := j.enqueue(ctx, line, some)
		if err != nil {
			return fmt.Errorf("queueing a delivery: %w", err)
		}
		line.waits = at
		j.all.Outbox.Queued.Add(float64(len(some)))
		left = left[len(some):]
	}
	return nil
}

// giveLine returns what the target did not take, in order. A long line is not waited for.
func (o *OutboxRun) giveLine(ctx context.Context, line *outboxLine) (left []Delivery) {
	j, left := o.Jobs, line.deliveries
	shard, began := j.all.ShardOf(line.to).ID, j.Clock.Base.Now()
	for len(left) > 0 && !line.queued && !o.down.is(shard, j.Clock.Base.Now()) && j.Clock.Base.Now().Sub(began) < DeliveryPatience {
		some := portion(left, DeliveryCount)
		if err := j.give(ctx, line.to, some); err != nil {
			if isNobodys(err) {
				o.down.note(shard, j.Clock.Base.Now())
			}
			j.Host.Log.Warn("deliveries wait for their target", "shard", j.ID, "target", line.to, "error", err)
			return left
		}
		j.all.Outbox.given.Add(float64(len(some)))
		left = left[len(some):]
	}
	return left
}

// isNobodys reports whether a delivery failed for a reason that is not its target's own:
// the shard cannot be reached, has too much to do, or no room.
func isNobodys(err error) bool {
	return errors.Is(err, shard.ErrUnavailable) || errors.Is(err, shard.ErrOverloaded) || errors.Is(err, shard.ErrReadOnly) || errors.Is(err, shard.ErrOutcomeUnknown) ||
		errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
}

// portion is as much of deliveries as one decision takes, most at the most: whole events,
// which a target's mark tells apart, or a part of one that is more by itself.
func portion(deliveries []Delivery, most int) []Delivery {
	size, whole := 0, 0
	for i := range deliveries {
		if size += deliveries[i].size(); i > 0 && (i >= most || size > deliveryBytes) {
			return deliveries[:cmp.Or(whole, i)]
		}
		if !deliveries[i].More {
			whole = i + 1
		}
	}
	return deliveries
}

// errMoved: another has moved the cursor, so another leads.
var errMoved = errors.New("cluster: the outbox's cursor was moved by another")

// move moves the cursor's record to an event. The version is the move's own until its end
// was waited for.
func (o *OutboxRun) move(ctx context.Context, to EventID) error {
	key := o.cursorKey()
	version := o.version
	_, err := o.Jobs.Shard.Decide(ctx, key.Subject, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
		now, _, err := v.Get(key)
		if err != nil {
			return record.Mutation{}, err
		}
		if now.Version != o.version && now.Version != 0 { // 0 is after a wipe
			return record.Mutation{}, errMoved
		}
		version = now.Version + 1
		return record.Mutation{
			Reads:  []record.Read{{Key: key, Version: now.Version}},
			Writes: []record.Write{{Key: key, Version: version, Body: appendPlace(nil, to)}},
		}, nil
	})
	if err == nil {
		o.version = version
	}
	return err
}

// Trim drops the events that nobody will ask for again.
func (o *OutboxRun) Trim(ctx context.Context) error {
	j := o.Jobs
	keep := j.all.config.Outbox.Keep
	if keep == 0 {
		keep = defaultKeep
	}
	oldest := j.Clock.Now().Add(-keep).UnixMicro()
	view, err := j.View(ctx)
	if err != nil {
		return err
	}
	defer view.Close()
	floor, looked := uint64(0), 0
	for e, err := range EventsBehind(view, j.ID, EventID{}) {
		if err != nil {
			return err
		}
		if looked++; e.Time >= oldest || e.Index >= o.cursor.Index && e.origin() == e.EventID || looked > trimLook {
			floor = min(floor, e.Index-1) // after a merge an older event may have the same index
			break
		}
		floor = e.Index
	}
	if floor == 0 {
		return nil
	}
	_, err = j.Shard.Propose(ctx, record.Command{Kind: record.KindTrim, Floor: floor}, shard.Turn{})
	return err
}

func appendPlace(b []byte, at EventID) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(b, at.Index), uint64(at.Ordinal))
}

// cutPlace reads what appendPlace wrote; nothing is before the first event.
func cutPlace(b []byte) (at EventID, err error) {
	if len(b) == 0 {
		return EventID{Ordinal: -1}, nil
	}
	index, n := binary.Uvarint(b)
	if n <= 0 {
		return at, fmt.Errorf("%w: place of an event", record.ErrCorrupt)
	}
	ordinal, m := binary.Uvarint(b[n:])
	if m <= 0 || n+m != len(b) {
		return at, fmt.Errorf("%w: place of an event", record.ErrCorrupt)
	}
	return EventID{Index: index, Ordinal: int(ordinal)}, nil
}
