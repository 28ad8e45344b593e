package shard

import (
	"context"
	"errors"
	"time"

	"vertebra/cluster/admission"
	"vertebra/cluster/background"
	"vertebra/cluster/base"
	"vertebra/cluster/shard/readtrace"
)

// wait reports that a request blocks: to its trace, with the cause and whether another data centre is involved; to its
// span; to the admission queue, where a write gives up its place; and to the scheduler, where a job gives up its core.
type wait struct {
	// ctx is the context for the work that is awaited.
	ctx     context.Context
	replica *Replica
	server  string
	trace   readtrace.Wait
	span    Span
	job     background.Interval
	// forLog means that the replica's log is awaited, so stalls of its disk count as [readtrace.Disk]. stalled is the
	// time in stalls before the wait, assuming that the write in progress is one.
	forLog  bool
	stalled time.Duration
}

// beginWait starts a wait, which the caller must end. server is the awaited node, or "". r is the replica whose leader or
// log is awaited, or nil. The cause [readtrace.Unaccounted] encloses steps that report their own causes.
func beginWait(ctx context.Context, r *Replica, cause readtrace.Cause, server string) wait {
	w := wait{ctx: ctx, replica: r, server: server}
	if cause == readtrace.Confirmation && r != nil {
		w.ctx, w.span = r.Shard.StartSpan(ctx, spanConfirm)
		if server == "" && r.Group().Leadership.IsSoleVoter() {
			return w
		}
		if server != "" && w.span.On() {
			w.span.at(r.Host.CentreOfServer(server))
		}
	}
	if cause != readtrace.Replication && cause != readtrace.LeaseHolders { // the search for the leader encloses these
		w.job = BeginBlocking(ctx)
		r.noteCentres(ctx, cause, server)
	}
	if cause != readtrace.Unaccounted {
		w.trace = readtrace.Begin(ctx, cause)
	}
	w.forLog = r != nil && cause != readtrace.Confirmation && w.trace.IsTraced()
	if w.forLog {
		w.stalled = time.Duration(r.activity.stalled.Load())
		writing, _ := r.DiskWaits(r.Clock.Base.Now())
		w.stalled += writing
	}
	return w
}

// BeginBlocking reports to the admission queue and the scheduler that a request blocks, until the caller ends the
// interval. It is for a step whose parts report their own causes to the trace.
func BeginBlocking(ctx context.Context) background.Interval {
	admission.Yield(ctx)
	return background.Waiting(ctx)
}

// end ends the wait. If err is ErrNotLeader, the time went to a leader that has failed, and the request needs a new one.
func (w wait) end(err error) {
	if errors.Is(err, base.ErrNotLeader) {
		w.replica.noteCentres(w.ctx, readtrace.Election, "")
		w.trace.BlameLeader(w.ctx)
	}
	if w.forLog {
		r := w.replica
		writing, _ := r.DiskWaits(r.Clock.Base.Now())
		if !r.Host.isStall(writing) {
			writing = 0
		}
		w.trace.Reassign(readtrace.Disk, time.Duration(r.activity.stalled.Load())+writing-w.stalled)
	}
	w.trace.EndFor(w.server)
	w.span.End(err)
	w.job.Done()
}

// awaitVisible waits until an index is visible.
func (r *Replica) awaitVisible(ctx context.Context, index uint64, cause readtrace.Cause) error {
	if r.Visible.Load() >= index {
		return nil
	}
	defer beginWait(ctx, r, cause, "").end(nil)
	return r.Visible.Wait(ctx, index)
}

// longLogWrite is the duration from which a write to the raft log counts as stalled on idle cores. A busy replica is
// nearly always writing, so shorter writes say nothing about what a request waits for.
const longLogWrite = 25 * time.Millisecond

// isStall reports whether a write to the raft log has taken too long for a healthy disk.
func (h *Host) isStall(took time.Duration) bool {
	return took >= longLogWrite && took >= longLogWrite+h.Disk.CPUDelay()
}
