package service

import (
	"context"
	"errors"
	"time"

	"vertebra/index"
)

// ErrCrowded means that a single value has more matches than the query's limit.
var ErrCrowded = errors.New("api: too many records with one value")

// Sweep pages through more matches than one search allows. It divides the values from low to high into ranges that fit
// the query's limit, and visits them in ascending order until visit returns false. The matches of a range are
// unordered, and upTo is its last value. The ranges are not read from one snapshot.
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
