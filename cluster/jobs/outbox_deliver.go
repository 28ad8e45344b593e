package jobs

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/cluster/requests"
	"vertebra/storage/record"
)

// markKey returns the key of a target's high-water mark for one shard's events. Deliveries arrive in log order, so one
// position is enough for deduplication.
func markKey(to record.Subject, of base.ShardID) record.Key {
	return record.Key{Subject: to, Table: record.OutboxMarks, Rest: string(binary.BigEndian.AppendUint16(nil, uint16(of)))}
}

// withheldAge is the staleness allowed for reads by Outbox.Withheld. It avoids contacting a remote leader for each
// delivery.
const withheldAge = time.Second

// recentReads maps a record.Key to its record, so that the deliveries of one round read each patient once.
type recentReads struct{ sync.Map }

// withhold returns the deliveries that are still permitted.
func (j *jobs) withhold(ctx context.Context, deliveries []jobapi.Delivery, reads *recentReads) (left []jobapi.Delivery, err error) {
	withheld := j.all.config.Outbox.Withheld
	if withheld == nil {
		return deliveries, nil
	}
	ctx, cancel := context.WithTimeout(ctx, DeliveryTimeout)
	defer cancel()
	var fresh base.Freshness
	get := func(key record.Key) (record.Record, error) {
		if found, ok := reads.Load(key); ok && fresh.Level == base.Bounded {
			return found.(record.Record), nil
		}
		view, err := j.all.View(ctx, key.Subject, fresh)
		if err != nil {
			return record.Record{}, err
		}
		defer view.Close()
		found, _, err := view.Get(key)
		found.Attributes, found.Body = slices.Clone(found.Attributes), slices.Clone(found.Body) // they outlive the view
		if err == nil {
			reads.Store(key, found)
		}
		return found, err
	}
	for _, d := range deliveries {
		fresh = base.Recent(withheldAge)
		if d.NeedsCheck {
			fresh = base.Freshness{}
		}
		gone, err := withheld(d, get)
		if err != nil {
			return nil, fmt.Errorf("rechecking a delivery: %w", err)
		}
		if !gone {
			left = append(left, d)
		}
	}
	return left, nil
}

// deliverBatch commits deliveries in the target's shard, skipping those that it has already received.
func (j *jobs) deliverBatch(ctx context.Context, to record.Subject, deliveries []jobapi.Delivery) error {
	ctx, cancel := context.WithTimeout(ctx, DeliveryTimeout)
	defer cancel()
	err := j.updateTarget(ctx, to, func(v record.Reader) (record.Mutation, error) {
		key := markKey(to, j.Replica.ID)
		if first := slices.IndexFunc(deliveries, func(d jobapi.Delivery) bool { return !d.Resent }); first >= 0 && j.claim().Generation > 0 {
			key = markKey(to, deliveries[first].Event.Shard) // a queue from before a split holds the parent's events
		}
		mark, _, err := v.Get(key)
		if err != nil {
			return record.Mutation{}, err
		}
		at, err := decodeEventID(mark.Body)
		if err != nil {
			return record.Mutation{}, err
		}
		fresh := slices.DeleteFunc(slices.Clone(deliveries), func(d jobapi.Delivery) bool { return !d.Resent && !d.Event.After(at) })
		if len(fresh) == 0 {
			return record.Mutation{}, nil
		}
		m, err := j.all.config.Outbox.Deliver(v, to, fresh, j.Replica.Clock.Now())
		if err != nil || m.IsZero() {
			return record.Mutation{}, err
		}
		for _, d := range fresh { // a resent delivery may be ahead of pending ones, so it must not advance the mark
			if !d.More && !d.Early && !d.Resent && d.Event.After(at) {
				at = d.Event
			}
		}
		return withHighWaterMark(m, key, mark.Version, at), nil
	})
	if err != nil {
		return fmt.Errorf("delivering: %w", err)
	}
	return nil
}

// updateTarget runs a transaction on a target. Deliveries from different shards do not conflict, so it is concurrent.
func (j *jobs) updateTarget(ctx context.Context, to record.Subject, rule base.TxnFunc) error {
	d := requests.Txn{Router: j.all.Router, Shard: j.all.ShardOf(to), Subject: to, Rule: rule, Concurrent: true}
	_, err := d.Run(ctx)
	return err
}

// touch rewrites a target's mark unchanged, to test whether its shard accepts writes.
func (j *jobs) touch(ctx context.Context, to record.Subject) error {
	ctx, cancel := context.WithTimeout(ctx, DeliveryTimeout)
	defer cancel()
	err := j.updateTarget(ctx, to, func(v record.Reader) (record.Mutation, error) {
		key := markKey(to, j.Replica.ID)
		mark, _, err := v.Get(key)
		if err != nil {
			return record.Mutation{}, err
		}
		at, err := decodeEventID(mark.Body)
		return withHighWaterMark(record.Mutation{Subject: to}, key, mark.Version, at), err
	})
	return err
}

// withHighWaterMark adds an update of the high-water mark to m.
func withHighWaterMark(m record.Mutation, key record.Key, version uint64, at jobapi.EventID) record.Mutation {
	m.Reads = append(slices.Clip(m.Reads), record.Read{Key: key, Version: version})
	m.Writes = append(slices.Clip(m.Writes), record.Write{Key: key, Version: version + 1, Body: appendEventID(nil, at)})
	return m
}
