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

// An order holds a copy of the patient's details. It is redacted according to the patient's current restriction, except
// for the nominated pharmacy, which needs the address for deliveries.

// redact applies the patient's redaction to the whole response, which is a record with the given parties.
func (p *call) redact(ctx context.Context, person record.Subject, parties people.Parties) error {
	if _, err := p.survivingNumber(ctx, person); err != nil {
		return err
	}
	hidden := p.redactions.of(person).WithParties(parties)
	p.Redact(message.PrescriptionRule(), people.Holder{Restrictions: hidden})
	return nil
}

// redactionFor returns the redaction for an order that is released to a pharmacy. For the exemption, both the message
// and the token must name the nominated pharmacy, because any caller could copy its code from a tracker.
func (p *call) redactionFor(one *prescriptions.Prescription, pharmacy string) *people.Redaction {
	concealed := p.redactions.of(one.Person).For(p.Caller())
	if concealed != nil && one.Nominated != "" && one.Nominated == pharmacy && strings.EqualFold(pharmacy, p.Caller().Organisation) {
		return nil
	}
	return concealed
}

// redactOrders redacts the orders of a release.
func (p *call) redactOrders(results []prescriptions.Result) (err error) {
	for i := range results {
		r := &results[i]
		if r.Body, err = p.redactionFor(r.Prescription, r.Holder.Organisation).JSON(r.Body); err != nil {
			return err
		}
	}
	return nil
}

// originals implements message.Originals for the caller.
func (p *call) originals(ctx context.Context, id prescriptions.ID) (order message.Original, err error) {
	var person record.Subject
	err = p.rules().View(ctx, id, "", func(r record.Reader, one *prescriptions.Prescription) (err error) {
		person, order.Arrived, order.Accepted = one.Person, one.Arrived(), !one.SignatureFails
		order.Signed, err = one.OrderBody(r)
		return err
	})
	if errors.Is(err, prescriptions.NotFound) {
		return message.Original{}, nil
	}
	if err != nil {
		return order, err
	}
	if _, err = p.survivingNumber(ctx, person); err != nil {
		return order, err
	}
	order.Disclosed, err = p.redactions.of(person).For(p.Caller()).JSON(order.Signed)
	return order, err
}
