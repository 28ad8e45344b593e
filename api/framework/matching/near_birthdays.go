package matching

import (
	"context"
	"sync/atomic"
	"time"
)

// BirthdayBackfill is the stored name of the backfill that gives older patients the postings of [Index.NearByBirthday].
const BirthdayBackfill = "birthdays"

// Birthdays remembers when a node found [BirthdayBackfill] complete. It is safe for concurrent use.
type Birthdays struct{ completed atomic.Pointer[time.Time] }

// IndexedFor returns a value for NearSearch.BirthdaysIndexedFor. backfilled is service.Cluster.Backfilled.
func (b *Birthdays) IndexedFor(ctx context.Context,
	backfilled func(context.Context, string) (bool, error)) (time.Duration, error) {
	if b.completed.Load() == nil {
		done, err := backfilled(ctx, BirthdayBackfill)
		if err != nil {
			return 0, err
		}
		if !done {
			return 0, nil
		}
		b.completed.CompareAndSwap(nil, new(time.Now()))
	}
	return max(time.Since(*b.completed.Load()), time.Nanosecond), nil
}
