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

	"vertebra/cluster/base"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/cluster/shard"
	"vertebra/consensus/pacing"
	"vertebra/storage"
	"vertebra/storage/record"
)

const (
	// minTargetBackoff and maxTargetBackoff bound the exponential backoff for a failing target, in cluster time.
	minTargetBackoff = time.Second
	// MaxShardBackoff is the maximum backoff if the failure lies with the target's shard.
	MaxShardBackoff  = 5 * time.Second
	maxTargetBackoff = 10 * time.Minute
	// MaxRetryAge is how long a delivery that its target rejects is retried before it is dead-lettered.
	MaxRetryAge = 72 * time.Hour
	// StuckTries is the number of consecutive errStuckAlone failures after which a delivery is dead-lettered. It is
	// high because a shard that has just recovered may be slow.
	StuckTries = 100
)

// target is the stored retry state of a target's queue. It exists while the queue is not empty, and its timer triggers
// the next attempt.
type target struct {
	To    string `json:"to"`
	Tries int    `json:"tries"`
	// Most is the batch size. It is halved when a batch is undeliverable, too large or too slow, and doubled on
	// success. 0 means DeliveryCount.
	Most int `json:"most,omitempty"`
	// Single is how older releases stored a batch size of 1.
	Single bool `json:"single,omitempty"`
	// Stuck counts consecutive errStuckAlone failures.
	Stuck int `json:"stuck,omitempty"`
	// Due is the time of the next attempt, in Unix microseconds.
	Due int64 `json:"due"`
	// Behind lists the subjects of the target's queues from before a split or merge, which must drain before this one
	// starts.
	Behind []string `json:"behind,omitempty"`
}

// TargetKey returns the key of a shard's retry state for a target. The queued deliveries have the same subject.
func TargetKey(of shard.Claim, to record.Subject) record.Key {
	sum := sha256.Sum256([]byte(to))
	return record.Key{Subject: of.InternalSubject(hex.EncodeToString(sum[:16])), Table: record.OutboxTargets}
}

// QueueKeySuffix returns the key suffix for an event's nth delivery. The keys sort in log order.
func QueueKeySuffix(at jobapi.EventID, nth int) string {
	b := binary.BigEndian.AppendUint64(nil, at.Index)
	b = storage.AppendOrdinal(b, uint64(at.Ordinal))
	return string(binary.BigEndian.AppendUint16(b, uint16(nth)))
}

func (t target) write(key record.Key, version uint64) (record.Write, error) {
	body, err := json.Marshal(t)
	return record.Write{
		Key: key, Version: version, Body: body, Postings: []record.Posting{record.Due(time.UnixMicro(t.Due))},
	}, err
}

// enqueue adds deliveries to their target's queue and returns the log index of the write. It is idempotent, because the
// keys are derived from the event IDs.
func (j *jobs) enqueue(ctx context.Context, line *targetBatch, deliveries []jobapi.Delivery) (at uint64, err error) {
	key, to := line.queue, line.to
	rests := make([]string, len(deliveries))
	for i, d := range deliveries {
		rests[i] = QueueKeySuffix(d.Event, d.Nth)
	}
	decided, err := j.all.UpdateIn(ctx, j.Replica.Shard, key.Subject, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
		return EnqueueMutation(v, key, string(to), j.Replica.Clock.Now(), minTargetBackoff, rests, deliveries)
	})
	return decided.Position.Of(j.Replica.ID).Index, err
}

