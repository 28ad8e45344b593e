package expunge

import (
	"testing"
	"testing/synctest"
	"time"

	"vertebra/cluster/base"
)

// A copy whose source has expunged up to erasure 5 waits for the end of any round that may claim more.
func TestACopyEndsAPassForLaterErasures(t *testing.T) {
	for name, c := range map[string]struct {
		index     uint64
		abandoned bool
	}{
		"a pass for a later erasure":  {6, true},
		"a pass for the same erasure": {5, false},
		"a round that has not chosen": {unlimited, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := &Worker{copies: copies{limits: map[base.ShardID]uint64{}}}
			ctx, running := w.copies.beginRound(t.Context())
			w.copies.choose(running, c.index)
			ending := time.AfterFunc(time.Minute, func() { w.copies.endRound(running) })
			end := w.BeginCopy(3)
			if err := w.copies.limit(t.Context(), 3, 5); err != nil {
				t.Fatal(err)
			}
			if waited := !ending.Stop(); waited != c.abandoned || (ctx.Err() != nil) != c.abandoned {
				t.Errorf("%s: the copy waited: %v; the round's context: %v", name, waited, ctx.Err())
			}
			if _, next := w.copies.beginRound(t.Context()); next.limit != 5 || next.limitedBy != 3 {
				t.Errorf("%s: during the copy, a round is limited to %d by shard %d", name, next.limit, next.limitedBy)
			}
			end()
			if _, next := w.copies.beginRound(t.Context()); next.limit != unlimited {
				t.Errorf("%s: after the copy, a round is limited to %d", name, next.limit)
			}
		})
	}
}
