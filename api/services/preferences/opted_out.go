package preferences

import (
	"context"
	"errors"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

const (
	// maxConcurrentReads limits the concurrent reads of one bulk check.
	maxConcurrentReads = 32
	// clockSlack is the allowed clock skew between nodes. localAge is a staleness at which any connected node can read
	// locally.
	clockSlack = time.Second
	localAge   = 5 * time.Second
)

// AllOptedOut reports for each NHS number whether the patient has opted out. It reflects at least the changes that were
// acknowledged before the given time.
func AllOptedOut(ctx context.Context, env *service.Env, before time.Time, numbers []fhir.Number) ([]bool, error) {
	since := env.Now().Sub(before) - clockSlack
	views := env.Store.Within(min(max(since, 0), localAge))
	gone := make([]bool, len(numbers))
	err := service.Parallel(ctx, len(numbers), maxConcurrentReads, func(ctx context.Context, i int) (err error) {
		gone[i], err = hasOptedOut(ctx, views, numbers[i])
		return err
	})
	return gone, err
}

// numberReader reads each of a patient's NHS numbers.
type numberReader interface {
	Each(ctx context.Context, n fhir.Number, visit func(record.Reader, people.Holder) error) error
}

// hasOptedOut checks all the patient's NHS numbers, because both n and the opt-out may predate a merge.
func hasOptedOut(ctx context.Context, views numberReader, n fhir.Number) (gone bool, err error) {
	err = views.Each(ctx, n, func(r record.Reader, of people.Holder) (err error) {
		if !gone {
			gone, err = OptedOut(r, of.Number)
		}
		return err
	})
	if errors.Is(err, people.ErrCircle) {
		return true, nil // the patient cannot be identified, so do not share
	}
	return gone, err
}

// IsOptOut reports whether a write stores a Consent that opts out.
func IsOptOut(w record.Write) bool {
	if w.Key.Table != record.Preferences {
		return false
	}
	optedOut, _, _ := attributesOf(record.Record{Attributes: w.Attributes}) // a deletion has no attributes
	return optedOut
}
