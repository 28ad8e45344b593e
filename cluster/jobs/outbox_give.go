package jobs

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"vertebra/cluster/shard"
	"vertebra/storage/record"
)

// markKey is where a target keeps what of a shard's events it has been given. Its
// deliveries of one shard come in log order, so one place says it all, for ever.
func markKey(to record.Subject, of shard.ShardID) record.Key {
	return record.Key{Subject: to, Table: record.OutboxMarks, Rest: string(binary.BigEndian.AppendUint16(nil, uint16(of)))}
}

// withheldAge is how old a record may be by which a delivery is withheld: what is led here is as it is now, and
// a leader elsewhere is not asked for each delivery.
const withheldAge = time.Second

// withhold returns those of deliveries that may be given still.
func (j *jobs) withhold(ctx context.Context, deliveries []Delivery) (left []Delivery, err error) {
	withheld := j.all.config.Outbox.Withheld
	if withheld == nil {
		return deliveries, nil
	}
	ctx, cancel := context.WithTimeout(ctx, DeliveryPatience)
	defer cancel()
	var fresh shard.Freshness
	get := func(key record.Key) (record.Record, error) {
		view, err := j.all.View(ctx, key.Subject, fresh)
		if err != nil {
			return record.Record{}, err
		}
		defer view.Close()
		found, _, err := view.Get(key)
		found.Attributes, found.Body = slices.Clone(found.Attributes), slices.Clone(found.Body) // they outlive the view
		return found, err
	}
	for _, d := range deliveries {
		if fresh = (shard.Freshness{Level: shard.Bounded, MaxAge: withheldAge}); d.Unjudged {
			fresh = shard.Freshness{}
		}
		gone, err := withheld(d, get)
		if err != nil {
			return nil, fmt.Errorf("judging a delivery again: %w", err)
		}
		if !gone {
			left = append(left, d)
		}
	}
	return left, nil
}

// give has deliveries decided in the target's shard. Those that it has been given before
// are left out.
func (j *jobs) give(ctx context.Context, to record.Subject, deliveries []Delivery) error {
	ctx, cancel := context.WithTimeout(ctx, DeliveryPatience)
	defer cancel()
	// Shards do not wait for each other in a mailbox's line: what they append does not clash.
	_, err := j.all.ShardOf(to).DecideAside(ctx, to, func(v record.Reader) (record.Mutation, error) {
		key := markKey(to, j.ID)
		if first := slices.IndexFunc(deliveries, func(d Delivery) bool { return !d.Again }); first >= 0 && j.claim().Generation > 0 {
			key = markKey(to, deliveries[first].Event.Shard) // a queue from before a split has the events of the shard that was split
		}
		mark, _, err := v.Get(key)
		if err != nil {
			return record.Mutation{}, err
		}
		at, err := cutPlace(mark.Body)
		if err != nil {
			return record.Mutation{}, err
		}
		fresh := slices.DeleteFunc(slices.Clone(deliveries), func(d Delivery) bool { return !d.Again && !d.Event.after(at) })
		if len(fresh) == 0 {
			return record.Mutation{}, nil
		}
		m, err := j.all.config.Outbox.Deliver(v, to, fresh, j.Clock.Now())
		if err != nil || m.IsZero() {
			return record.Mutation{}, err
		}
		for _, d := range fresh { // one that is sent again may be ahead of others that are still to come
			if !d.More && !d.Again && d.Event.after(at) {
				at = d.Event
			}
		}
		return marked(m, key, mark.Version, at), nil
	})
	if err != nil {
		return fmt.Errorf("delivering: %w", err)
	}
	return nil
}

// touch has a target's mark written as it is: whether its shard makes changes.
func (j *jobs) touch(ctx context.Context, to record.Subject) error {
	ctx, cancel := context.WithTimeout(ctx, DeliveryPatience)
	defer cancel()
	_, err := j.all.ShardOf(to).DecideAside(ctx, to, func(v record.Reader) (record.Mutation, error) {
		key := markKey(to, j.ID)
		mark, _, err := v.Get(key)
		if err != nil {
			return record.Mutation{}, err
		}
		at, err := cutPlace(mark.Body)
		return marked(record.Mutation{Subject: to}, key, mark.Version, at), err
	})
	return err
}

// marked adds to a delivery's mutation that it was made.
func marked(m record.Mutation, key record.Key, version uint64, at EventID) record.Mutation {
	m.Reads = append(slices.Clip(m.Reads), record.Read{Key: key, Version: version})
	m.Writes = append(slices.Clip(m.Writes), record.Write{Key: key, Version: version + 1, Body: appendPlace(nil, at)})
	return m
}
