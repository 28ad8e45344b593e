package consensus

import "testing"

func TestGroupsShareTheLogCache(t *testing.T) {
	for groups, want := range map[int]int{1: defaultCacheBytes, 64: 1 << 20, 4096: minCacheBytes} {
		if got := (Limits{NodeCacheBytes: 64 << 20}).ForGroups(groups).CacheBytes; got != want {
			t.Errorf("each of %d groups gets %d bytes, want %d", groups, got, want)
		}
	}
}
