// Package matches measures how accurately and how fast a running node matches people, in death registrations and in
// batch traces. The details are those of synthetic patients with typical mistakes, so each match is known to be right
// or wrong. A fifth of the registrations are hard cases: twins, spouses, parents, namesakes and swapped NHS numbers.
// [Accuracy] also traces people who have no record.
//
// The node must trust a gateway's headers. A run changes it: relatives and namesakes are loaded, and deaths stay
// registered. Only people whose position leaves 2 or 3 when divided by four die, so the mixes of package bench still
// run afterwards.
package matches

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"vertebra/bench/call"
	"vertebra/bench/people"
)

// Node describes a node that holds the first People patients of Generator.
type Node struct {
	// HTTP, GRPC and Admin are host:port. If GRPC is empty, the kinds of registration that load a relative are skipped.
	HTTP, GRPC, Admin string
	Generator         *people.Generator
	People            int
	// Nonce distinguishes this run's data from that of other runs.
	Nonce uint64
}

// requestTimeout is how long one call may take.
const requestTimeout = time.Minute

// mistyped deletes, inserts or replaces a letter, or swaps two adjacent ones.
func mistyped(dice *rand.Rand, name string) string {
	letters := []rune(name)
	at, other := dice.IntN(len(letters)), rune('a'+dice.IntN(26))
	switch kind := dice.IntN(4); {
	case kind == 0 && len(letters) > 2:
		letters = slices.Delete(letters, at, at+1)
	case kind == 1:
		letters = slices.Insert(letters, at, other)
	case kind == 2 && at > 0:
		letters[at-1], letters[at] = letters[at], letters[at-1]
	default:
		letters[at] = other
	}
	return string(letters)
}

// ask sends a request that has to succeed.
func ask(ctx context.Context, c *call.Client, address string, r call.Request) (call.Response, error) {
	a, err := c.Send(ctx, address, r)
	if err == nil && a.Status/100 != 2 {
		err = fmt.Errorf("a %s got status %d %s", r.Method, a.Status, a.Code())
	}
	return a, err
}
