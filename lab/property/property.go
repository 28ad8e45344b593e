package property

import (
	"flag"
	"sync"

	"pgregory.net/rapid"
)

const defaultSeed = "20261224"

var seed = sync.OnceValue(func() uint64 {
	chosen := flag.Lookup("rapid.seed").Value.(flag.Getter)
	if chosen.String() == "0" {
		_ = chosen.Set(defaultSeed) // the value is valid
	}
	return chosen.Get().(uint64)
})

// Seed returns the seed of this run, for a test that draws its own examples.
func Seed() uint64 { return seed() }

// Check is like rapid.Check, but always uses [Seed].
func Check(t rapid.TB, holds func(*rapid.T)) {
	t.Helper()
	seed()
	rapid.Check(t, holds)
}
