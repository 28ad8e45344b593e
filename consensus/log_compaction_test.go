package consensus

import (
	"fmt"
	"strings"
	"testing"
)

// Entries needed by a member that is receiving a snapshot are retained, within limits.
func TestLogIsRetainedDuringSnapshotTransfer(t *testing.T) {
	for name, c := range map[string]struct {
		limits Limits
		ago    uint64 // how far behind the end of the log the member is
		kept   bool
	}{
		"nobody":                   {Limits{}, 0, false},
		"far behind":               {Limits{}, 80, true},
		"too many entries behind":  {Limits{RetainedEntries: 79}, 80, false},
		"too many bytes behind":    {Limits{RetainedBytes: 80 * 500}, 80, false},
		"fewer bytes than allowed": {Limits{RetainedBytes: 80 * 2000}, 80, true},
		"nearly at the end":        {Limits{}, 2, false}, // within the normal trailing entries
	} {
		t.Run(name, func(t *testing.T) {
			log := newMemoryLog()
			config := loneConfig(log, &ledger{})
			config.Limits = c.limits
			config.Limits.TrailingEntries = 5
			var from uint64
			config.KeepFrom = func() uint64 { return from }
			g := openLone(t, config)
			for i := range 100 {
				propose(t, g, fmt.Sprint(i, strings.Repeat("x", 1000)))
			}
			if c.ago > 0 {
				from = g.LastIndex() - c.ago + 1
			}
			must(t, g.Compactor.Snapshot())
			first, last, _ := log.Bounds()
			want := last - 5 + 1
			if c.kept {
				want = from
			}
			if first != want {
				t.Errorf("the log begins at %d and ends at %d, want it from %d", first, last, want)
			}
		})
	}
}
