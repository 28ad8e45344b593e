package shard

import (
	"context"
	"time"

	"vertebra/cluster/shard/readtrace"
)

// longLogWrite is the duration from which a write to the raft log counts as stalled on idle cores. A busy replica is
// nearly always writing, so shorter writes say nothing about what a request waits for.
const longLogWrite = 25 * time.Millisecond

// isStall reports whether a write to the raft log has taken too long for a healthy disk.
func (h *Host) isStall(took time.Duration) bool {
	return took >= longLogWrite && took >= longLogWrite+h.Disk.CPUDelay()
}

// logWait is a request's wait for a replica's log to advance. Any part of it during which the replica's disk is stalled
// counts as [readtrace.Disk].
type logWait struct {
	readtrace.Wait
	replica *Replica
	// stalled is the replica's time in stalls before the wait, assuming that the write in progress is one.
	stalled time.Duration
}

func (r *Replica) beginLogWait(ctx context.Context, cause readtrace.Cause) logWait {
	w := logWait{Wait: readtrace.Begin(ctx, cause), replica: r}
	if w.IsTraced() {
		w.stalled = time.Duration(r.activity.stalled.Load())
		writing, _ := r.DiskWaits(r.Clock.Base.Now())
		w.stalled += writing
	}
	return w
}

func (w logWait) end() {
	if !w.IsTraced() {
		return
	}
	r := w.replica
	writing, _ := r.DiskWaits(r.Clock.Base.Now())
	stalled := time.Duration(r.activity.stalled.Load())
	if r.Host.isStall(writing) {
		stalled += writing
	}
	w.Reassign(readtrace.Disk, stalled-w.stalled)
	w.End()
}

// awaitVisible waits until an index is visible, and records any wait in the trace of ctx.
func (r *Replica) awaitVisible(ctx context.Context, index uint64, cause readtrace.Cause) error {
	if r.Visible.Load() >= index {
		return nil
	}
	defer r.beginLogWait(ctx, cause).end()
	return r.Visible.Wait(ctx, index)
}
