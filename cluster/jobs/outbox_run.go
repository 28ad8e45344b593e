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

	"vertebra/cluster/base"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/cluster/requests"
	"vertebra/cluster/shard"
	"vertebra/consensus/pacing"
	"vertebra/storage/record"
)

// OutboxRun delivers a shard's events for one term of leadership.
//
// Each round reads the visible events after the cursor, matches them, delivers to each target in order, and advances
// the cursor. If a target fails or is slow, its deliveries are queued durably in the event's shard, and later ones join
// that queue until it is empty. This preserves order while keeping one target from delaying the others.
//
// The cursor is saved during the next round, so it lags by at most one round of deliveries. A new leader repeats that
// round, and the targets' high-water marks filter the duplicates. After events without deliveries, the cursor is saved
// only once per cursorEvery.
type OutboxRun struct {
	Jobs         *jobs
	term         uint64
	claim        shard.Claim    // owner of the cursor and queues; a split starts new ones
	cursor       jobapi.EventID // last event processed
	version      uint64         // of the stored cursor
	replays      bool           // also read the already delivered events of absorbed shards
	CursorLoaded bool           // the stored cursor has been loaded
	// waits is the log index of the last enqueue. An older view would miss that queue and deliver later events first,
	// after which the queued ones would be dropped as duplicates.
	waits uint64
	// moving receives the result of the cursor save in progress, and is nil if there is none.
	moving chan error
	// unsaved is when the cursor first advanced beyond the last save, or zero if it has not.
	unsaved time.Time
	trimmed time.Time
	down    downShards
	// crowded reports that the last round was long and left events waiting. searched is the last event that expedite
	// has examined.
	crowded  bool
	searched jobapi.EventID
}

// downShards is a circuit breaker for shards that have just failed a delivery. It avoids a separate timeout for each of
// their targets.
type downShards struct {
	mu    sync.Mutex
	until map[base.ShardID]time.Time
}

// cursorEvery is how long saving the cursor may be deferred after events without deliveries. Saving it every time would
// add a log entry to each isolated write.
const cursorEvery = time.Second

// downTime is how long a failing shard is skipped.
const downTime = time.Second

func (d *downShards) note(id base.ShardID, now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.until == nil {
		d.until = map[base.ShardID]time.Time{}
	}
	d.until[id] = now.Add(downTime)
}

func (d *downShards) is(id base.ShardID, now time.Time) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return now.Before(d.until[id])
}

// loop runs until this node stops leading the term or the shard is frozen.
func (o *OutboxRun) loop(ctx context.Context) {
	defer o.WaitForSave() // do not leak the save's goroutine
	j := o.Jobs
	rest := minOutboxBackoff
	for ctx.Err() == nil {
		if term, _, leading := j.Replica.Tenure(); !leading || term != o.term || j.isFrozen() {
			return
		}
		drains := j.outbox.drains.Pending()
		more, at, err := o.Round(ctx)
		switch {
		case err != nil && ctx.Err() == nil:
			o.fail(err)
			pacing.SleepOn(ctx, o.Jobs.Replica.Clock.Base, rest)
			rest = pacing.Double(rest, maxOutboxBackoff)
		case err == nil && !more:
			rest = minOutboxBackoff
			j.outbox.behind.Store(0)
			j.outbox.drains.ReleaseUpTo(drains, int64(at))
			o.sleep(ctx)
		case err == nil && o.crowded:
			if err := o.expedite(ctx); err != nil {
				j.Replica.Host.Log.Debug("cannot deliver urgent events early", "shard", j.Replica.ID, "error", err)
			}
		}
	}
}

// fail logs err and makes the next round restart from the stored cursor.
func (o *OutboxRun) fail(err error) {
	j := o.Jobs
	j.all.Outbox.failures.Inc()
	j.Replica.Host.Log.Warn("outbox round failed; will retry", "shard", j.Replica.ID, "error", err)
	o.CursorLoaded = false
}

