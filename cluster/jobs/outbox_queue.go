package jobs

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"vertebra/cluster/shard"
	"vertebra/storage/record"
)

const (
	// targetFirst and targetMost are how long a target rests that does not take its
	// deliveries, doubled each time, by the cluster's clock; TargetSoon is the most when it is
	// its shard that cannot be reached.
	targetFirst = time.Second
	// TargetSoon is after what time a target that failed once is tried again.
	TargetSoon = 5 * time.Second
	targetMost = 10 * time.Minute
	// TargetPatience is for how long a delivery is tried before it is a dead letter, where it is its
	// target that does not take it.
	TargetPatience = 72 * time.Hour
	// StuckTries is how often one after the other a delivery that has waited so long may fail for what looks like its
	// shard, while that makes other changes. One that has just come back may be slow for a while.
	StuckTries = 100
	// MaxBuried is how many dead letters a shard keeps of one target: as many as operators are
	// shown. Somebody may have subscribed with a mailbox that there is not, for ever.
	MaxBuried = 1000
)

// target is one that the shard cannot deliver to now. Its record is there for as long as
// its queue is not empty, and comes due when it is to be tried again: the queue is worked
// off by a timer's task.
type target struct {
	To    string `json:"to"`
	Tries int    `json:"tries"`
	// Most is how many are given at once: half as many after some that cannot be taken, or not
	// together, or not in time, and twice as many after some that were. 0 is DeliveryCount.
	Most int `json:"most,omitempty"`
	// Single is how builds before Most wrote 1.
	Single bool `json:"single,omitempty"`
	// Stuck counts the last tries in a row that failed with errStuckAlone.
	Stuck int `json:"stuck,omitempty"`
	// Due is when it is tried again, in microseconds.
	Due int64 `json:"due"`
	// Behind are the subjects of the queues that the shard had for the target before a split, and that shards had which it has
	// absorbed. Nothing is given until those are gone.
	Behind []string `json:"behind,omitempty"`
}

// QueuedDelivery is a delivery that waits.
type QueuedDelivery struct {
	Delivery
	// Since is when it began to wait, in microseconds.
	Since int64 `json:"since"`
	// Reason is why it was given up; a dead letter's.
	Reason string `json:"reason,omitempty"`

	written uint64 // the log index of its record
}

// TargetKey is where a shard keeps that it cannot deliver to a target, with the queue
// beside it, in the same subject.
func TargetKey(of shard.Claim, to record.Subject) record.Key {
	sum := sha256.Sum256([]byte(to))
	return record.Key{Subject: of.Own(hex.EncodeToString(sum[:16])), Table: record.OutboxTargets}
}

// PlaceRest is the place of an event's nth delivery as a key: in log order.
func PlaceRest(at EventID, nth int) string {
	b := binary.BigEndian.AppendUint64(nil, at.Index)
	b = binary.BigEndian.AppendUint32(b, uint32(at.Ordinal))
	return string(binary.BigEndian.AppendUint16(b, uint16(nth)))
}

func (t target) write(key record.Key, version uint64) (record.Write, error) {
	body, err := json.Marshal(t)
	return record.Write{
		Key: key, Version: version, Body: body, Postings: []record.Posting{record.Due(time.UnixMicro(t.Due))},
	}, err
}

// enqueue has deliveries wait for their target, behind those that do already. Written
// again, by a round that is done again, they stand in the same places. It returns the log index from which on
// the queue has them.
func (j *jobs) enqueue(ctx context.Context, line *outboxLine, deliveries []Delivery) (at uint64, err error) {
	key, to := line.queue, line.to
	rests := make([]string, len(deliveries))
	for i, d := range deliveries {
		rests[i] = PlaceRest(d.Event, d.nth)
	}
	decided, err := j.Shard.Decide(ctx, key.Subject, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
		return Queueing(v, key, string(to), j.Clock.Now(), targetFirst, rests, deliveries)
	})
	return decided.Position.Of(j.ID).Index, err
}

// Queueing is the rule of enqueue. A target that nothing waits for is tried after a while.
func Queueing(v record.Reader, key record.Key, to string, now time.Time, after time.Duration, rests []string, deliveries []Delivery) (record.Mutation, error) {
	of, version, err := readTarget(v, key)
	if err != nil {
		return record.Mutation{}, err
	}
	next := version + 1
	if version == 0 {
		of = target{To: to, Due: now.Add(after).UnixMicro()}
		next = uint64(now.UnixMicro()) // or a late decision on a queue that was emptied would hold for this one
	}
	state, err := of.write(key, next)
	m := record.Mutation{Reads: []record.Read{{Key: key, Version: version}}, Writes: []record.Write{state}}
	for i, d := range deliveries {
		waits := record.Key{Subject: key.Subject, Table: record.OutboxQueue, Rest: rests[i]}
		there, found, err := v.Get(waits)
		if err != nil {
			return record.Mutation{}, err
		}
		if found && !d.Again { // what is to be given again stays so
			was, err := readDelivery(there)
			if err != nil {
				return record.Mutation{}, err
			}
			d.Again = was.Again
		}
		body, err := json.Marshal(QueuedDelivery{Delivery: d, Since: now.UnixMicro()})
		if err != nil {
			return record.Mutation{}, err
		}
		m.Writes = append(m.Writes, record.Write{Key: waits, Version: 1, Body: body})
	}
	return m, err
}

