package bulk

import (
	"context"
	"errors"
	"slices"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// numbersUnder returns a superseded or invalidated number and the numbers that were merged into it, directly or not.
func (p *person) numbersUnder(ctx context.Context) ([]fhir.Number, error) {
	numbers := []fhir.Number{p.number}
	// Each visits a merged number after the number that it was merged into.
	err := p.view.Each(ctx, p.number, func(_ record.Reader, holder people.Holder) error {
		if holder.Number != p.number && slices.Contains(numbers, holder.Into) {
			numbers = append(numbers, holder.Number)
		}
		return nil
	})
	if errors.Is(err, people.ErrCircle) {
		return numbers[:1], nil
	}
	return numbers, err
}
