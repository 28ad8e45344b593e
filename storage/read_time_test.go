package storage

import (
	"testing"
	"time"

	"vertebra/storage/record"
)

type totalReadTime time.Duration

func (t *totalReadTime) AddReadTime(d time.Duration) { *t += totalReadTime(d) }

func TestOnlyUncachedReadsTakeReadTime(t *testing.T) {
	key := record.Key{Subject: "90", Table: record.Demographics}
	for name, c := range map[string]struct {
		read func(*View)
		want CacheMetrics
	}{
		"get": {func(v *View) { _, _, _ = v.Get(key) }, CacheMetrics{Hits: 2, Misses: 1}},
		"scan": {func(v *View) {
			for range v.ScanFrom(key.Subject, key.Table, "") {
			}
		}, CacheMetrics{}},
	} {
		r := openReplica(t, NewCrashableMemFS())
		must(t, applied(r, 1, putOf(key.Subject, 1)))
		must(t, r.store.Flush())
		var took [3]totalReadTime
		for i := range took {
			v, err := r.shard.LazyView(1)
			must(t, err)
			v.SetReadTimer(&took[i])
			c.read(v)
			v.Close()
		}
		if got := r.store.Metrics().Records; took[0] == 0 || got != c.want || got.Hits > 0 && took[1] != 0 {
			t.Errorf("%s: the reads took %v, with %+v", name, took, got)
		}
		r.close(t)
	}
}
