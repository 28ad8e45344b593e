package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"

	"vertebra/cluster"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/shard"
	"vertebra/index"
	"vertebra/storage/record"
)

// Postings that a pattern such as sm*q rules out still count towards a search's work limit.
func TestSkippedPostingsCountTowardsLimit(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		profile := &index.Profile{Number: 1, Name: "test", Composites: []index.Composite{
			{Number: 1, Parts: []index.Part{{Field: FieldName, PrefixLen: 2}, {Field: FieldName}}, Covers: true}}}
		config := NodeConfig(t.TempDir())
		config.Shards, config.Profiles = 1, map[record.Table]*index.Profile{record.Demographics: profile}
		n := StartNode(t, config)
		defer CloseNode(t, n)
		var writing sync.WaitGroup
		for w := range 16 {
			writing.Go(func() {
				for i := range 20 {
					subject := record.Subject(fmt.Sprint("s", w, "-", i))
					Update(t, n, subject, record.RequestID{}, PutBy(profile, subject, fmt.Sprint("smith", i), "leeds"))
				}
			})
		}
		writing.Wait()
		view, _, err := n.Table().Shards()[1].Serving().StateView(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer view.Close()
		q := &index.Query{Profile: profile, Limit: 50, Any: [][]index.Criterion{{
			{Fields: []index.Field{FieldName}, Op: index.Wildcard, Values: []string{"sm*q"}}}}}
		gone, cancel := context.WithCancel(t.Context())
		cancel()
		if err := shard.NewSearch(gone, q, true, false).Postings(view); !errors.Is(err, context.Canceled) {
			t.Errorf("whose caller has gone: %v", err)
		}
		long := shard.NewSearch(t.Context(), q, true, false)
		long.Passed = shard.PostingLimit - 300
		if err := long.Postings(view); !errors.Is(err, cluster.ErrTooBroad) {
			t.Errorf("past too many: %v", err)
		}
	})
}

// A hit that is no longer readable fails like any other read, because callers do not recognise storage errors.
func TestAHitThatIsNotHereIsRefusedAsAnyRead(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n := StartNode(t, NodeConfig(t.TempDir()))
		made := Update(t, n, "a", record.RequestID{}, Put("a", "ann", "leeds"))
		found := shard.SearchResult{Position: made.Position}
		ahead := made.Position.Of(n.Table().ShardOf("a").ID)
		ahead.Index += 1000
		if _, err := n.ViewAtSearch(t.Context(), shard.SearchResult{Position: cluster.Position{}.With(ahead)}, "a"); !errors.Is(err, cluster.ErrBadPosition) {
			t.Errorf("at a position that the replica has not reached: %v", err)
		}
		CloseNode(t, n)
		if _, err := n.ViewAtSearch(t.Context(), found, "a"); !errors.Is(err, cluster.ErrClosed) {
			t.Errorf("at a closed node: %v", err)
		}
	})
}
