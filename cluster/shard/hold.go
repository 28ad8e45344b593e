package shard

import (
	"context"
	"time"

	"vertebra/cluster/base"
)

// Backups need two things from a shard. The leader briefly holds its visible index, so that the indexes of all shards
// form a consistent snapshot, and replicas retain their log until it is archived.

// MaxHold is the time after which an unreleased hold expires.
const MaxHold = 500 * time.Millisecond

// hold is a leader's promise that no replica will show an entry beyond index. It is guarded by gate.mu. The zero value
// means no hold.
type hold struct{ id, term, index uint64 }

// HoldVisible stops the leader's visible index from advancing until ReleaseVisible is called or MaxHold has passed. Appends, applies
// and reads continue, but writes are not acknowledged. id must not be 0, and a new hold replaces any earlier one.
//
// HoldVisible returns the term and the highest index that any replica may show, which is the visible or the released one.
// That entry belongs to the term. It returns ErrNotLeader unless the replica is the leader and all entries of earlier terms
// are visible.
func (g *gate) HoldVisible(id uint64) (term, visible uint64, err error) {
	r := g.replica
	term, marker, leading := r.Tenure()
	g.mu.Lock()
	defer g.mu.Unlock()
	if visible = r.Visible.Load(); !leading || visible < marker || g.ledger.Term() != term {
		return 0, 0, base.ErrNotLeader
	}
	lapse := r.Clock.Base.After(MaxHold)
	if !r.Host.Background.Run(func() {
		select {
		case <-lapse:
		case <-r.Ctx.Done():
		}
		g.endHold(id)
	}) {
		return 0, 0, base.ErrClosed
	}
	g.hold = hold{id, term, max(visible, g.released.Load())}
	return term, g.hold.index, nil
}

// endHold ends a hold and returns its term, or 0 if it had already ended.
func (g *gate) endHold(id uint64) (term uint64) {
	g.mu.Lock()
	if g.hold.id == id {
		term, g.hold = g.hold.term, hold{}
	}
	g.mu.Unlock()
	if term != 0 {
		g.replica.AdvanceVisible()
	}
	return term
}

// ReleaseVisible ends a hold immediately. The returned function returns nil if the hold had not expired and the replica
// confirms that it still leads the same term, which shows that no other leader made anything visible during the hold.
func (g *gate) ReleaseVisible(id uint64) (confirm func(context.Context) error) {
	held := g.endHold(id)
	return func(ctx context.Context) error {
		if held == 0 {
			return base.ErrNotLeader
		}
		term, err := g.replica.Group().Leadership.ConfirmLeadership(ctx)
		if err == nil && term != held {
			return base.ErrNotLeader
		}
		return fromConsensus(err)
	}
}

// LogClaim requires a replica to retain its log from index From until the local time Until.
type LogClaim struct {
	From  uint64
	Until time.Time
}

// RetainLog replaces the claim on the shard's local log, and returns the previous one. A nil claim releases the log.
func (s *Shard) RetainLog(claim *LogClaim) (previous *LogClaim) { return s.unarchived.Swap(claim) }

// keepForArchive returns the lowest log index that the archive still needs, or 0 if there is none or the disk is short
// of space.
func (r *Replica) keepForArchive() uint64 {
	claim := r.Shard.unarchived.Load()
	if claim == nil || r.Clock.Base.Now().After(claim.Until) || r.Host.Disk.IsReadOnly() {
		return 0
	}
	return claim.From
}
