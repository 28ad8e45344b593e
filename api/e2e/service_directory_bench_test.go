package e2e

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"testing"
)

// BenchmarkFindServices measures an HTTP search on a real node. Twenty services are within its 10 km. All others have
// the same type, and are spread evenly over an area the size of England, right up to the edge of that circle.
//
//	go test ./api/e2e -run '^$' -bench FindServices -benchtime 2000x
func BenchmarkFindServices(b *testing.B) {
	for _, size := range []int{1000, 10_000, 100_000} {
		b.Run(fmt.Sprint("services=", size), func(b *testing.B) {
			s, rng, batch := newSpine(b), rand.New(rand.NewPCG(1, 1)), map[string]string{}
			for i := range size {
				north, east := float64(i)/4, 0. // in km
				for placed := i < 20; !placed; placed = math.Hypot(north, east) > 10.1 {
					north, east = 500*(rng.Float64()-0.5), 260*(rng.Float64()-0.5)
				}
				id := strconv.Itoa(i)
				batch[id] = dentistBody(fmt.Sprint("V0", id), id, 53+north/111.2, -1+east/66.9)
				if len(batch) == 500 {
					storeServices(b, s, batch)
					clear(batch)
				}
			}
			const search = findDentists + "&location.near=53|-1|10&age=40&open-at=now&capacity=green,amber"
			s.benchmarkRequest(b, "nearby=20", nil, func() { s.expect(s.ask("app", "GET", search, ""), 200, "total", "20") })
		})
	}
}
