package pointers

import (
	"context"
	"errors"
	"slices"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// mergedTargets returns the value of Draft.merged.
func (d Draft) mergedTargets(ctx context.Context, view people.ViewFunc) (map[ID]string, error) {
	if len(d.relations) == 0 {
		return nil, nil
	}
	merged := map[ID]string{}
	return merged, view.Each(ctx, fhir.Number(d.Person), func(r record.Reader, of people.Holder) error {
		for _, related := range d.relations {
			id, valid := ParseID(related.target)
			if !valid || record.Subject(of.Number) == d.Person {
				continue
			}
			p, found, err := load(r, record.Subject(of.Number), id)
			if err != nil {
				return err
			}
			if found {
				merged[id] = p.kind
			}
		}
		return nil
	})
}

// supersedeMerged deletes the pointers that a stored draft replaces under the patient's other NHS numbers. They are in
// other shards, so a search may briefly find both. After an error, the client's retry completes the deletion.
func (d Draft) supersedeMerged(ctx context.Context, c service.Call) error {
	for _, related := range d.relations {
		if id := ID(related.target); related.code == "replaces" && d.merged[id] != "" {
			_, err := runProcedure(ctx, c, NewDeletion(id, record.RequestID{}))
			if gone, ok := errors.AsType[*RequestError](err); err != nil && !(ok && gone.Status() == 404) {
				return err
			}
		}
	}
	return nil
}

// underOwner calls write, which replaces the pointer with the draft's ID and returns the number under which that is
// stored. If write is rejected and that is another of the patient's numbers, it runs again for that number.
func (d Draft) underOwner(ctx context.Context, c service.Call,
	write func(Draft) (fhir.Response, record.Subject, error)) (fhir.Response, error) {
	resp, owner, rejection := write(d)
	if !service.Is[*RequestError](rejection) || owner == "" || owner == d.Person {
		return resp, rejection
	}
	numbers, err := people.ViewFunc(c.Store().View).Numbers(ctx, fhir.Number(d.Person))
	if err != nil {
		return resp, err
	}
	if !slices.Contains(numbers, fhir.Number(owner)) {
		return resp, rejection
	}
	d.Person, d.document = owner, d.document.Clone()
	d.document.Get("subject").Get("identifier").Set("value", fhir.NewString(string(owner)))
	resp, _, err = write(d)
	return resp, err
}
