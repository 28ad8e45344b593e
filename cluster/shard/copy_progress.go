package shard

import (
	"cmp"
	"math"
	"sync"
	"time"

	"vertebra/cluster/placement"
	"vertebra/cluster/transfer"
)

// CopyStallTimeout is how long a copy may make no progress before the log is no longer retained for it. It allows for a
// restart of the receiver, and for a part at the lowest copy rate.
const CopyStallTimeout = 10 * time.Minute

// copyProgress tracks how a replica receives a snapshot and catches up. It is safe for concurrent use.
type copyProgress struct {
	mu sync.Mutex
	// phase is empty unless a snapshot is being pulled, or was installed and the replica has not caught up since.
	phase placement.CopyPhase
	// atLeast is the log index of the last requested snapshot, and pulled the last report of its transfer.
	atLeast uint64
	pulled  transfer.Progress
	began   time.Time // of that transfer
	// interrupted means that the last pull ended without an installation.
	interrupted bool
	// position is the last observed index of a replica that is catching up.
	position uint64
	// advanced is when there last was progress, or zero if the replica has caught up.
	advanced time.Time
	left     countdown
}

// begin records the start of a pull. A retry for the same index is not progress.
func (c *copyProgress) begin(now time.Time, atLeast uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if atLeast != c.atLeast || c.advanced.IsZero() {
		c.advanced = now
	}
	earlier := c.pulled
	c.phase, c.atLeast, c.began = placement.CopyWaiting, atLeast, now
	c.pulled, c.left = transfer.Progress{}, countdown{}
	if c.interrupted { // the parts of the last attempt are still on the disk
		c.pulled.Bytes, c.pulled.BytesTotal = earlier.Bytes, earlier.BytesTotal
	}
}

// connected records that a source has been reached. Its scan of a large shard takes hours and sends nothing, so the
// copy does not count as stalled while the connection lasts.
func (c *copyProgress) connected() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.phase = placement.CopyPreparing
}

// note records a report of the pull, and reports whether it is a failure of a pull that has stalled.
func (c *copyProgress) note(now time.Time, p transfer.Progress) (stalled bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p.Received > c.pulled.Received || p.Arriving > c.pulled.Arriving || p.Index != c.pulled.Index {
		c.advanced = now
	}
	if p.Index != c.pulled.Index {
		c.left = countdown{}
	}
	if p.BytesTotal == 0 { // no manifest has arrived yet
		p.Bytes, p.BytesTotal = c.pulled.Bytes, c.pulled.BytesTotal
	}
	c.phase, c.pulled = placement.CopyReceiving, p
	if p.LastErr != nil {
		c.phase = placement.CopyWaiting
		return c.isStalled(now) && now.Sub(c.began) > CopyStallTimeout // a retry needs time to try every source
	}
	c.left.note(now, p.BytesTotal-p.Bytes)
	return false
}

// end records the result of a pull.
func (c *copyProgress) end(now time.Time, installed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.phase, c.interrupted = "", !installed
	if installed {
		c.phase, c.advanced, c.left = placement.CopyCatchingUp, now, countdown{}
	}
}

// isPulling reports whether a pull is in progress. The caller holds c.mu.
func (c *copyProgress) isPulling() bool { return c.phase != "" && c.phase != placement.CopyCatchingUp }

// isStalled reports whether there has been no progress for too long. The caller holds c.mu.
func (c *copyProgress) isStalled(now time.Time) bool {
	return c.phase != placement.CopyPreparing && now.Sub(c.advanced) > CopyStallTimeout
}

// replicaPosition is how far a replica has got.
type replicaPosition struct {
	// logged is the last index of the log, applied that of the state, and announced the leader's visible index.
	logged, applied, announced uint64
	// current means that the replica has caught up with its leader.
	current bool
}

// observe returns the copy's status, which has no phase if there is no copy, and the log that the replica needs.
func (c *copyProgress) observe(now time.Time, at replicaPosition) (placement.Copy, CopyClaim) {
	c.mu.Lock()
	defer c.mu.Unlock()
	// A state may be ahead of its log, and entries beyond the state may be uncommitted.
	claim := CopyClaim{From: min(at.logged, at.applied), Copying: c.phase != "", Behind: true}
	status := placement.Copy{Phase: c.phase, Bytes: c.pulled.Bytes, BytesTotal: c.pulled.BytesTotal}
	switch {
	case c.isPulling():
		claim.From = max(c.atLeast, at.logged)
	case at.current:
		c.phase, c.position, c.advanced = "", 0, time.Time{}
		return placement.Copy{}, CopyClaim{}
	default:
		if claim.From > c.position || c.advanced.IsZero() {
			c.position, c.advanced = claim.From, now
		}
		status.EntriesBehind = at.announced - min(at.announced, claim.From)
		c.left.note(now, status.EntriesBehind)
	}
	if status.Stalled = c.isStalled(now); status.Stalled {
		return status, CopyClaim{Behind: true}
	}
	if c.phase == placement.CopyReceiving || c.phase == placement.CopyCatchingUp {
		status.SecondsLeft = c.left.seconds(now)
	}
	return status, claim
}

// CopyStatus describes the replica's snapshot transfer and the catching up after it. It returns false if there is none.
func (r *Replica) CopyStatus() (placement.Copy, bool) {
	status, _ := r.observeCopy()
	status.Shard = placement.ShardID(r.ID)
	return status, status.Phase != ""
}

func (r *Replica) observeCopy() (placement.Copy, CopyClaim) {
	at := replicaPosition{applied: r.State.AppliedIndex(), announced: r.asFollower.announced.Load()}
	if g := r.Group(); g != nil {
		at.logged, at.current = g.LastIndex(), r.CaughtUp()
	}
	return r.copying.observe(r.Clock.Base.Now(), at)
}

// countdown estimates when a falling quantity reaches zero, from its change over the last one to two countdownWindows.
type countdown struct{ older, newer, last reading }

// reading is the value of a quantity at some time.
type reading struct {
	at   time.Time
	left uint64
}

const countdownWindow = 2 * time.Minute

func (c *countdown) note(now time.Time, left uint64) {
	c.last = reading{now, left}
	if c.newer.at.IsZero() || now.Sub(c.newer.at) >= countdownWindow {
		c.older, c.newer = cmp.Or(c.newer, c.last), c.last
	}
}

// seconds returns the time left, rounded up, or 0 if the quantity is not falling.
func (c *countdown) seconds(now time.Time) int64 {
	if c.last.left >= c.older.left {
		return 0
	}
	return int64(math.Ceil(now.Sub(c.older.at).Seconds() * float64(c.last.left) / float64(c.older.left-c.last.left)))
}
