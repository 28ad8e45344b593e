package expunge

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"vertebra/cluster/shard"
	"vertebra/consensus"
)

// prepared is the mark of a replica that needs nothing more in this pass.
const prepared = math.MaxUint64

// prepare performs steps 1 and 2 as far as it can, and returns the first thing that it must wait for, if any. marks has
// the log index that each replica had reached when the pass first found it current.
func (w *Worker) prepare(ctx context.Context, due batch, marks map[*shard.Replica]uint64) (first string) {
	if w.host.Disk.IsReadOnly() {
		return "disk space"
	}
	for _, s := range w.router.Shards() {
		r := s.Local()
		if r == nil || marks[r] == prepared {
			continue
		}
		if marks[r] == 0 && s.Serving() == r && r.ReadBarrier(ctx) == nil {
			marks[r] = r.Visible.Load()
		}
		obstacle, err := w.prepareReplica(ctx, r, due, marks[r])
		if err != nil {
			w.host.Log.Info("cannot trim the log after an erasure yet", "shard", r.ID, "error", err)
			obstacle = "a retry after an error, which its log shows"
		}
		if obstacle == "" {
			marks[r] = prepared
		} else if first == "" {
			first = fmt.Sprintf("%s (shard %d)", obstacle, r.ID)
		}
	}
	return first
}

// prepareReplica trims a replica's log once its state has nothing of the erased people, or returns what prevents that.
func (w *Worker) prepareReplica(ctx context.Context, r *shard.Replica, due batch, mark uint64) (string, error) {
	if mark == 0 {
		return "its replica to catch up with a leader", nil
	}
	events, eventsErr := hasEventsUntil(ctx, r, due.latest)
	garbage, garbageErr := r.State.HasGarbage(mark)
	switch err := errors.Join(eventsErr, garbageErr); {
	case err != nil:
		return "", err
	case r.State.Bounds().Folding(), r.State.Bounds().MergeTarget != 0:
		return "a merge of shards", nil
	case events:
		return "old events to be delivered and deleted", nil
	case garbage:
		return "garbage collection, which an unreachable replica or an export delays", nil
	case r.ID != 0 && !r.IsSearchable():
		return "the rebuild of its search index", nil
	case w.host.Store.CompactionBacklogged(): // trimming a log may flush the store
		return "other compactions", nil
	}
	if w.hasReplayedLog(r) { // the replica may have written to spans that an interrupted rewrite has passed
		if err := w.host.Store.ForgetRewrite(ctx); err != nil {
			return "", err
		}
	}
	err := r.TrimLog()
	switch {
	case errors.Is(err, consensus.ErrArchiveNeedsLog):
		return "the backup archive, which still needs the log", nil
	case errors.Is(err, consensus.ErrReplicaNeedsLog):
		return "a replica that still needs the log", nil
	}
	return "", err
}

// hasEventsUntil reports whether a replica's oldest event is from the given time or before.
func hasEventsUntil(ctx context.Context, r *shard.Replica, until time.Time) (bool, error) {
	view, _, err := r.StateView(ctx)
	if err != nil {
		return false, err
	}
	defer view.Close()
	for e, err := range view.Events(0) {
		return e.Time <= until.UnixMicro(), err
	}
	return false, nil
}

// hasReplayedLog reports whether a replica has a log from the very first entry, which a pass would have trimmed. A new
// replica receives that, with the erased people in it, if its leader has not finished its own pass.
func (w *Worker) hasReplayedLog(r *shard.Replica) bool {
	if r == nil || r.State.Floor() <= replayedFrom {
		return false
	}
	first, _, err := w.host.Store.Log(uint32(r.ID)).Bounds()
	return err == nil && first == replayedFrom
}

// replayedFrom is the index of a shard's first entry.
const replayedFrom = 1
