package demographics

import (
	"bytes"
	"context"
	"errors"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/ordering"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// coverage returns the card of the patient whose surviving number is n.
func (s *server) coverage(ctx context.Context, call service.Call, r record.Reader, _ access.Caller,
	n fhir.Number) (fhir.Response, error) {
	own, err := coverage(r, n)
	if err != nil {
		return fhir.Response{}, err
	}
	c, err := mergedCoverage(ctx, people.ViewFunc(call.View).WithView(r, n), nil, n)
	if err != nil {
		return fhir.Response{}, err
	}
	if c == nil {
		c = &own
	}
	return c.response(200, s.env.Server.BaseURL(), s.env.Now()), nil
}

// mergedCoverage returns the coverage of a patient with several NHS numbers: the card that was written last under any
// of them, with the highest version of all. It returns nil if n is the patient's only number, or leads to no valid
// record. ch is nil for a read.
func mergedCoverage(ctx context.Context, view people.ViewFunc, ch *ordering.Change,
	n fhir.Number) (*coverageVersion, error) {
	var c coverageVersion
	var newest record.Record
	numbers, highest := 0, uint64(0)
	err := view.Each(ctx, n, ch.Visit(func(r record.Reader, h people.Holder) error {
		numbers++
		card, found, err := r.Get(coverageKey(h.Number))
		highest = max(highest, card.Version)
		if found && (newest.Body == nil || card.Time > newest.Time) {
			newest = record.Record{Key: coverageKey(h.Number), Time: card.Time, Body: bytes.Clone(card.Body)}
		}
		if err != nil || h.Into != "" {
			return err
		}
		patient, _, err := person(r.Get(people.Key(h.Number)))
		c.number, c.version = h.Number, patient.Version
		return err
	}))
	switch {
	case service.Is[*fhir.Issue](err), errors.Is(err, people.ErrCircle), err == nil && numbers == 1:
		return nil, nil
	case err != nil:
		return nil, err
	case highest != 0:
		c.version = highest
		c.setBody(newest)
	}
	return &c, nil
}

// setBody sets the body from a stored card, naming c's number instead of the merged number that it is stored under.
func (c *coverageVersion) setBody(card record.Record) {
	c.body = card.Body
	under := fhir.Number(card.Key.Subject)
	if under == c.number {
		return
	}
	resource, err := fhir.ParseJSON(card.Body)
	if err != nil { // it was parsed before it was stored
		return
	}
	for _, party := range [...]string{"subscriber", "beneficiary"} {
		if value := resource.Get(party).Get("identifier").Get("value"); value.Str() == string(under) {
			value.Text = string(c.number)
		}
	}
	c.body = resource.JSON()
}
