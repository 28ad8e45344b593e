package consensus

import (
	"context"
	"errors"
	"testing"
)

func TestTrimBeforeKeepsWhatIsNeeded(t *testing.T) {
	for name, c := range map[string]struct {
		archive, member uint64
		copy            bool
		want            error
	}{
		"nothing is needed":     {},
		"later entries":         {archive: 15, member: 16},
		"the archive is behind": {archive: 14, want: ErrArchiveNeedsLog},
		"a member is behind":    {member: 14, want: ErrReplicaNeedsLog},
		"a copy is behind":      {copy: true, want: ErrReplicaNeedsLog},
	} {
		t.Run(name, func(t *testing.T) {
			log := newMemoryLog()
			config := loneConfig(log, &ledger{})
			config.KeepForArchive = func() uint64 { return c.archive }
			config.KeepFrom = func() uint64 { return c.member }
			config.KeepForCopy = func(context.Context) bool { return c.copy }
			g := openLone(t, config)
			proposeSized(t, g, 20, 10)
			err := g.Compactor.TrimBefore(15)
			want := uint64(15)
			if c.want != nil {
				want = 1
			}
			if first, _, _ := log.Bounds(); !errors.Is(err, c.want) || first != want {
				t.Errorf("the log begins at %d after %v, want %d after %v", first, err, want, c.want)
			}
		})
	}
}
