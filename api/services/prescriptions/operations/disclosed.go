package operations

import (
	"context"
	"errors"
	"strings"

	"vertebra/api/framework/people"
	"vertebra/api/services/prescriptions"
	"vertebra/api/services/prescriptions/message"
	"vertebra/storage/record"
)

// An order is a copy of what was known of the patient when it was written. It leaves to trackers and pharmacies without
// what the person's own record hides by now, but whole to the pharmacy that the person has nominated, which delivers.

// concealing notes what the answer must not tell of the person of a prescription.
func (p *prescribing) concealing(ctx context.Context, person record.Subject) error {
	if _, err := p.retained(ctx, person); err != nil {
		return err
	}
	p.Redact(message.PrescriptionRule(), people.Holder{Concealed: p.concealed.of(person)})
	return nil
}

// concealedIn is what the copy of an order for a pharmacy must not tell. The pharmacy is the nominated one if the message
// says so and the caller is of it: what a message says of itself anybody can write, and the trackers name the pharmacy.
func (p *prescribing) concealedIn(one *prescriptions.Prescription, pharmacy string) *people.Concealment {
	concealed := p.concealed.of(one.Person).From(p.Caller())
	if concealed != nil && one.Nominated != "" && one.Nominated == pharmacy && strings.EqualFold(pharmacy, p.Caller().Organisation) {
		return nil
	}
	return concealed
}

// disclosedOrders takes from the orders of a release what the pharmacy must not learn.
func (p *prescribing) disclosedOrders(results []prescriptions.Result) (err error) {
	for i := range results {
		r := &results[i]
		if r.Body, err = p.concealedIn(r.Prescription, r.Holder.Organisation).JSON(r.Body); err != nil {
			return err
		}
	}
	return nil
}

// originals finds a stored order, as it was signed and as it is given out; neither where there is none.
func (p *prescribing) originals(ctx context.Context, id prescriptions.ID) (signed, disclosed []byte, err error) {
	var person record.Subject
	err = p.rules().Look(ctx, id, "", func(r record.Reader, one *prescriptions.Prescription) (err error) {
		person = one.Person
		signed, err = one.OrderBody(r)
		return err
	})
	if errors.Is(err, prescriptions.NotFound) {
		return nil, nil, nil
	}
	if err != nil {
		return nil, nil, err
	}
	if _, err = p.retained(ctx, person); err != nil {
		return nil, nil, err
	}
	disclosed, err = p.concealed.of(person).From(p.Caller()).JSON(signed)
	return signed, disclosed, err
}
