package referrals

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
)

// BookEReferral implements vertebrav1.EReferralsServer. It follows the booking protocol of DESIGN.md.
func (s *ersServer) BookEReferral(ctx context.Context,
	r *vertebrav1.EReferralsBodyRequest) (*httpbody.HttpBody, error) {
	book := operation{name: "BookEReferral", writes: true, body: service.Body(r.GetBody())}
	return s.serve(ctx, book, func(ctx context.Context, c ersCall) (resp fhir.Response, err error) {
		wanted, err := parseSlotChoice(c.body)
		if err != nil {
			return resp, err
		}
		e, p, err := c.findEpisode(ctx, wanted.ubrn)
		if err != nil {
			return resp, err
		}
		w := ersWrite{ersCall: c, subject: e.Referral.person(), respond: func(e episode) fhir.Response {
			return fhir.Response{
				Status: 201, Version: e.Booking.Version, Body: e.appointment(e.Booking.ID).JSON(),
				Header: map[string]string{"Location": s.bars.url(appointment+"/"+e.Booking.ID, nil)},
			}
		}}
		if c.target, err = c.chosenService(ctx, e, p, wanted); err != nil {
			return w.replayOr(ctx, err)
		}
		t, err := c.planBooking(ctx, e.Referral, p, wanted)
		if err == nil {
			err = s.holdSlot(ctx, c, t)
		}
		if err != nil {
			return w.replayOr(ctx, err)
		}
		if err = s.bars.address(ctx, c.call, t); err == nil {
			resp, err = w.commit(ctx, func(tx *txn.Tx) (episode, error) { return s.book(tx, c, e, t) })
		}
		s.bars.finishHold(ctx, c.call, t.next, resp, err)
		return resp, err
	})
}

// chosenService checks that the referral can be booked at the service that was chosen, and returns that service.
func (c ersCall) chosenService(ctx context.Context, e episode, p person, wanted slotChoice) (provider, error) {
	entry, listed := e.Referral.Choice.shortlisted(wanted.service)
	switch err := cmp.Or(e.checkVersion("incomingReferral", wanted.version), e.Referral.checkBookable(c.as)); {
	case err != nil:
		return provider{}, err
	case p.dead: // a referral under a merged number ends shortly after the death
		return provider{}, invalidState("The referral has ended")
	case !slices.Contains(p.numbers, wanted.patient):
		return provider{}, inappropriateValue("participant", "names another patient than the referral")
	case !listed:
		return provider{}, inappropriateValue("participant", "names a service that is not on the shortlist")
	}
	chosen, err := c.availableService(ctx, wanted.service)
	if err != nil || chosen.is(entry) {
		return chosen, err
	}
	successor, err := directory.Recipient(ctx, c.current, entry.Organisation, c.now)
	if err == nil && successor != chosen.Organisation {
		err = serviceUnavailable(wanted.service, "now belongs to another organisation")
	}
	return chosen, err
}

// planBooking returns the transition that books a slot of c.target for an e-referral.
func (c ersCall) planBooking(ctx context.Context, basis state, p person, wanted slotChoice) (*transition, error) {
	offered, err := c.offeredSlot(ctx, wanted)
	if err != nil {
		return nil, err
	}
	source, err := c.referringService(ctx, basis)
	if err != nil {
		return nil, err
	}
	content := fhir.Object("resourceType", appointment, "status", "booked", "description", bookingDescription,
		"start", offered.Get("start"), "end", offered.Get("end"), "created", timestamp(c.now),
		"slot", fhir.Array(fhir.Object("reference", "Slot/"+wanted.slot)),
		"participant", participants(patientReference(fhir.Number(basis.Number)), identifiedBy(serviceSystem, wanted.service)))
	markBooking(content, basis)
	return &transition{
		kind: appointment, event: bookingRequest, reason: "new", status: "booked", focus: content, content: content,
		person: p, source: source, by: c.as, step: step{by: c.as, replaces: true},
		next: state{
			Kind: appointment, Number: basis.Number, Created: c.now, Sender: source.party, Receiver: c.target.party,
			Slot: wanted.slot, Start: wanted.start, End: wanted.end, BasedOn: basis.ID, EReferral: true,
		},
	}, nil
}

// offeredSlot returns the Slot that was chosen, if it exists and has not begun.
func (c ersCall) offeredSlot(ctx context.Context, wanted slotChoice) (resource *fhir.Value, err error) {
	key := slotKey(c.target.party, wanted.slot)
	err = c.current(ctx, key.Subject, func(r record.Reader) error {
		one, err := loadSlot(r, key)
		switch {
		case err != nil:
		case one.record.Version == 0 || !one.Start.After(c.now):
			err = brokenRule("SLOT_NOT_AVAILABLE", "The service has no such slot in the future")
		case !one.Start.Equal(wanted.start):
			err = invalidValue("start", "must be that of the slot")
		case !one.End.Equal(wanted.end):
			err = invalidValue("end", "must be that of the slot")
		default:
			resource, err = one.resource()
		}
		return err
	})
	return resource, err
}

// referringService returns the sender of an e-referral's booking: the referrer or its successor, with the service that
// receives its messages, if it has one.
func (c ersCall) referringService(ctx context.Context, basis state) (provider, error) {
	successor, err := directory.Recipient(ctx, c.current, basis.Sender.Organisation, c.now)
	referrer := call{organisation: cmp.Or(successor, basis.Sender.Organisation), current: c.current}
	if err != nil || referrer.organisation == c.target.Organisation { // a service would not get its own message
		return provider{party: party{Organisation: referrer.organisation}}, err
	}
	return referrer.ownProvider(ctx)
}

// holdSlot gives a new booking its ID, and holds its slot.
func (s *ersServer) holdSlot(ctx context.Context, c ersCall, t *transition) (err error) {
	if err := cmp.Or(t.admit(t.person.states, c.now), s.bars.assignIDs(&t.next)); err != nil {
		return err
	}
	t.next.ID, err = s.bars.hold(ctx, c.call, t.next)
	if issue, ok := errors.AsType[*fhir.Issue](err); ok && issue.Status < 500 {
		return brokenRule("SLOT_NOT_AVAILABLE", issue.Diagnostics)
	}
	return err
}

// book is the transaction function that creates a booking and puts its referral under review.
func (s *ersServer) book(tx *txn.Tx, c ersCall, old episode, t *transition) (e episode, err error) {
	if err := old.checkUnchanged(tx); err != nil {
		return e, err
	}
	e = old
	if e.Booking, _, err = s.bars.apply(tx, c.call, t); err != nil {
		return e, err
	}
	next := &e.Referral.Choice
	next.State, next.Accepted, next.Decision = stateBooked, false, decision{}
	next.Booking, next.Start, next.End = e.Booking.ID, t.content.Get("start").Str(), t.content.Get("end").Str()
	if code := cmp.Or(codesIn(c.target.resource.Get("specialty"), "")...); next.Specialty == "" && isCode(code) {
		next.Specialty = code
	}
	e.Referral.Receiver = e.Booking.Receiver
	e.Referral.touch(c.now)
	err = s.bars.save(tx, old.Referral, &e.Referral, c.now)
	return e, err
}
