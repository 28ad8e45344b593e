package service

import (
	"context"
	"errors"
	"slices"
	"time"

	"vertebra/index"
)

// ErrCrowded means that a single value has more matches than the query's limit.
var ErrCrowded = errors.New("api: too many records with one value")

// firstSweepLimit is the limit of a sweep's first searches. A quarter of it fills a page of the usual size.
const firstSweepLimit = 512

// Sweep pages through more matches than one search allows. It divides the values from low to high into ranges that fit
// the query's limit, and visits them in ascending order until visit returns false. Each Match.Subject must begin with
// its value in decimal. The matches of a range are unordered, and upTo is its last value. The ranges are not read from
// one snapshot.
//
// The cost follows the number of matches visited, however many remain. The limit starts small and grows with each
// range. A search that exceeds it returns a sample, which shows where to end the range, and the density of each range
// determines the length of the next.
func Sweep(ctx context.Context, store Store, age time.Duration, low, high int64,
	query func(low, high int64) *index.Query, visit func(matches []index.Match, upTo int64) bool) error {
	limit, tooBroad := firstSweepLimit, false
	for span := high - low; low <= high; {
		span = min(span, high-low)
		q := query(low, low+span)
		maxLimit := q.Limit
		if span > 0 { // another node uses the full limit, which only enlarges the sample
			q.Limit = min(limit, maxLimit)
		}
		found, err := store.SearchWithin(ctx, age, q)
		switch {
		case err != nil:
			return err
		case found.TooMany && span == 0:
			return ErrCrowded
		case found.TooMany && len(found.Matches) <= q.Limit: // too many candidates, so there is no sample
			span, tooBroad = span/4, true
			continue
		case found.TooMany:
			span = max(0, min(sortedValues(found.Matches)[q.Limit/4]-low, span-1))
			continue
		case !visit(found.Matches, low+span):
			return nil
		}
		low, limit = low+span+1, min(4*limit, maxLimit)
		switch count := len(found.Matches); {
		case count > q.Limit/8:
			width := float64(low - sortedValues(found.Matches)[0])
			span = int64(min(width/float64(count)*0.75*float64(limit), float64(high-low)))
		case tooBroad:
			span = 2*span + 1
		default:
			span = high - low
		}
	}
	return nil
}

// sortedValues returns the numbers with which the subjects of the matches begin, in ascending order.
func sortedValues(matches []index.Match) []int64 {
	values := make([]int64, len(matches))
	for i, m := range matches {
		for _, c := range m.Subject {
			if c < '0' || c > '9' {
				break
			}
			values[i] = 10*values[i] + int64(c-'0')
		}
	}
	slices.Sort(values)
	return values
}
