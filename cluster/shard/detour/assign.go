package detour

import (
	"cmp"
	"slices"
	"time"
)

// Candidate is a replica that could serve a read.
type Candidate struct {
	Server    string
	RoundTrip time.Duration
	// Preferred marks a replica that goes before nearer ones, and SameCentre one in the reader's data centre.
	Preferred, SameCentre bool
	// Rank orders equally near nodes. It should differ between readers, so that they share the load.
	Rank uint64
	// LastResort means that the replica probably cannot serve the read.
	LastResort bool
	// Failures counts the times that it has failed this read.
	Failures int
}

// IsDoubtful reports whether a read should not wait for the candidate alone.
func (c Candidate) IsDoubtful() bool { return c.LastResort || c.Failures > 0 }

// equallyNear is the difference between round trips below which processing and noise dominate.
const equallyNear = time.Millisecond

// class returns a number that is lower for a better kind of candidate, whatever its distance.
func (c Candidate) class() int {
	switch {
	case c.IsDoubtful():
		return 2 + c.Failures
	case c.Preferred:
		return 0
	}
	return 1
}

// best reduces a list to the candidates that are as good as any.
func best(all []Candidate) []Candidate {
	if len(all) < 2 {
		return all
	}
	first := slices.MinFunc(all, func(a, b Candidate) int {
		return cmp.Or(cmp.Compare(a.class(), b.class()), cmp.Compare(a.RoundTrip, b.RoundTrip))
	})
	all = slices.DeleteFunc(all, func(c Candidate) bool {
		return c.class() != first.class() || c.RoundTrip >= first.RoundTrip+equallyNear
	})
	if slices.ContainsFunc(all, func(c Candidate) bool { return c.SameCentre }) {
		all = slices.DeleteFunc(all, func(c Candidate) bool { return !c.SameCentre })
	}
	return all
}

// Part is the shards that one node is asked for.
type Part struct {
	Candidate
	// Shards holds indexes into the argument of [Assign].
	Shards []int
}

// Assign gives each shard to one of its best candidates, and uses few nodes by a greedy set cover. It omits the shards
// that have no candidate, and overwrites the lists.
func Assign(shards [][]Candidate) (parts []Part) {
	for i := range shards {
		shards[i] = best(shards[i])
	}
	for {
		p := Part{Candidate: commonest(shards)}
		if p.Server == "" {
			return parts
		}
		for i, all := range shards {
			if slices.ContainsFunc(all, func(c Candidate) bool { return c.Server == p.Server }) {
				p.Shards, shards[i] = append(p.Shards, i), nil
			}
		}
		parts = append(parts, p)
	}
}

// commonest returns the candidate with the most shards, or the zero value. The lower rank wins a tie.
func commonest(shards [][]Candidate) (top Candidate) {
	counts, most := map[string]int{}, 0
	for _, all := range shards {
		for _, c := range all {
			counts[c.Server]++
			if cmp.Or(cmp.Compare(counts[c.Server], most), cmp.Compare(top.Rank, c.Rank)) > 0 {
				top, most = c, counts[c.Server]
			}
		}
	}
	return top
}
