package cluster

import (
	"context"
	"testing"
	"time"

	"vertebra/cluster/shard"
	"vertebra/storage/record"
)

// A rebuild of a shard that nobody writes to, as restore begins it: behind its expose.
// What is rebuilt stays in the queue, and with more than rebuildQueue documents the
// rebuild waits for that queue for ever.
func TestARebuildOfAnIdleShardReachesBleve(t *testing.T) {
	t.Parallel()
	config := testConfig(t.TempDir())
	config.Shards = 1
	n := startNode(t, config)
	t.Cleanup(func() { closeNode(t, n) })
	populate(t, n, 100)
	until(t, "indexed", func() bool { return n.Index.Lag().Queued == 0 })
	r := n.Shards()[1].Held.Load()
	r.Expose()
	shard.Feeder{Replica: r}.BeginRebuild()
	until(t, "rebuilt", func() bool { return r.Searchable.Load() })
	for deadline := time.Now().Add(8 * time.Second); n.Index.Lag().Queued > 0; {
		if time.Now().After(deadline) {
			t.Fatalf("%d documents wait for ever, V is %d", n.Index.Lag().Queued, r.Visible.Load())
		}
		<-time.After(50 * time.Millisecond)
	}
}

// A search that has chosen its replicas and waits for them while a state comes from another
// node, and its index with it. What restore does is done here step by step.
func TestASearchAcrossARebuildMissesNothing(t *testing.T) {
	t.Parallel()
	config := testConfig(t.TempDir())
	config.Shards = 1
	n := startNode(t, config)
	t.Cleanup(func() { closeNode(t, n) })
	populate(t, n, 100)
	q, _ := testQuery([]byte("100 2 leeds"))
	here, away := n.Searchers()
	if len(here) != 1 || len(away) != 0 {
		t.Fatal("not here")
	}
	r := here[0]
	// A search by then stands in await: V comes up by restore's expose, and BeginRebuild follows.
	r.Feeding.Lock() // a large shard: its rebuild goes on for minutes
	defer r.Feeding.Unlock()
	shard.Feeder{Replica: r}.BeginRebuild()
	until(t, "forgotten", func() bool { return n.Index.Indexed(1) == 0 && n.Index.Flush(t.Context()) == nil })
	found, err := n.SearchHere(context.Background(), q, Freshness{}, here)
	if err != nil {
		t.Log(err)
		return // refused: another node searches
	}
	if len(found.Matches) != 100 {
		t.Errorf("finds %d of 100 acknowledged", len(found.Matches))
	}
}

// What is rebuilt has the newest document of a record that is being changed, and nothing of the one that
// is still visible.
func TestARebuildIsSearchedWhenAllOfItIsVisible(t *testing.T) {
	t.Parallel()
	n := startNode(t, testConfig(t.TempDir()))
	t.Cleanup(func() { closeNode(t, n) })
	decide(t, n, "s1", record.RequestID{}, put("s1", "ann", "leeds"))
	r := n.ShardOf("s1").Held.Load()
	r.Grants.Mu.Lock() // V does not rise
	done := make(chan error, 1)
	go func() {
		_, err := n.Decide(t.Context(), "s1", record.RequestID{}, put("s1", "ann", "hull"))
		done <- err
	}()
	until(t, "fed", func() bool { return r.Fed.Load() > r.Visible.Load() })
	shard.Feeder{Replica: r}.HideFromSearch()
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	_ = shard.Feeder{Replica: r}.Rebuild(ctx) // it waits for V when it has everything
	q, _ := testQuery([]byte("5 2 leeds"))
	found, err := n.SearchHere(t.Context(), q, Freshness{}, []*shard.Replica{r})
	r.Grants.Mu.Unlock()
	if err == nil && len(found.Matches) != 1 { // refused is well: another node searches
		t.Errorf("finds %d in leeds", len(found.Matches))
	}
	shard.Feeder{Replica: r}.BeginRebuild()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	until(t, "rebuilt", func() bool { return r.Searchable.Load() })
	if found, _ := find(t, n, fieldTown, "hull", 5); len(found) != 1 {
		t.Errorf("%d are found in hull", len(found))
	}
}
