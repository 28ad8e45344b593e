package storage

import (
	"math/rand/v2"
	"path"
	"strings"
	"testing"

	"vertebra/storage/record"
)

// A power loss at any point, including during Open and Close, is never mistaken for corruption and loses no
// acknowledged log entry.
func TestPowerLossAtAnyPoint(t *testing.T) {
	t.Parallel()
	lost := 0
	for seed := range uint64(crashSeeds()) {
		r := rand.New(rand.NewPCG(seed, 11))
		b, markers := newBlackout(seed), r.IntN(8)
		disk := noticingFS{b.wrapped(), func(name string) {
			// Changing a marker switches the files from which the database recovers.
			if strings.HasPrefix(path.Base(name), "marker.") {
				if markers--; markers == 0 {
					b.left.Store(1)
				}
			}
		}}
		if markers == 0 {
			b.left.Store(r.Int64N(150))
		}
		acknowledged := uint64(0)
		for range 3 {
			acknowledged = live(t, disk, r, acknowledged, func() bool { return b.dark.Load() != nil })
		}
		after := b.dark.Load()
		if after == nil {
			continue
		}
		lost++
		s, err := Open("data", Options{FS: on(after)})
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		if _, last, err := s.Log(1).Bounds(); err != nil || last < acknowledged {
			t.Errorf("seed %d: the log ends at %d, %d were acknowledged: %v", seed, last, acknowledged, err)
		}
		must(t, s.Close())
	}
	if lost < crashSeeds()/2 {
		t.Errorf("power was lost %d times", lost)
	}
}

// live opens a store, writes to it and closes it. It returns the last log index acknowledged before the power loss.
func live(t *testing.T, disk FS, r *rand.Rand, acknowledged uint64, dark func() bool) uint64 {
	t.Helper()
	s, err := Open("data", Options{FS: disk})
	must(t, err)
	shard, err := s.Shard(1, 0, record.Slots-1)
	must(t, err)
	for range r.IntN(3) {
		_, last, err := s.Log(1).Bounds()
		must(t, err)
		must(t, s.Log(1).Append(last+1, entriesFor(1, last+1, 10)))
		if !dark() {
			acknowledged = last + 10
		}
		_, err = shard.ApplyBatch(changes(shard.AppliedIndex()+1, shard.AppliedIndex()+3))
		must(t, err)
		if r.IntN(2) == 0 {
			must(t, s.RollLogs())
		}
	}
	must(t, s.Close())
	return acknowledged
}

// removingFS calls a hook before removing each file.
type removingFS struct {
	FS
	removes func(name string)
}

func (f removingFS) Remove(name string) error {
	f.removes(name)
	return f.FS.Remove(name)
}

// An old marker must not disappear before its replacement is durable, or the database would seem not to exist.
func TestMarkerIsRemovedAfterSuccessorIsDurable(t *testing.T) {
	disk := NewCrashableMemFS()
	var left []*CrashableFS
	for range 3 { // each Open starts a new manifest
		left = nil
		s, err := Open("data", Options{FS: removingFS{disk, func(name string) {
			if strings.HasPrefix(path.Base(name), "marker.") {
				after := CrashClone(disk, 0, 1)
				must(t, after.Remove(name))
				left = append(left, after)
			}
		}}})
		must(t, err)
		_, last, err := s.Log(1).Bounds()
		must(t, err)
		if last == 0 {
			must(t, s.Log(1).Append(1, entriesFor(1, 1, 10)))
		}
		must(t, s.Close())
	}
	if len(left) == 0 {
		t.Fatal("no marker was removed")
	}
	for _, after := range left {
		s, err := Open("data", Options{FS: after})
		must(t, err)
		expectBounds(t, s.Log(1), 1, 10)
		must(t, s.Close())
	}
}
