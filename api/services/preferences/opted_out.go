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
	// askedAtOnce bounds the people that one bulk check asks for at a time.
	askedAtOnce = 32
	// clockSlack is how far apart the clocks of two nodes may be, and localAge the age at which any node that is not cut off
	// answers by itself.
	clockSlack = time.Second
	localAge   = 5 * time.Second
)

// AllOptedOut says of each number whether its person had opted out before a time: what a bulk check and a research release
// ask. Each is a read of its own.
func AllOptedOut(ctx context.Context, env *service.Env, before time.Time, numbers []fhir.Number) ([]bool, error) {
	since := env.Now().Sub(before) - clockSlack
	views := env.Store.Within(min(max(since, 0), localAge)) // they show all that was acknowledged before the time
	gone := make([]bool, len(numbers))
	err := service.Parallel(ctx, len(numbers), askedAtOnce, func(ctx context.Context, i int) (err error) {
		gone[i], err = hasOptedOut(ctx, views, numbers[i])
		return err
	})
	return gone, err
}

// hasOptedOut asks under every number that the person has or had: a list may be older than a merge, and so may an opt-out.
func hasOptedOut(ctx context.Context, views people.ViewFunc, n fhir.Number) (gone bool, err error) {
	err = views.Each(ctx, n, func(r record.Reader, of people.Holder) (err error) {
		if !gone {
			gone, err = OptedOut(r, of.Number)
		}
		return err
	})
	if errors.Is(err, people.ErrCircle) {
		return true, nil // whose data it is cannot be known, so it is nobody's to have
	}
	return gone, err
}
