package service

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"vertebra/index"
)

// numberStore holds sorted numbers in several shards. Like a node, it searches one shard after another and stops at the
// limit. A query selects the range from its Name to its Args.
type numberStore struct {
	Store
	shards [][]int64
	// If set, maxCandidates is the number of candidates above which a search is too broad.
	maxCandidates int
	read          int
}

func newNumberStore(rng *rand.Rand, shards int, sorted []int64) *numberStore {
	s := &numberStore{shards: make([][]int64, shards)}
	for _, n := range sorted {
		i := rng.IntN(shards)
		s.shards[i] = append(s.shards[i], n)
	}
	return s
}

func (s *numberStore) SearchWithin(_ context.Context, _ time.Duration, q *index.Query) (found SearchResult, err error) {
	low, _ := strconv.ParseInt(q.Name, 10, 64)
	high, _ := strconv.ParseInt(string(q.Args), 10, 64)
	for _, shard := range s.shards {
		for i, _ := slices.BinarySearch(shard, low); i < len(shard) && shard[i] <= high && !found.TooMany; i++ {
			match := index.Match{Subject: strconv.FormatInt(shard[i], 10) + "-7", Score: float64(shard[i])}
			found.Matches = append(found.Matches, match)
			found.TooMany = len(found.Matches) > q.Limit
		}
	}
	s.read += len(found.Matches)
	if s.maxCandidates > 0 && len(found.Matches) > s.maxCandidates {
		return SearchResult{TooMany: true}, nil
	}
	return found, nil
}

// sweep returns at least the n lowest numbers, using queries with the given limit.
func (s *numberStore) sweep(ctx context.Context, limit, n int) (got []int64, err error) {
	query := func(low, high int64) *index.Query {
		return &index.Query{Limit: limit, Name: strconv.FormatInt(low, 10), Args: strconv.AppendInt(nil, high, 10)}
	}
	err = Sweep(ctx, s, 0, 0, 1<<50, query, func(found []index.Match, _ int64) bool {
		from := len(got)
		for _, m := range found {
			got = append(got, int64(m.Score))
		}
		slices.Sort(got[from:])
		return len(got) < n
	})
	return got, err
}

func TestSweepVisitsEachValueOnceAndInOrder(t *testing.T) {
	for seed := range uint64(50) {
		rng := rand.New(rand.NewPCG(seed, 0))
		all := []int64{0, 1 << 50}
		for range rng.IntN(300) {
			all = append(all, 1<<40+rng.Int64N(1<<(6+rng.IntN(30))))
		}
		slices.Sort(all)
		store := newNumberStore(rng, 1+rng.IntN(6), all)
		store.maxCandidates = 8 * rng.IntN(2)
		if got, err := store.sweep(t.Context(), 10, len(all)+1); err != nil || !slices.Equal(got, all) {
			t.Fatalf("seed %d: %d of %d, %v", seed, len(got), len(all), err)
		}
	}
}

func TestSweepAllowsTheFullLimitForOneValue(t *testing.T) {
	const n = 5 * firstSweepLimit
	store := &numberStore{shards: [][]int64{slices.Repeat([]int64{77}, n)}}
	if got, err := store.sweep(t.Context(), n, n); err != nil || len(got) != n {
		t.Errorf("%d values, %v", len(got), err)
	}
	if _, err := store.sweep(t.Context(), n-1, n); !errors.Is(err, ErrCrowded) {
		t.Errorf("got %v, want ErrCrowded", err)
	}
}

func TestSweepReadsInProportionToWhatItVisits(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 0))
	all := make([]int64, 50_000)
	for i := range all { // NHS numbers are issued in a few blocks
		all[i] = []int64{4e9, 6e9, 999e7}[i%3] + rng.Int64N(1e7)
	}
	slices.Sort(all)
	for _, shards := range []int{1, 6, 64} {
		for wanted, maxRead := range map[int]int{101: 2600, len(all): 2 * len(all)} {
			store := newNumberStore(rng, shards, all)
			if got, err := store.sweep(t.Context(), 5000, wanted); err != nil || len(got) < wanted || store.read > maxRead {
				t.Errorf("%d shards: read %d values to find %d of %d: %v", shards, store.read, len(got), wanted, err)
			}
		}
	}
}
