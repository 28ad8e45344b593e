package simulation

import (
	"math/rand/v2"
	"time"

	"vertebra/lab/simnet"
)

// newRand returns the random number generator of a named source of events.
func newRand(seed uint64, source string) *rand.Rand { return simnet.Rand(seed, source) }

// upTo returns a random duration between 0 and limit, inclusive.
func upTo(dice *rand.Rand, limit time.Duration) time.Duration { return simnet.UpTo(dice, limit) }

// oneOf returns one of the choices at random.
func oneOf[T any](dice *rand.Rand, choices ...T) T { return choices[dice.IntN(len(choices))] }
