package web

import (
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
)

func TestRepeatReturnsTheFirstResult(t *testing.T) {
	var outcomes Outcomes[int32]
	var applied atomic.Int32
	apply := func() int32 { return applied.Add(1) }
	var clicks sync.WaitGroup
	for range 8 {
		clicks.Go(func() {
			if got := outcomes.Once("first", apply); got != 1 {
				t.Errorf("a repeat returned %d", got)
			}
		})
	}
	clicks.Wait()
	for i := range maxOutcomes {
		outcomes.Once(strconv.Itoa(i), apply)
	}
	if _, found := outcomes.Find("first"); found || len(outcomes.results) != maxOutcomes {
		t.Errorf("%d results are kept, with the oldest: %v", len(outcomes.results), found)
	}
}