func readTarget(v record.Reader, key record.Key) (of target, version uint64, err error) {
	found, there, err := v.Get(key)
	if err != nil || !there {
		return of, 0, err
	}
	if err := json.Unmarshal(found.Body, &of); err != nil {
		return of, 0, fmt.Errorf("%w: target: %w", record.ErrCorrupt, err)
	}
	if of.Most = cmp.Or(of.Most, DeliveryCount); of.Single {
		of.Most, of.Single = 1, false
	}
	return of, found.Version, nil
}

func readDelivery(found record.Record) (d QueuedDelivery, err error) {
	if err := json.Unmarshal(found.Body, &d); err != nil {
		return d, fmt.Errorf("%w: queued delivery: %w", record.ErrCorrupt, err)
	}
	d.written = found.Index
	return d, nil
}

// Waiting is what a look into a queue found.
type Waiting struct {
	Keys       []record.Key
	Deliveries []QueuedDelivery
}

func (w Waiting) plain() []Delivery {
	all := make([]Delivery, len(w.Deliveries))
	for i, d := range w.Deliveries {
		all[i] = d.Delivery
	}
	return all
}

// ReadQueue returns the first of a queue, as many as one decision takes.
func ReadQueue(v record.Reader, key record.Key, to record.Subject, most int) (w Waiting, err error) {
	size := 0
	for found, err := range v.Scan(key.Subject, record.OutboxQueue) {
		if err != nil {
			return w, err
		}
		d, err := readDelivery(found)
		if err != nil {
			return w, err
		}
		d.To = to
		if n := len(w.Deliveries); n > 0 && w.Deliveries[n-1].Event == d.Event {
			w.Deliveries[n-1].More = true // builds before More did not write it
		}
		w.Keys, w.Deliveries = append(w.Keys, found.Key), append(w.Deliveries, d)
		if size += d.size(); len(w.Keys) > most || size > deliveryBytes {
			break
		}
	}
	n := len(portion(w.plain(), most))
	return Waiting{w.Keys[:n], w.Deliveries[:n]}, nil
}

// overdue reports whether the first has waited for as long as a target is given.
func (w Waiting) overdue(now time.Time) bool {
	return now.Sub(time.UnixMicro(w.Deliveries[0].Since)) > TargetPatience
}

// unchanged are those that are as they were. One that a replay wrote anew meanwhile is to be given again.
func (w Waiting) unchanged(v record.Reader) (same Waiting, err error) {
	for i, k := range w.Keys {
		now, there, err := v.Get(k)
		if err != nil {
			return same, err
		}
		if there && now.Index == w.Deliveries[i].written {
			same.Keys, same.Deliveries = append(same.Keys, k), append(same.Deliveries, w.Deliveries[i])
		}
	}
	return same, nil
}

// errStuckAlone: a single delivery failed again and again as if its target's shard could not be reached, and that
// made another change right after. It would hold up all behind it for good.
var errStuckAlone = errors.New("cluster: the target's shard makes changes, but not this one")

// WorkOff is the task of a target that comes due: it is given the first of its queue.
func (j *jobs) WorkOff(v record.Reader, key record.Key, _ time.Time) (Job, error) {
	of, _, err := readTarget(v, key)
	if err != nil {
		return nil, err
	}
	to := record.Subject(of.To)
	if len(of.Behind) > 0 {
		return j.awaitEarlier(record.Key{Subject: record.Subject(of.Behind[0]), Table: record.OutboxTargets}), nil
	}
	first, err := ReadQueue(v, key, to, of.Most)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context) TimerRule {
		var failed error
		if len(first.Keys) > 0 {
			failed = j.giveWaiting(ctx, to, first)
		}
		return func(v record.Reader, key record.Key, now time.Time) (record.Mutation, error) {
			return AfterGiving(v, key, now, first, failed)
		}
	}, nil
}

// awaitEarlier is the job of a queue that waits behind one from before a split or a merge: it looks whether that one is gone.
func (j *jobs) awaitEarlier(earlier record.Key) Job {
	return func(ctx context.Context) TimerRule {
		gone := false
		if view, err := j.all.View(ctx, earlier.Subject, shard.Freshness{}); err == nil {
			_, found, err := view.Get(earlier)
			gone = !found && err == nil
			view.Close()
		}
		return func(v record.Reader, key record.Key, now time.Time) (record.Mutation, error) {
			of, version, err := readTarget(v, key)
			if err != nil {
				return record.Mutation{}, err
			}
			of.Tries++
			of.Due = now.Add(min(targetFirst<<min(of.Tries-1, 16), TargetSoon)).UnixMicro()
			if gone {
				of.Behind = slices.DeleteFunc(of.Behind, func(queue string) bool { return queue == string(earlier.Subject) })
				of.Tries, of.Due = 0, now.UnixMicro()+1
			}
			state, err := of.write(key, version+1)
			return record.Mutation{Reads: []record.Read{{Key: key, Version: version}}, Writes: []record.Write{state}}, err
		}
	}
}

