package people

import (
	"context"
	"errors"
	"slices"

	"vertebra/api/fhir"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// MaxHops limits the chain of merges that is followed to the surviving number.
const MaxHops = 16

// ErrCircle means that merges form a cycle or exceed MaxHops or MaxMerged. Only older releases could create such data.
// The numbers are treated as invalidated.
var ErrCircle = errors.New("people: merged numbers form a cycle or are too many")

// ViewFunc calls a function with a view of a subject's shard, and returns its error.
type ViewFunc func(ctx context.Context, subject record.Subject, look func(record.Reader) error) error

// WithView returns a ViewFunc that reuses the open view r for the number n.
func (s ViewFunc) WithView(r record.Reader, n fhir.Number) ViewFunc {
	return func(ctx context.Context, subject record.Subject, look func(record.Reader) error) error {
		if subject == record.Subject(n) {
			return look(r)
		}
		return s(ctx, subject, look)
	}
}

// Each calls ask for every number that the patient has had, starting with n and following merges in both directions. A
// choice made under any of them applies to all.
//
// For a patient with one number it opens a single view. Other numbers are read sequentially.
func (s ViewFunc) Each(ctx context.Context, n fhir.Number, ask func(record.Reader, Holder) error) error {
	type step struct{ number, into fhir.Number } // into is the number whose list named this one
	var asked []fhir.Number
	steps := []step{{number: n}}
	retained := false // whether the surviving number was found
	for looks := 0; len(steps) > 0; {
		next := steps[0]
		steps = steps[1:]
		if slices.Contains(asked, next.number) {
			continue
		}
		if looks++; looks > MaxMerged+1 {
			return ErrCircle
		}
		err := s(ctx, record.Subject(next.number), func(r record.Reader) error {
			holder, err := HolderOf(r, next.number)
			if err != nil || next.into != "" && holder.Into != next.into {
				return err // the merge never completed, or was undone
			}
			note, err := MergeListOf(r, next.number)
			if err != nil {
				return err
			}
			asked = append(asked, next.number)
			if holder.Into != "" {
				steps = append(steps, step{number: holder.Into})
			} else {
				retained = true
			}
			for _, old := range note.Numbers {
				steps = append(steps, step{old, next.number})
			}
			return ask(r, holder)
		})
		if err != nil {
			return err
		}
	}
	if !retained {
		return ErrCircle
	}
	return nil
}

// Numbers returns the numbers that Each visits.
func (s ViewFunc) Numbers(ctx context.Context, n fhir.Number) (numbers []fhir.Number, err error) {
	err = s.Each(prefetch.With(ctx, numbersHint), n, func(_ record.Reader, of Holder) error {
		numbers = append(numbers, of.Number)
		return nil
	})
	return numbers, err
}

// Survivor follows merges from n to the surviving number. The result's Security is the strictest on the way, even if
// the error is ErrCircle.
func (s ViewFunc) Survivor(ctx context.Context, n fhir.Number) (holder Holder, err error) {
	ctx = prefetch.With(ctx, holderHint)
	var strictest Security
	for range MaxHops {
		err := s(ctx, record.Subject(n), func(r record.Reader) (err error) {
			holder, err = HolderOf(r, n)
			return err
		})
		strictest = strictest.Stricter(holder.Security)
		holder.Security = strictest
		if err != nil || holder.Into == "" {
			return holder, err
		}
		n = holder.Into
	}
	return holder, ErrCircle
}