// sleep waits for new events, a change of leadership, or the time to trim events or save the cursor.
func (o *OutboxRun) sleep(ctx context.Context) {
	clock := o.Jobs.Replica.Clock.Base
	if o.trimmed.IsZero() {
		o.trimmed = clock.Now()
	}
	if clock.Now().Sub(o.trimmed) >= trimEvery {
		o.trimmed = clock.Now()
		if err := o.Trim(ctx); err != nil && ctx.Err() == nil {
			o.Jobs.Replica.Host.Log.Warn("cannot delete expired events; will retry", "shard", o.Jobs.Replica.ID, "error", err)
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
		o.moving = nil
		if err != nil && ctx.Err() == nil {
			o.fail(err)
			pacing.SleepOn(ctx, o.Jobs.Replica.Clock.Base, minOutboxBackoff)
		}
	case <-due:
	case <-ctx.Done():
	}
}

// Round delivers one batch of events. It returns the index of its view, and whether undelivered events may remain at or
// below that index.
func (o *OutboxRun) Round(ctx context.Context) (more bool, at uint64, err error) {
	if !o.CursorLoaded {
		_ = o.WaitForSave() // the view must include the pending save, if it commits
	}
	view, err := requests.LocalView(ctx, o.Jobs.Replica)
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
		return false, at, base.ErrNotLeader // this node has been deposed without noticing
	}
	if o.CursorLoaded && o.Jobs.homeIn(view.State()) != o.claim {
		o.CursorLoaded = false
		return true, at, nil
	}
	if !o.CursorLoaded {
		if err := o.LoadCursor(view); err != nil {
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
	o.Jobs.outbox.behind.Store(max(1, o.Jobs.Replica.Clock.Now().UnixMicro()-events[0].Time))
	defer func() {
		if err == nil {
			now := o.Jobs.Replica.Clock.Now()
			for i := range events {
				o.Jobs.all.Outbox.latency.Observe(now.Sub(time.UnixMicro(events[i].Time)).Seconds())
			}
		}
	}()
	lines, matched, err := o.match(ctx, view, events, nil)
	view.Close()
	closed = true
	if err != nil {
		return false, at, err
	}
	o.crowded = matched < len(events)
	more, events = more || matched < len(events), events[:matched]
	if err := o.deliver(ctx, lines); err != nil {
		return false, at, err
	}
	return more, at, o.advance(ctx, events[matched-1].EventID, len(lines) > 0)
}

// advance moves the cursor past an event, and saves it immediately if anything was delivered.
func (o *OutboxRun) advance(ctx context.Context, to jobapi.EventID, delivered bool) error {
	if shard.Asserts {
		shard.Assert(to.After(o.cursor), "the outbox's cursor only moves forward")
	}
	o.cursor = to
	if o.unsaved.IsZero() {
		o.unsaved = o.Jobs.Replica.Clock.Base.Now()
	}
	return o.save(ctx, delivered)
}

// save starts saving the cursor in the background if now is set or a save is due. It first waits for the previous save.
func (o *OutboxRun) save(ctx context.Context, now bool) error {
	if o.unsaved.IsZero() || !now && o.Jobs.Replica.Clock.Base.Now().Sub(o.unsaved) < cursorEvery {
		return nil
	}
	if err := o.WaitForSave(); err != nil {
		return err
	}
	moving, to := make(chan error, 1), o.cursor
	o.moving, o.unsaved = moving, time.Time{}
	go func() { moving <- o.storeCursor(ctx, to) }()
	return nil
}

// WaitForSave waits for the cursor save in progress, if any.
func (o *OutboxRun) WaitForSave() error {
	if o.moving == nil {
		return nil
	}
	err := <-o.moving
	o.moving = nil
	return err
}

func (o *OutboxRun) cursorKey() record.Key {
	return record.Key{Subject: o.claim.InternalSubject("cursor"), Table: record.OutboxCursors}
}

// LoadCursor loads the stored cursor.
func (o *OutboxRun) LoadCursor(view *requests.View) error {
	o.claim = o.Jobs.homeIn(view.State())
	found, _, err := view.Get(o.cursorKey())
	if err != nil {
		return err
	}
	o.cursor, err = decodeEventID(found.Body)
	if found.Version == 0 {
		o.cursor.Index = view.State().Bounds().Base().Since // all events before a split were delivered or queued
	}
	o.cursor.Shard, o.version, o.CursorLoaded, o.unsaved = o.Jobs.Replica.ID, found.Version, err == nil, time.Time{}
	return err
}

// read returns a batch of events after the cursor, and whether the view has more.
func (o *OutboxRun) read(view *requests.View) (events []jobapi.Event, more bool, err error) {
	size := 0
	for e, err := range EventsAfter(view, o.Jobs.Replica.ID, o.cursor) {
		if err != nil {
			return nil, false, err
		}
		if !o.replays && originOf(e.EventID) != e.EventID {
			continue
		}
		if len(events) == OutboxEvents || size > outboxBytes {
			return events, true, nil
		}
		events, size = append(events, e), size+len(e.Body)
	}
	return events, false, nil
}

// targetBatch holds one round's deliveries to one target, in order.
type targetBatch struct {
	to         record.Subject
	deliveries []jobapi.Delivery
	queue      record.Key // key of the target's retry state
	queued     bool       // the deliveries must go through the queue
	waits      uint64     // log index of the last enqueue
	since      int64      // time of the first event
}

// match matches events until their deliveries reach outboxBytes. It returns the deliveries by target and the number of
// events matched. If only is set, it ignores other targets.
func (o *OutboxRun) match(
	ctx context.Context, view *requests.View, events []jobapi.Event, only map[record.Subject]bool,
) (lines []*targetBatch, matched int, err error) {
	if err := o.Jobs.all.AwaitControl(ctx); err != nil {
		return nil, 0, err
	}
	by := map[record.Subject]*targetBatch{}
	for size := 0; matched < len(events) && size <= outboxBytes; matched++ {
		e := events[matched]
		of := view
		if e.Index < view.State().Bounds().Since && !view.Holds(e.Subject) { // a replayed event whose subject has moved in a split
			if of, err = o.Jobs.all.View(ctx, e.Subject, base.Freshness{}); err != nil {
				return nil, 0, err
			}
		}
		original := jobapi.Event{EventID: originOf(e.EventID), Time: e.Time, Event: e.Event, Replayed: o.replays}
		deliveries, err := o.Jobs.all.config.Outbox.Match(of, original)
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
			if only != nil && !only[d.To] {
				continue
			}
			size += len(d.Body)
			line := by[d.To]
			if line == nil {
				line = &targetBatch{to: d.To, queue: TargetKey(o.Jobs.homeIn(view.State()), d.To), since: e.Time}
				if _, line.queued, err = view.Get(line.queue); err != nil {
					return nil, 0, err
				}
				by[d.To], lines = line, append(lines, line)
			}
			d.Event, d.Resent, d.More, d.Nth = e.EventID, false, false, 0
			if last := len(line.deliveries) - 1; last >= 0 && line.deliveries[last].Event == d.Event {
				line.deliveries[last].More = true
				d.Nth = line.deliveries[last].Nth + 1
			}
			line.deliveries = append(line.deliveries, d)
		}
	}
	return lines, matched, nil
}

// deliver sends each target its deliveries and queues those that fail.
func (o *OutboxRun) deliver(ctx context.Context, lines []*targetBatch) error {
	var reads recentReads
	err := forEachTarget(lines, func(line *targetBatch) error { return o.deliverOrQueue(ctx, line, &reads) })
	for _, line := range lines {
		o.waits = max(o.waits, line.waits)
	}
	return err
}

// forEachTarget calls deliver for up to deliveryWorkers targets at a time.
func forEachTarget(lines []*targetBatch, deliver func(*targetBatch) error) error {
	workers := make(chan struct{}, deliveryWorkers)
	errs := make([]error, len(lines))
	var delivering sync.WaitGroup
	for i, line := range lines {
		workers <- struct{}{}
		delivering.Go(func() {
			defer func() { <-workers }()
			errs[i] = deliver(line)
		})
	}
	delivering.Wait()
	return errors.Join(errs...)
}

// lateDelivery is the event age beyond which a delivery is checked with Outbox.Withheld. The outbox may have been
// blocked for hours, during which a patient in another shard may have become restricted.
const lateDelivery = 5 * time.Second

// deliverOrQueue delivers to one target. It returns an error only if a delivery was neither completed nor queued.
func (o *OutboxRun) deliverOrQueue(ctx context.Context, line *targetBatch, reads *recentReads) error {
	j := o.Jobs
	late := j.Replica.Clock.Now().Sub(time.UnixMicro(line.since)) > lateDelivery
	if !line.queued && (late || slices.ContainsFunc(line.deliveries, func(d jobapi.Delivery) bool { return d.NeedsCheck })) {
		may, err := j.withhold(ctx, line.deliveries, reads)
		line.queued = err != nil
		if err == nil {
			line.deliveries = may
		}
	}
	left := o.deliverDirectly(ctx, line)
	j.outbox.delivered.Add(uint64(len(line.deliveries)))
	for len(left) > 0 {
		some := nextBatch(left, jobapi.DeliveryCount)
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

// deliverDirectly delivers batches until one fails or DeliveryTimeout has passed, and returns the remainder.
func (o *OutboxRun) deliverDirectly(ctx context.Context, line *targetBatch) (left []jobapi.Delivery) {
	j, left := o.Jobs, line.deliveries
	shard, began := j.all.ShardOf(line.to).ID, j.Replica.Clock.Base.Now()
	for len(left) > 0 && !line.queued && !o.down.is(shard, j.Replica.Clock.Base.Now()) && j.Replica.Clock.Base.Now().Sub(began) < DeliveryTimeout {
		some := nextBatch(left, jobapi.DeliveryCount)
		if err := j.deliverBatch(ctx, line.to, some); err != nil {
			if isShardFailure(err) {
				o.down.note(shard, j.Replica.Clock.Base.Now())
			}
			j.Replica.Host.Log.Warn("delivery failed; queueing it for retry", "shard", j.Replica.ID, "target", line.to, "error", err)
			return left
		}
		if !some[0].Early {
			j.all.Outbox.given.Add(float64(len(some)))
		}
		left = left[len(some):]
	}
	return left
}

// isShardFailure reports whether err is a failure of the target's shard, such as unavailability, overload or a full disk,
// rather than of the target itself.
func isShardFailure(err error) bool {
	return errors.Is(err, base.ErrUnavailable) || errors.Is(err, base.ErrOverloaded) || errors.Is(err, base.ErrReadOnly) || errors.Is(err, base.ErrOutcomeUnknown) ||
		errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
}

// nextBatch returns the longest prefix that fits in one transaction. It ends at an event boundary, the granularity of a
// high-water mark, unless the first event alone is too large.
func nextBatch(deliveries []jobapi.Delivery, most int) []jobapi.Delivery {
	size, whole := 0, 0
	for i := range deliveries {
		if size += deliveries[i].Size(); i > 0 && (i >= most || size > deliveryBytes) {
			return deliveries[:cmp.Or(whole, i)]
		}
		if !deliveries[i].More {
			whole = i + 1
		}
	}
	return deliveries
}

// errMoved means that another leader has advanced the cursor.
var errMoved = errors.New("cluster: another leader advanced the outbox cursor")

// storeCursor stores the cursor. It owns o.version until its result has been received.
func (o *OutboxRun) storeCursor(ctx context.Context, to jobapi.EventID) error {
	key := o.cursorKey()
	version := o.version
	_, err := o.Jobs.all.UpdateIn(ctx, o.Jobs.Replica.Shard, key.Subject, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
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
			Writes: []record.Write{{Key: key, Version: version, Body: appendEventID(nil, to)}},
		}, nil
	})
	if err == nil {
		o.version = version
	}
	return err
}

// Trim deletes delivered events that are older than Outbox.Keep.
func (o *OutboxRun) Trim(ctx context.Context) error {
	j := o.Jobs
	keep := j.all.config.Outbox.Keep
	if keep == 0 {
		keep = jobapi.DefaultKeep
	}
	oldest := j.Replica.Clock.Now().Add(-keep).UnixMicro()
	view, err := requests.LocalView(ctx, j.Replica)
	if err != nil {
		return err
	}
	defer view.Close()
	floor, looked := uint64(0), 0
	for e, err := range EventsAfter(view, j.Replica.ID, jobapi.EventID{}) {
		if err != nil {
			return err
		}
		if looked++; e.Time >= oldest || e.After(o.cursor) && originOf(e.EventID) == e.EventID || looked > trimScanLimit {
			floor = min(floor, e.Index-1) // after a merge an older event may have the same index
			break
		}
		floor = e.Index
	}
	if floor == 0 {
		return nil
	}
	_, err = j.Replica.Shard.Propose(ctx, record.Command{Kind: record.KindTrim, Floor: floor})
	return err
}

func appendEventID(b []byte, at jobapi.EventID) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(b, at.Index), uint64(at.Ordinal))
}

// decodeEventID is the inverse of appendEventID. Empty input means the position before the first event.
func decodeEventID(b []byte) (at jobapi.EventID, err error) {
	if len(b) == 0 {
		return jobapi.EventID{Ordinal: -1}, nil
	}
	index, n := binary.Uvarint(b)
	if n <= 0 {
		return at, fmt.Errorf("%w: place of an event", record.ErrCorrupt)
	}
	ordinal, m := binary.Uvarint(b[n:])
	if m <= 0 || n+m != len(b) {
		return at, fmt.Errorf("%w: place of an event", record.ErrCorrupt)
	}
	return jobapi.EventID{Index: index, Ordinal: int(ordinal)}, nil
}
