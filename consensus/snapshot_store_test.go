package consensus

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// slowStableLog calls wait before it stores a stable value.
type slowStableLog struct {
	Log
	wait func()
}

func (l slowStableLog) SetStable(key string, value []byte) error {
	l.wait()
	return l.Log.SetStable(key, value)
}

// Every read barrier on a follower needs the index, and could not abandon a wait for it.
func TestSnapshotIndexDoesNotWaitForTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := slowStableLog{newMemoryLog(), func() { time.Sleep(time.Minute) }}
		s, err := openSnapshotStore(disk, &latestConfiguration{})
		must(t, err)
		stored := make(chan error)
		go func() { stored <- s.put(&storedSnapshot{Meta: raft.SnapshotMeta{Index: 7}}) }()
		synctest.Wait()
		began := time.Now()
		if index := s.index(); index != 0 || time.Since(began) != 0 {
			t.Errorf("during the write, got index %d after %v; want 0 at once", index, time.Since(began))
		}
		must(t, <-stored)
		if index := s.index(); index != 7 {
			t.Errorf("after the write, got index %d, want 7", index)
		}
	})
}
