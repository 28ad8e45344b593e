package service

import (
	"context"
	"time"

	"vertebra/index"
)

// Tally returns the totals of a query that has an index.Tally, from data that may be up to age old. It reports false if
// the lists are too long. The caller must then use [Sweep].
func Tally(ctx context.Context, env *Env, age time.Duration, q *index.Query) (index.Totals, bool, error) {
	found, err := env.Store.SearchWithin(ctx, age, q)
	if err != nil || found.TooMany {
		return index.Totals{}, false, err
	}
	return q.Tally.Totals(found.Matches), true, nil
}
