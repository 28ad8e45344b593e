package deaths

import (
	"context"
	"errors"
	"slices"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// afterUnmerge reconsiders the registrations that were linked to the surviving patient during a merge.
func (s *server) afterUnmerge(ctx context.Context, store service.Store, u service.Unmerge) error {
	var numbers []fhir.Number
	var linked []string
	err := people.ViewFunc(store.View).Each(ctx, u.From, func(r record.Reader, of people.Holder) error {
		numbers = append(numbers, of.Number)
		rec, found, err := r.Get(linkKey(of.Number))
		if err != nil || !found || rec.Time < u.Since.UnixMicro() {
			return err
		}
		l, err := links.Value(rec)
		if l.Registration != "" {
			linked = append(linked, l.Registration)
		}
		return err
	})
	if err != nil && !errors.Is(err, people.ErrCircle) {
		return err
	}
	for _, number := range linked {
		p := procedure{s, store, registrationKey(number)}
		_, _, err := p.change(ctx, record.RequestID{}, func(g registration) (*registration, error) {
			return p.separate(ctx, g, numbers)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// separate returns a registration after an unmerge has left its patient with the given NHS numbers, or nil if it stays
// as it is. The death stays only if it was sent for one of those numbers, or its details still confirm the patient.
func (p procedure) separate(ctx context.Context, g registration, numbers []fhir.Number) (*registration, error) {
	details, err := g.details()
	if err != nil {
		return nil, err
	}
	sentFor, resolved := details.Number, g.Way == byHand && len(g.Verdicts) > 0
	if resolved {
		sentFor = g.Verdicts[len(g.Verdicts)-1].Person
	}
	if !slices.Contains(numbers, g.Person) || slices.Contains(numbers, sentFor) {
		return nil, nil
	}
	linked := g.Person
	g.Person, g.Changed = "", p.env.Now().UTC()
	if resolved {
		g.setStatus(matched, "", sentFor)
	} else if err := p.match(ctx, &g, details, g.Way); err != nil {
		return nil, err
	}
	if g.Status == matched && slices.Contains(numbers, g.Meant) {
		return nil, nil
	}
	g.Person, g.Plan = linked, slices.Insert(g.Plan, 0, step{Person: linked, Withdraw: true})
	return &g, nil
}
