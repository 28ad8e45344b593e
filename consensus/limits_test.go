package consensus

import "testing"

func TestGroupsShareTheLogCache(t *testing.T) {
	for groups, want := range map[int]int{1: defaultCacheBytes, 64: 1 << 20, 4096: minCacheBytes} {
		if got := (Limits{NodeCacheBytes: 64 << 20}).forGroups(groups).CacheBytes; got != want {
			t.Errorf("each of %d groups gets %d bytes, want %d", groups, got, want)
		}
	}
}

func TestGroupsShareTheLogSpace(t *testing.T) {
	for groups, want := range map[int][2]uint64{
		1:  {defaultSnapshotBytes, defaultTrailingBytes},
		16: {32 << 20, 32 << 20},
		96: {minSnapshotBytes, minTrailingBytes},
	} {
		l := Limits{NodeLogBytes: 1 << 30}.forGroups(groups)
		if got := [2]uint64{l.SnapshotBytes, l.TrailingBytes}; got != want {
			t.Errorf("each of %d groups is compacted after, and keeps, %v bytes; want %v", groups, got, want)
		}
	}
}