// EnqueueMutation builds the mutation that queues deliveries. For a new queue, it schedules the first attempt after the given
// delay. A resent delivery replaces its dead letter.
func EnqueueMutation(v record.Reader, key record.Key, to string, now time.Time, after time.Duration, rests []string, deliveries []jobapi.Delivery) (record.Mutation, error) {
	of, version, err := readTarget(v, key)
	if err != nil {
		return record.Mutation{}, err
	}
	next := version + 1
	if version == 0 {
		of = target{To: to, Due: now.Add(after).UnixMicro()}
		next = uint64(now.UnixMicro()) // never reuse a version, or a late transaction on the previous queue could commit
	}
	state, err := of.write(key, next)
	m := record.Mutation{Reads: []record.Read{{Key: key, Version: version}}, Writes: []record.Write{state}}
	for i, d := range deliveries {
		waits := record.Key{Subject: key.Subject, Table: record.OutboxQueue, Rest: rests[i]}
		there, found, err := v.Get(waits)
		if err != nil {
			return record.Mutation{}, err
		}
		if found && !d.Resent { // preserve the resend flag
			was, err := readDelivery(there)
			if err != nil {
				return record.Mutation{}, err
			}
			d.Resent = was.Resent
		}
		body, err := json.Marshal(jobapi.QueuedDelivery{Delivery: d, Since: now.UnixMicro()})
		if err != nil {
			return record.Mutation{}, err
		}
		m.Writes = append(m.Writes, record.Write{Key: waits, Version: 1, Body: body})
		if d.Resent {
			letter := record.Key{Subject: key.Subject, Table: record.DeadLetters, Rest: rests[i]}
			m.Writes = append(m.Writes, record.Write{Key: letter})
		}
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
	of.Most = cmp.Or(of.Most, jobapi.DeliveryCount)
	if of.Single {
		of.Most, of.Single = 1, false
	}
	return of, found.Version, nil
}

func readDelivery(found record.Record) (d jobapi.QueuedDelivery, err error) {
	if err := json.Unmarshal(found.Body, &d); err != nil {
		return d, fmt.Errorf("%w: queued delivery: %w", record.ErrCorrupt, err)
	}
	d.Written = found.Index
	return d, nil
}

// QueueBatch is a batch read from the head of a queue.
type QueueBatch struct {
	Keys       []record.Key
	Deliveries []jobapi.QueuedDelivery
}

func (w QueueBatch) plain() []jobapi.Delivery {
	all := make([]jobapi.Delivery, len(w.Deliveries))
	for i, d := range w.Deliveries {
		all[i] = d.Delivery
	}
	return all
}

// ReadQueue returns the first batch of a queue, with at most the given number of deliveries.
func ReadQueue(v record.Reader, key record.Key, to record.Subject, most int) (w QueueBatch, err error) {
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
			w.Deliveries[n-1].More = true // older releases did not store More
		}
		w.Keys, w.Deliveries = append(w.Keys, found.Key), append(w.Deliveries, d)
		if size += d.Size(); len(w.Keys) > most || size > deliveryBytes {
			break
		}
	}
	n := len(nextBatch(w.plain(), most))
	return QueueBatch{w.Keys[:n], w.Deliveries[:n]}, nil
}

// overdue reports whether the first delivery has been queued for longer than MaxRetryAge.
func (w QueueBatch) overdue(now time.Time) bool {
	return now.Sub(time.UnixMicro(w.Deliveries[0].Since)) > MaxRetryAge
}

// unchanged returns the deliveries that have not been rewritten since they were read. One rewritten by a replay must
// stay queued.
func (w QueueBatch) unchanged(v record.Reader) (same QueueBatch, err error) {
	for i, k := range w.Keys {
		now, there, err := v.Get(k)
		if err != nil {
			return same, err
		}
		if there && now.Index == w.Deliveries[i].Written {
			same.Keys, same.Deliveries = append(same.Keys, k), append(same.Deliveries, w.Deliveries[i])
		}
	}
	return same, nil
}

// errStuckAlone means that an overdue delivery failed as if its target's shard were unavailable, yet that shard
// accepted another write. Such a delivery could otherwise block its queue forever.
var errStuckAlone = errors.New("cluster: the target's shard makes changes, but not this one")

// RetryQueued is the TimerTask that delivers the first batch of a target's queue.
func (j *jobs) RetryQueued(v record.Reader, key record.Key, _ time.Time) (jobapi.Job, error) {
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
	return func(ctx context.Context) jobapi.TimerFunc {
		var failed error
		if len(first.Keys) > 0 {
			failed = j.deliverQueued(ctx, to, first)
		}
		return func(v record.Reader, key record.Key, now time.Time) (record.Mutation, error) {
			return RecordAttempt(v, key, now, first, failed)
		}
	}, nil
}

