package datadir

import (
	"testing"
	"testing/synctest"
	"time"

	"vertebra/cluster/background"
)

func TestUrgentCompactionSlowsLoadsOnIdleNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := background.New(2)
		pacing := storePacing(t.Context(), s)
		for _, urgent := range []bool{false, true, false} {
			began := time.Now()
			pacing.Compacted(100*time.Millisecond, urgent)
			if time.Since(began) > 0 {
				t.Errorf("urgent %v: the compaction waited", urgent)
			}
			if s.Serving() != urgent {
				t.Errorf("urgent %v: other nodes see Serving = %v", urgent, s.Serving())
			}
			_ = s.Spend(t.Context(), background.Load, 100*time.Millisecond)
			if waited := time.Since(began); (waited > 0) != urgent {
				t.Errorf("urgent %v: the load waited %v", urgent, waited)
			}
			time.Sleep(2 * time.Second)
		}
	})
}
