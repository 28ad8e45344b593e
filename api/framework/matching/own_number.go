package matching

import (
	"context"
	"errors"
	"slices"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// NumberFor returns the NHS number under which to store a record that was matched with d, so that an unmerge leaves it
// with the right patient. That is the number in d if it is one of the person's, or else the number whose own Patient fits
// d best. The surviving number wins a tie.
func (m Matcher) NumberFor(ctx context.Context, d Details, matched Result) (fhir.Number, error) {
	if matched.Step == CrossCheck {
		return d.Number, nil
	}
	look, best, bestScore := m.Store.Within(m.Age), matched.Person.Number, 0.0
	numbers, err := look.Numbers(ctx, best)
	switch {
	case len(numbers) == 1 || errors.Is(err, people.ErrCircle):
		return best, nil
	case err != nil:
		return "", err
	case slices.Contains(numbers, d.Number):
		return d.Number, nil
	}
	for _, n := range numbers {
		err := look(ctx, record.Subject(n), func(r record.Reader) error {
			patient, found, err := r.Get(people.Key(n))
			if err != nil || !found {
				return err
			}
			for _, p := range d.fuzzyProbes() {
				fit, err := m.Index.Compare(r, patient, p)
				if err != nil {
					return err
				}
				if fit.Score > bestScore {
					best, bestScore = n, fit.Score
				}
			}
			return nil
		})
		if err != nil {
			return "", err
		}
	}
	return best, nil
}