// awaitEarlier returns a job that checks whether a queue from before a split or merge has drained.
func (j *jobs) awaitEarlier(earlier record.Key) jobapi.Job {
	return func(ctx context.Context) jobapi.TimerFunc {
		gone := false
		if view, err := j.all.View(ctx, earlier.Subject, base.Freshness{}); err == nil {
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
			of.Due = now.Add(pacing.Backoff(minTargetBackoff, MaxShardBackoff, of.Tries-1)).UnixMicro()
			if gone {
				of.Behind = slices.DeleteFunc(of.Behind, func(queue string) bool { return queue == string(earlier.Subject) })
				of.Tries, of.Due = 0, now.UnixMicro()+1
			}
			state, err := of.write(key, version+1)
			return record.Mutation{Reads: []record.Read{{Key: key, Version: version}}, Writes: []record.Write{state}}, err
		}
	}
}

// deliverQueued delivers the first batch of a queue.
func (j *jobs) deliverQueued(ctx context.Context, to record.Subject, first QueueBatch) error {
	// With a stale cache, a new target would appear not to exist and its deliveries would be dead-lettered.
	if err := j.all.AwaitControl(ctx); err != nil {
		return err
	}
	left, err := j.withhold(ctx, first.plain(), &recentReads{})
	if err != nil || len(left) == 0 {
		return err
	}
	err = j.deliverBatch(ctx, to, left)
	if len(first.Keys) == 1 && isShardFailure(err) && first.overdue(j.Replica.Clock.Now()) && j.touch(ctx, to) == nil {
		return fmt.Errorf("%w: %w", errStuckAlone, err)
	}
	return err
}

// RecordAttempt builds the mutation that records a delivery attempt. It removes or dead-letters the batch, or schedules a
// retry.
func RecordAttempt(v record.Reader, key record.Key, now time.Time, given QueueBatch, failed error) (record.Mutation, error) {
	of, version, err := readTarget(v, key)
	if err != nil {
		return record.Mutation{}, err
	}
	var m record.Mutation
	over := failed == nil
	none := errors.Is(failed, jobapi.ErrNoneDeliverable)
	of.Stuck++
	if !errors.Is(failed, errStuckAlone) {
		of.Stuck = 0
	}
	hopeless := !over && (none || errors.Is(failed, jobapi.ErrUndeliverable) || errors.Is(failed, record.ErrTooLarge) ||
		of.Stuck >= StuckTries || !isShardFailure(failed) && given.overdue(now))
	tried := len(given.Keys)
	if given, err = given.unchanged(v); err != nil {
		return m, err
	}
	switch {
	case failed == nil:
		of.Tries, of.Most = 0, min(2*of.Most, jobapi.DeliveryCount)
		for _, k := range given.Keys {
			m.Writes = append(m.Writes, record.Write{Key: k})
		}
	case tried > 1 && !none && (hopeless || isShardFailure(failed)):
		of.Most, over = tried/2, hopeless
	case hopeless:
		over = true
		if none {
			of.Most = jobapi.DeliveryCount
		}
		if m, err = ToDeadLetters(v, key.Subject, given, failed, now); err != nil {
			return m, err
		}
	}
	of.Tries++
	most := maxTargetBackoff
	if isShardFailure(failed) {
		most = MaxShardBackoff
	}
	of.Due = now.Add(pacing.Backoff(minTargetBackoff, most, of.Tries-1)).UnixMicro()
	if over {
		of.Tries, of.Stuck, of.Due = 0, 0, now.UnixMicro()+1
	}
	// The view still contains the deliveries that m removes.
	empty, err := emptiedBy(v, key, m)
	if err != nil {
		return m, err
	}
	state := record.Write{Key: key}
	if !empty || len(of.Behind) > 0 { // a merge may have added a predecessor
		if state, err = of.write(key, version+1); err != nil {
			return m, err
		}
	}
	m.Reads = append(m.Reads, record.Read{Key: key, Version: version})
	m.Writes = append(m.Writes, state)
	return m, nil
}

// ToDeadLetters builds the mutation that moves deliveries from their queue to its dead letters.
func ToDeadLetters(
	v record.Reader, queue record.Subject, given QueueBatch, failed error, now time.Time,
) (m record.Mutation, err error) {
	letters := map[string]jobapi.QueuedDelivery{}
	for i, d := range given.Deliveries {
		d.Reason = failed.Error()
		letters[given.Keys[i].Rest] = d
	}
	m.Writes, err = jobapi.WriteDeadLetters(v, queue, letters, now)
	for _, key := range given.Keys {
		m.Writes = append(m.Writes, record.Write{Key: key})
	}
	return m, err
}

// emptiedBy reports whether m leaves the queue empty.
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
