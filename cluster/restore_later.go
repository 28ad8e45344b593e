package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"vertebra/cluster/backup/archive"
	"vertebra/cluster/folder"
	"vertebra/storage"
	"vertebra/storage/record"
)

// Later is how a restore to an earlier moment treats what came after it. The shards of a later moment are restored too, one at a
// time into a scratch store, and compared with those that stay. Reading the log alone would be cheaper, but the log has changes
// that were refused, and it has gaps where a shard was copied anew.
type Later struct {
	// Moment is of the same cluster.
	Moment archive.Moment
	// Tables are those that are compared.
	Tables []Compared
}

// Compared is a table whose changes since the restored moment are counted.
type Compared struct {
	Table record.Table
	// Again, where it is not nil, decides what of a change is made again. later is the record at the later moment; its version is
	// 0 where it was deleted, which is noticed in the control group only. It must change nothing when it is asked a second time.
	Again func(restored record.Reader, later record.Record) (record.Mutation, error)
	// Changed and MadeAgain are set by Restore.
	Changed, MadeAgain int
}

// clocksApart is far more than the clocks of two leaders may differ.
const clocksApart = time.Hour

// compareLater goes through the later moment.
func (r Restoration) compareLater(ctx context.Context, chains []archive.Contents, states []*storage.Shard) error {
	for i, chain := range chains {
		err := folder.WithScratch(r.FS, r.Dir, r.Keys, func(scratch *storage.Store) error {
			return readShard(ctx, scratch, chain, r.Later.Moment.Cut.Shards[i], func(later *storage.View) error {
				for j := range r.Later.Tables {
					if err := r.compare(ctx, &r.Later.Tables[j], later, states, i == 0); err != nil {
						return err
					}
				}
				return nil
			})
		})
		if err != nil {
			return fmt.Errorf("shard %d as it was at %s: %w", r.Later.Moment.Cut.Shards[i].Shard, archive.Stamp(r.Later.Moment.Cut.Time), err)
		}
	}
	return nil
}

// compare holds one table of one later shard against the restored shards, whose slots may be cut in another way.
func (r Restoration) compare(ctx context.Context, c *Compared, later *storage.View, states []*storage.Shard, control bool) error {
	cuts, old := r.Moment.Cut.Shards, r.Moment.Cut.Time.Add(-clocksApart).UnixMicro()
	records := []iter.Seq2[record.Record, error]{later.Records(c.Table, later.Bounds().Low, later.Bounds().High)}
	if control {
		restored, err := states[0].View(states[0].AppliedIndex())
		if err != nil {
			return err
		}
		defer restored.Close()
		records = append(records, deleted(c.Table, restored, later))
	}
	for _, some := range records {
		for now, err := range some {
			if err = errors.Join(err, ctx.Err()); err != nil {
				return err
			}
			if now.Version != 0 && now.Time < old {
				continue
			}
			slot := now.Key.Subject.Slot()
			at := slices.IndexFunc(cuts, func(s archive.ShardCut) bool { return s.Low <= slot && slot <= s.High })
			if at < 0 {
				return fmt.Errorf("%w: the cut has no shard with slot %d", archive.ErrDamaged, slot)
			}
			made, err := changeBehind(states[at], cuts[at], func(restored *storage.View) (record.Mutation, error) {
				was, _, err := restored.Get(now.Key)
				if err != nil || was.Version == now.Version && was.Time == now.Time && bytes.Equal(was.Body, now.Body) {
					return record.Mutation{}, err
				}
				if c.Changed++; c.Again == nil {
					return record.Mutation{}, nil
				}
				return c.Again(restored, now)
			})
			if err != nil {
				return err
			}
			if made {
				c.MadeAgain++
			}
		}
	}
	return nil
}

// deleted yields the keys of the control group that one view has and a later one lacks.
func deleted(table record.Table, before, later *storage.View) iter.Seq2[record.Record, error] {
	return func(yield func(record.Record, error) bool) {
		for was, err := range before.Records(table, record.ControlSlot, record.ControlSlot) {
			var stays bool
			if err == nil {
				_, stays, err = later.Get(was.Key)
			}
			if (err != nil || !stays) && !yield(record.Record{Key: was.Key}, err) {
				return
			}
		}
	}
}
