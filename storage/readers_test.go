package storage

import (
	"errors"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A read that races with Close either completes or returns ErrClosed.
func TestCloseWaitsForViews(t *testing.T) {
	store, err := Open("d", Options{FS: vfs.NewMem()})
	if err != nil {
		t.Fatal(err)
	}
	shard, err := store.Shard(1, 0, 100)
	if err != nil {
		t.Fatal(err)
	}
	var reading, begun sync.WaitGroup
	for range 8 {
		begun.Add(1)
		reading.Go(func() {
			for first := true; ; first = false {
				view, err := shard.View(0)
				if first {
					begun.Done()
				}
				if err != nil {
					if !errors.Is(err, ErrClosed) {
						t.Error(err)
					}
					return
				}
				for _, err := range view.Records(1, 0, 100) {
					t.Error("a record, or an error:", err)
				}
				view.Close()
			}
		})
	}
	begun.Wait()
	if err := store.Close(); err != nil {
		t.Error(err)
	}
	reading.Wait()
}
