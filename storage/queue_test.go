package storage

import (
	"runtime"
	"testing"
)

// Dropping past the applied index does not lose future entries, and a later drop still removes them.
func TestDropQueue(t *testing.T) {
	r := openReplica(t, NewCrashableMemFS())
	defer r.close(t)
	left := func() (first uint64) {
		for q, err := range r.shard.Queue(0, 999) {
			must(t, err)
			return q.Index
		}
		return 0
	}
	_, err := r.shard.ApplyBatch(changes(1, 10))
	must(t, err)
	must(t, r.shard.DropQueue(50))
	if first := left(); first != 0 {
		t.Fatalf("entry %d is still queued", first)
	}
	_, err = r.shard.ApplyBatch(changes(11, 30))
	must(t, err)
	must(t, r.shard.DropQueue(20))
	if first := left(); first <= 20 {
		t.Fatalf("the queue begins at %d", first)
	}
	for q, err := range r.shard.Queue(22, 26) {
		must(t, err)
		if q.Index <= 22 || q.Index > 26 {
			t.Fatalf("asked for 23 to 26, got %d", q.Index)
		}
	}
	_, err = r.shard.ApplyBatch(changes(31, 330)) // enough for a range deletion
	must(t, err)
	must(t, r.shard.DropQueue(300))
	if first := left(); first <= 300 {
		t.Fatalf("the queue begins at %d", first)
	}
}

// A lightly loaded node drops its queue after each write, thousands of times between flushes.
func TestDropQueueAgainAndAgain(t *testing.T) {
	r := openReplica(t, NewCrashableMemFS())
	defer r.close(t)
	const last = 3000
	for i := range uint64(last) {
		_, err := r.shard.Apply(i+1, 1, nil)
		must(t, err)
		must(t, r.shard.DropQueue(i+1))
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	v, err := r.shard.View(last)
	must(t, err)
	defer v.Close()
	runtime.ReadMemStats(&after)
	if took := after.TotalAlloc - before.TotalAlloc; took > 64<<10 {
		t.Fatalf("the first read after it took %d KB", took>>10)
	}
}
