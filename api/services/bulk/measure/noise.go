package measure

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
)

// maxNoise is the most by which noise changes a count. Each of its two layers contributes half.
const maxNoise = 2

// noise perturbs the counts of one group before they are rounded. Rounding alone is a function of the count, so two
// reports that differ by one patient would reveal that patient wherever a count is at the edge of its rounding.
//
// The noise of a count is the sum of two layers. Both derive from a secret, the period, the criteria that select the
// count's patients, and the members of the stratum's initial population, so the same data gives the same report.
//
//   - The steady layer depends on nothing else. No number of repeats can average it away while those members stay.
//   - The shifting layer also depends on the records of the initial population in all strata. Without it, the noise
//     would only move the edge of the rounding, and a count that changed would prove that one of its patients had.
//
// The members of the other populations play no part: noise that followed the numerator would change exactly when the
// patient is in it.
//
// It holds a seed for each population. The nil noise changes nothing.
type noise [][]byte

// newNoise returns the noise of a group, or nil without a secret.
func newNoise(secret []byte, period Period, g Group) (seeds noise) {
	if secret == nil {
		return nil
	}
	mac := hmac.New(sha256.New, secret)
	first, last := period.Days()
	fmt.Fprintln(mac, first, last)
	// A seed covers the populations so far, so groups that share their first populations report the same counts of them.
	for _, criteria := range g.Populations {
		include, exclude := slices.Sorted(slices.Values(criteria.Include)), slices.Sorted(slices.Values(criteria.Exclude))
		fmt.Fprintf(mac, "%q %q\n", include, exclude)
		seeds = append(seeds, mac.Sum(nil))
	}
	return seeds
}

// apply returns a cell's counts with noise. total is the sum of the group's cells. No count is negative, or larger than
// that of the population which contains it.
func (seeds noise) apply(c, total cell) counts {
	noisy := c.counts
	for population, seed := range seeds {
		steady := binary.BigEndian.AppendUint64(slices.Clip(seed), c.members)
		shifting := binary.BigEndian.AppendUint64(slices.Clip(steady), total.members)
		shifting = binary.BigEndian.AppendUint32(shifting, total.records)
		noisy[population] = uint32(max(0, int64(c.counts[population])+layer(steady)+layer(shifting)))
		if population > Initial {
			noisy[population] = min(noisy[population], noisy[population-1])
		}
	}
	return noisy
}

// layer returns one layer of noise, which is -1, 0 or 1.
func layer(seed []byte) int64 {
	sum := sha256.Sum256(seed)
	return int64(binary.BigEndian.Uint64(sum[:])%(maxNoise+1)) - maxNoise/2
}
