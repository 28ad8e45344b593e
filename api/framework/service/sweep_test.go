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

// values is a store of numbers. A query selects the range from its Name to its In.
type values struct {
	Store
	all []int64
}

func (v values) SearchWithin(_ context.Context, _ time.Duration, q *index.Query) (found SearchResult, err error) {
	low, _ := strconv.ParseInt(q.Name, 10, 64)
	high, _ := strconv.ParseInt(q.ShardOf, 10, 64)
	for _, n := range v.all {
		if low <= n && n <= high {
			found.Matches = append(found.Matches, index.Match{Score: float64(n)})
		}
	}
	found.TooMany = len(found.Matches) > q.Limit
	return found, nil
}

func TestSweepVisitsEachValueOnceAndInOrder(t *testing.T) {
	query := func(low, high int64) *index.Query {
		return &index.Query{Limit: 10, Name: strconv.FormatInt(low, 10), ShardOf: strconv.FormatInt(high, 10)}
	}
	for seed := range uint64(50) {
		dice := rand.New(rand.NewPCG(seed, 0))
		all := []int64{0, 1 << 50}
		for range dice.IntN(300) {
			all = append(all, 1<<40+dice.Int64N(1<<(10+dice.IntN(30))))
		}
		var got []int64
		err := Sweep(t.Context(), values{all: all}, 0, 0, 1<<50, query, func(found []index.Match, _ int64) bool {
			from := len(got)
			for _, m := range found {
				got = append(got, int64(m.Score))
			}
			slices.Sort(got[from:])
			return true
		})
		if err != nil || !slices.Equal(got, slices.Sorted(slices.Values(all))) {
			t.Fatalf("seed %d: %d of %d, %v", seed, len(got), len(all), err)
		}
	}
	if err := Sweep(t.Context(), values{all: make([]int64, 11)}, 0, 0, 100, query, nil); !errors.Is(err, ErrCrowded) {
		t.Error(err)
	}
}
