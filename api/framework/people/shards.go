package people

import (
	"context"
	"errors"
	"slices"

	"vertebra/api/fhir"
	"vertebra/storage/record"
)

// MaxHops bounds how many superseded numbers are followed to the retained one. Nobody has had a dozen numbers; a circle would
// be a defect.
const MaxHops = 16

// ErrCircle: superseded numbers lead on for longer than MaxHops, or more of them than one person has had to the same. They
// stand for nobody, and are answered like invalidated ones. Merges let none come about: they are from earlier builds.
var ErrCircle = errors.New("people: superseded numbers lead nowhere")

// ViewFunc runs look on a view of a subject's shard, and returns its error: all that finding a person takes of the cluster.
type ViewFunc func(ctx context.Context, subject record.Subject, look func(record.Reader) error) error

// Having is s with a view at hand of the shard of n.
func (s ViewFunc) Having(r record.Reader, n fhir.Number) ViewFunc {
	return func(ctx context.Context, subject record.Subject, look func(record.Reader) error) error {
		if subject == record.Subject(n) {
			return look(r)
		}
		return s(ctx, subject, look)
	}
}

// Each asks about each number that the person of n has or had: n first, then those that it was merged into, and those that
// were merged into them. What a person has asked for under one of them binds under all.
//
// A person who has had one number costs one view, and in it the look for a record that is not there. Other numbers may be in
// other shards, and are asked one behind the other.
func (s ViewFunc) Each(ctx context.Context, n fhir.Number, ask func(record.Reader, Holder) error) error {
	type step struct{ number, into fhir.Number } // into: the number that a note says it was merged into
	var asked []fhir.Number
	steps := []step{{number: n}}
	retained := false // one of them was merged into no other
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
				return err // the merge was never made, or taken back
			}
			note, err := NoteOf(r, next.number)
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

// Numbers lists the numbers that Each asks about.
func (s ViewFunc) Numbers(ctx context.Context, n fhir.Number) (numbers []fhir.Number, err error) {
	err = s.Each(ctx, n, func(_ record.Reader, of Holder) error {
		numbers = append(numbers, of.Number)
		return nil
	})
	return numbers, err
}

// Retained returns the person of n under the number that counts. Security is that of the strictest number on the way
// there, also beside ErrCircle.
func (s ViewFunc) Retained(ctx context.Context, n fhir.Number) (holder Holder, err error) {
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
