package service

import (
	"context"
	"errors"
	"time"

	"vertebra/index"
)

// ErrCrowded: more records than a query's limit have one value, so that no range of values is narrow enough.
var ErrCrowded = errors.New("api: too many records with one value")

// Sweep finds more than one search may. It divides the values from low to high into ranges that each have at most their query's
// limit of matches, and visits the ranges in rising order until visit returns false. The matches of a range are in no order, and
// upTo is its last value. The ranges are not read at one moment.
func Sweep(ctx context.Context, store Store, age time.Duration, low, high int64, query func(low, high int64) *index.Query, visit func(matches []index.Match, upTo int64) bool) error {
	for span := high - low; low <= high; {
		span = min(span, high-low)
		q := query(low, low+span)
		found, err := store.SearchWithin(ctx, age, q)
		switch {
		case err != nil:
			return err
		case found.TooMany && span == 0:
			return ErrCrowded
		case found.TooMany:
			span /= 4
			continue
		case !visit(found.Matches, low+span):
			return nil
		}
		low += span + 1
		if len(found.Matches) < q.Limit/3 {
			span = 2*span + 1
		}
	}
	return nil
}
