package storage_test

import (
	"testing"
	"testing/synctest"
	"time"

	"vertebra/lab/diskfault"
	"vertebra/lab/labdisk"
	"vertebra/storage"
)

// A write holds the log's lock while the disk syncs. If a reader that waits for the lock stopped simulated time, the
// sync would never end, and this test would hang.
func TestBoundsWaitForASlowSync(t *testing.T) {
	for _, c := range []struct {
		name        string
		write       func(*storage.Store) error
		first, last uint64
	}{
		{"append", func(s *storage.Store) error { return s.Log(1).Append(3, [][]byte{{3}}) }, 1, 3},
		{"delete", func(s *storage.Store) error { return s.Log(1).DeleteRange(1, 1) }, 2, 2},
		{"drop", func(s *storage.Store) error { return s.DropShard(1) }, 0, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk := labdisk.New(storage.NewMemFS(), nil)
				s, err := storage.Open("data", storage.Options{FS: disk.FS, CacheBytes: 1 << 20})
				if err != nil {
					t.Fatal(err)
				}
				defer s.Close()
				log := s.Log(1)
				if err := log.Append(1, [][]byte{{1}, {2}}); err != nil {
					t.Fatal(err)
				}
				if err := disk.Set(diskfault.Faults{FsyncDelay: diskfault.Duration(time.Second)}); err != nil {
					t.Fatal(err)
				}
				written := make(chan error)
				go func() { written <- c.write(s) }()
				synctest.Wait()
				first, last, err := log.Bounds()
				if err != nil || first != c.first || last != c.last {
					t.Errorf("the bounds are %d, %d, %v, want %d, %d", first, last, err, c.first, c.last)
				}
				if err := <-written; err != nil {
					t.Error(err)
				}
			})
		})
	}
}