// giveWaiting gives a target the first of its queue.
func (j *jobs) giveWaiting(ctx context.Context, to record.Subject, first Waiting) error {
	// A target that is new to this node would be none, and what waits for it be given up.
	if err := j.all.AwaitControl(ctx); err != nil {
		return err
	}
	left, err := j.withhold(ctx, first.plain())
	if err != nil || len(left) == 0 {
		return err
	}
	err = j.give(ctx, to, left)
	if len(first.Keys) == 1 && isNobodys(err) && first.overdue(j.Clock.Now()) && j.touch(ctx, to) == nil {
		return fmt.Errorf("%w: %w", errStuckAlone, err)
	}
	return err
}

// AfterGiving writes down what came of giving the first of a queue to its target.
func AfterGiving(v record.Reader, key record.Key, now time.Time, given Waiting, failed error) (record.Mutation, error) {
	of, version, err := readTarget(v, key)
	if err != nil {
		return record.Mutation{}, err
	}
	var m record.Mutation
	over := failed == nil
	none := errors.Is(failed, ErrNoneDeliverable)
	if of.Stuck++; !errors.Is(failed, errStuckAlone) {
		of.Stuck = 0
	}
	hopeless := !over && (none || errors.Is(failed, ErrUndeliverable) || errors.Is(failed, record.ErrTooLarge) ||
		of.Stuck >= StuckTries || !isNobodys(failed) && given.overdue(now))
	tried := len(given.Keys)
	if given, err = given.unchanged(v); err != nil {
		return m, err
	}
	switch {
	case failed == nil:
		of.Tries, of.Most = 0, min(2*of.Most, DeliveryCount)
		for _, k := range given.Keys {
			m.Writes = append(m.Writes, record.Write{Key: k})
		}
	case tried > 1 && !none && (hopeless || isNobodys(failed)):
		of.Most, over = tried/2, hopeless
	case hopeless:
		if over = true; none {
			of.Most = DeliveryCount
		}
		if m, err = Buried(v, key.Subject, given, failed); err != nil {
			return m, err
		}
	}
	of.Tries++
	most := targetMost
	if isNobodys(failed) {
		most = TargetSoon
	}
	of.Due = now.Add(min(targetFirst<<min(of.Tries-1, 16), most)).UnixMicro()
	if over {
		of.Tries, of.Stuck, of.Due = 0, 0, now.UnixMicro()+1
	}
	// What was given goes with this mutation, so the queue is empty when it has nothing else.
	empty, err := emptiedBy(v, key, m)
	if err != nil {
		return m, err
	}
	state := record.Write{Key: key}
	if !empty || len(of.Behind) > 0 { // a merge may have come between
		if state, err = of.write(key, version+1); err != nil {
			return m, err
		}
	}
	m.Reads = append(m.Reads, record.Read{Key: key, Version: version})
	m.Writes = append(m.Writes, state)
	return m, nil
}

// Buried makes dead letters of deliveries. The oldest of the target go where they are too many.
func Buried(v record.Reader, queue record.Subject, given Waiting, failed error) (m record.Mutation, err error) {
	var before []record.Read
	for found, err := range v.Scan(queue, record.DeadLetters) {
		if err != nil {
			return m, err
		}
		if !slices.ContainsFunc(given.Keys, func(k record.Key) bool { return k.Rest == found.Key.Rest }) { // it was replayed
			before = append(before, record.Read{Key: found.Key, Version: found.Version})
		}
	}
	// Builds that kept them all left more than one mutation can take away.
	over := min(max(len(before)+len(given.Keys)-MaxBuried, 0), DeliveryCount)
	for _, oldest := range before[:over] {
		m.Reads, m.Writes = append(m.Reads, oldest), append(m.Writes, record.Write{Key: oldest.Key})
	}
	for i, d := range given.Deliveries {
		d.Reason = failed.Error()
		body, err := json.Marshal(struct {
			QueuedDelivery
			To string `json:"to"`
		}{d, string(d.To)})
		if err != nil {
			return m, err
		}
		k := given.Keys[i]
		m.Writes = append(m.Writes, record.Write{Key: k}, record.Write{
			Key: record.Key{Subject: k.Subject, Table: record.DeadLetters, Rest: k.Rest}, Version: 1, Body: body,
		})
	}
	return m, nil
}

// emptiedBy reports whether nothing of a queue is left after a mutation.
func emptiedBy(v record.Reader, key record.Key, m record.Mutation) (bool, error) {
	gone := map[string]bool{}
	for i := range m.Writes {
		if w := &m.Writes[i]; w.Version == 0 && w.Key.Table == record.OutboxQueue {
			gone[w.Key.Rest] = true
		}
	}
	for found, err := range v.Scan(key.Subject, record.OutboxQueue) {
		if err != nil || !gone[found.Key.Rest] {
			return false, err
		}
	}
	return true, nil
}
