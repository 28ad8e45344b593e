package consensus

import (
	"math/rand/v2"
	"testing"
)

// Through appends, truncations and compactions, logSizes stays within one run of the exact sizes, and within its horizon.
func TestLogSizesMatchTheEntries(t *testing.T) {
	const horizon = 4 << 20
	rng := rand.New(rand.NewPCG(1, 2))
	sizes, exact, first := logSizes{horizon: horizon}, []uint64{0}, uint64(1)
	for range 5000 {
		next := uint64(len(exact))
		switch n := rng.IntN(1000); {
		case n < 5:
			from := max(first, next-min(next, rng.Uint64N(20)))
			sizes.truncate(from)
			exact = exact[:from]
		case n < 6:
			first += rng.Uint64N(next - first + 1)
			sizes.compact(first - 1)
		case n < 40:
			exact = append(exact, 100_000+rng.Uint64N(500_000))
			sizes.add(next, exact[next])
		default:
			exact = append(exact, 30+rng.Uint64N(5000))
			sizes.add(next, exact[next])
		}
		limit := rng.Uint64N(horizon / 4)
		from, kept := max(sizes.fitting(limit), first), uint64(0)
		for _, size := range exact[from:] {
			kept += size
		}
		if kept > limit+2*runBytes || from > max(first, sizes.first()) && kept+exact[from-1]+2*runBytes < limit {
			t.Fatalf("%d bytes are kept from entry %d for a limit of %d", kept, from, limit)
		}
		if sizes.bytes > horizon+600_000 {
			t.Fatalf("the sizes of %d bytes are remembered", sizes.bytes)
		}
	}
}
