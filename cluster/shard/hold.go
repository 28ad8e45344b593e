package shard

import (
	"context"
	"time"
)

// What backups ask of a shard: that its leader stops raising V for a moment, so that the V of all shards are of one moment,
// and that replicas keep their log until an archive has it.

// HoldMost is how long a hold lasts when no release comes.
const HoldMost = 500 * time.Millisecond

// Source is a replica as backups are taken from it.
type Source struct{ *Replica }

// hold is a leader's promise not to raise V. It is guarded by leaseGrants.Mu; the zero value is none.
type hold struct{ id, term uint64 }

// Hold has the leader stop raising V until Release, or for HoldMost. Appends, applies and reads go on; acknowledgements wait.
// It returns the term and V, whose entry is of that term, and ErrNotLeader on a replica that does not lead or does not yet show
// all that earlier leaders did. id is not 0; a hold takes the place of an earlier one.
func (r Source) Hold(id uint64) (term, visible uint64, err error) {
	term, marker, leading := r.Tenure()
	g := &r.Grants
	g.Mu.Lock()
	defer g.Mu.Unlock()
	if visible = r.Visible.Load(); !leading || visible < marker || g.term != term {
		return 0, 0, ErrNotLeader
	}
	lapse := r.Clock.Base.After(HoldMost)
	if !r.Host.Run(func() {
		select {
		case <-lapse:
		case <-r.Ctx.Done():
		}
		r.endHold(id)
	}) {
		return 0, 0, ErrClosed
	}
	g.hold = hold{id, term}
	return term, visible, nil
}

// endHold returns the term of the hold, or 0 if it had ended before.
func (r Source) endHold(id uint64) (term uint64) {
	g := &r.Grants
	g.Mu.Lock()
	if g.hold.id == id {
		term, g.hold = g.hold.term, hold{}
	}
	g.Mu.Unlock()
	if term != 0 {
		r.Expose()
	}
	return term
}

// Release ends a hold at once. The function that it returns reports nil if the hold had lasted and the replica proves that it
// still leads in the same term: then no other leader has shown more in the meantime.
func (r Source) Release(id uint64) (prove func(context.Context) error) {
	held := r.endHold(id)
	return func(ctx context.Context) error {
		if held == 0 {
			return ErrNotLeader
		}
		term, err := r.Group().ProveLeader(ctx)
		if err == nil && term != held {
			return ErrNotLeader
		}
		return fromConsensus(err)
	}
}

// LogClaim asks a replica to keep its log from an index, until a time of the machine's clock.
type LogClaim struct {
	From  uint64
	Until time.Time
}

// keepForArchive is the lowest log index that an archive still needs, 0 for none. Room for writes comes first.
func (r Source) keepForArchive() uint64 {
	claim := r.Shard.Unarchived.Load()
	if claim == nil || r.Clock.Base.Now().After(claim.Until) || r.Host.Disk.IsReadOnly() {
		return 0
	}
	return claim.From
}
