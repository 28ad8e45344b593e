package referrals

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
)

// side is a set of parties.
type side uint8

const (
	sender side = 1 << iota
	receiver
	patient
)

// step is a permitted change in the workflow of referrals and bookings.
type step struct {
	// reasons, statuses and from are space-separated lists. A step without from creates a record.
	event, reasons, statuses string
	by                       side
	from                     string
	// replaces marks a step that stores the resource that was sent. putOnly marks one that a message cannot request.
	replaces, putOnly bool
}

var steps = []step{
	{event: referralRequest, reasons: "new", statuses: "active", by: sender, replaces: true},
	{event: referralRequest, reasons: "update", statuses: "active on-hold", by: sender, from: "active on-hold", replaces: true},
	{event: referralRequest, reasons: "update", statuses: "revoked entered-in-error", by: sender, from: "active on-hold"},
	{event: referralResponse, reasons: "new update", statuses: "active completed revoked", by: receiver, from: "active on-hold"},
	{event: bookingRequest, reasons: "new", statuses: "booked", by: sender | patient, replaces: true},
	{event: bookingRequest, reasons: "update", statuses: "booked", by: sender | receiver, from: "booked", replaces: true},
	{event: bookingRequest, reasons: "update", statuses: "cancelled", by: sender | receiver | patient, from: "booked"},
	{event: bookingRequest, reasons: "update", statuses: "entered-in-error", by: sender | receiver, from: "booked"},
	{event: bookingRequest, reasons: "update", statuses: "arrived fulfilled noshow", by: receiver, from: "booked arrived", putOnly: true},
}

func among(list, word string) bool { return slices.Contains(strings.Fields(list), word) }

// creates reports whether the transition asks for a new referral or booking.
func (t *transition) creates() bool {
	return t.reason == "new" && (t.event == referralRequest || t.event == bookingRequest)
}

// plan finds the step and the record of a transition, and makes every check that does not depend on the record's status.
func (t *transition) plan(c *call) error {
	i := slices.IndexFunc(steps, func(s step) bool {
		return s.event == t.event && among(s.reasons, t.reason) && among(s.statuses, t.status) && (!s.putOnly || t.sent == nil)
	})
	if i < 0 {
		return badContent("invariant", "No workflow has the event "+t.event+" with the reason "+t.reason+" and that status of the "+t.kind)
	}
	t.step = steps[i]
	if updated := t.focus.Get("meta").Get("lastUpdated"); updated != nil {
		if _, ok := instant(updated.Str()); !ok || len(updated.Text) > 64 {
			return badContent("value", "meta.lastUpdated must be a time with an offset")
		}
		t.lastUpdated = updated.Text
	}

	if t.creates() {
		under := cmp.Or(t.number, t.person.Number) // the number that was sent, or the placeholder
		t.next = state{Kind: t.kind, Number: string(under), Created: c.now, Sender: t.source.party, Receiver: c.target.party}
		t.by = sender
		if t.next.unidentified() {
			t.next.ID, t.next.Unnoted = t.id, t.kind == referral
		}
		if c.organisation == "" {
			t.by, t.next.SelfBooked = patient, true
		}
	} else if err := t.findRecord(c); err != nil {
		return err
	}
	switch {
	case t.by&t.step.by == 0 && t.sent != nil:
		return badContent("invariant", "No workflow lets this side of the "+t.kind+" send that message")
	case t.by&t.step.by == 0:
		return forbidden("This side of the " + t.kind + " may not give it that status")
	case t.creates() && !c.target.open():
		return unprocessable("not-supported", "The service takes no new referrals or bookings: it is not active, or has no active endpoint")
	case t.event == referralResponse && c.target.Mailbox == "" && t.next.Sender.Mailbox == "":
		return unprocessable("not-supported", "The service that sent the referral has no endpoint for a response")
	case t.sent != nil && t.step.replaces && t.number == "" && !t.creates() && !t.next.unidentified():
		return badContent("invariant", "The "+t.kind+" has an NHS number, which an update must repeat")
	case t.kind == appointment:
		return t.checkBooking()
	case t.step.replaces:
		return t.checkReferral(c.target)
	}
	return nil
}

// respondsTo returns the Bundle.id that a response names.
func (t *transition) respondsTo() string {
	return t.sent.header.Get("response").Get("identifier").Str()
}

// recordAmong returns the patient's record that an update or a response is about, or the zero state.
func (t *transition) recordAmong(p person, target party) (found state) {
	if t.event != referralResponse {
		return p.state(t.kind, t.id)
	}
	request := t.respondsTo()
	best := 0 // senders choose Bundle ids, and two may choose the same
	for _, s := range p.states {
		fit := 1
		if s.Receiver.is(t.source.party) && s.Sender.is(target) {
			fit += 2
			if s.current() {
				fit += 2
			}
		}
		if strings.EqualFold(s.Request, request) {
			fit++
		}
		if s.hasRequest(request) && fit > best {
			found, best = s, fit
		}
	}
	return found
}

// findRecord finds the record that an update or a response is about, and determines which side the caller is.
func (t *transition) findRecord(c *call) error {
	if t.event == referralResponse {
		if response := t.sent.header.Get("response"); response.Get("identifier").Str() == "" || response.Get("code").Str() != "ok" {
			return badContent("invariant", "MessageHeader.response must have the Bundle.id of the request as its identifier, and the code ok")
		}
	}
	t.next = t.recordAmong(t.person, c.target.party)
	switch s := t.next; {
	case t.id == "" && t.event != referralResponse:
		return badContent("required", "An update must have the id of the answer in "+t.kind+".id")
	case s.Version == 0:
		return notFound(t.kind)
	case s.hasChoice():
		return forbidden("An e-referral is changed through " + ersPrefix)
	case c.organisation == "" && t.person.isCaller(c):
		t.by = patient
	case c.sidesOf(s) == 0:
		return forbidden("The " + t.kind + " is another organisation's, or another person's")
	case t.sent != nil:
		if s.Sender.is(t.source.party) && s.Receiver.is(c.target.party) {
			t.by |= sender
		}
		if s.Receiver.is(t.source.party) && s.Sender.is(c.target.party) {
			t.by |= receiver
		}
	case !c.targets(s):
		return notFound(t.kind + " at the target service")
	default:
		t.by = c.sidesOf(s)
	}
	return nil
}

// requiredStatuses returns the statuses that the Encounter and the CarePlan of an open request may have.
func requiredStatuses(category, useCase string) (encounters, plans string) {
	switch {
	case category == "validation":
		return "triaged in-progress", "active"
	case among(ambulanceCases, useCase):
		return "in-progress triaged finished", "active completed"
	}
	return "triaged finished", "completed"
}

// checkReferral checks the category, the Encounter and the CarePlans of a request.
func (t *transition) checkReferral(to provider) error {
	categories, cases := codesIn(t.focus.Get("category"), categorySystem), codesIn(t.focus.Get("category"), useCaseSystem)
	if len(categories) != 1 || !among("referral validation", categories[0]) || len(cases) != 1 {
		return badContent("invariant", "ServiceRequest.category must have one code of "+categorySystem+", referral or validation, and one of "+useCaseSystem)
	}
	useCase := strings.ToLower(cases[0])
	encounters, plans := requiredStatuses(categories[0], useCase)
	switch {
	case useCase != t.next.UseCase && !to.accepts(useCase), useCase == "":
		return unprocessable("not-supported", "The service does not take that use case")
	case t.encounter == nil:
		return badContent("required", "The Bundle must have an Encounter")
	case !among(encounters, t.encounter.Get("status").Str()):
		return badContent("invariant", "The Encounter of a "+categories[0]+" must have one of the statuses: "+encounters)
	case slices.ContainsFunc(t.sent.all("CarePlan"), func(plan *fhir.Value) bool { return !among(plans, plan.Get("status").Str()) }):
		return badContent("invariant", "The CarePlan of a "+categories[0]+" must have the status "+strings.ReplaceAll(plans, " ", " or "))
	}
	t.next.Category, t.next.UseCase, t.next.EncounterStart = categories[0], useCase, ""
	if start, ok := fhir.ParseDateTime(t.encounter.Get("period").Get("start").Str()); ok {
		t.next.EncounterStart = start.Time.UTC().Format(time.RFC3339Nano)
	}
	return nil
}

// checkBooking checks the content of an Appointment. A request that only changes the status may omit the rest.
func (t *transition) checkBooking() error {
	named := slices.DeleteFunc(patientReferences(t.content), func(r *fhir.Value) bool { return !isPatientReference(r) })
	numbers := t.person.numbers
	if t.claimant != nil {
		numbers = t.claimant.numbers
	}
	stranger := func(r *fhir.Value) bool {
		if isUnidentifiedReference(r) {
			return t.step.replaces && (t.number != "" || !t.next.unidentified())
		}
		return !slices.Contains(numbers, fhir.Number(lastPart(r.Get("reference").Str())))
	}
	slot := strings.ToLower(lastPart(t.focus.Get("slot").At(0).Get("reference").Str()))
	if t.sent != nil { // a bundled Slot's fullUrl may differ from its ID
		if inBundle := t.sent.resolver()(t.focus.Get("slot").At(0)).Get("id").Str(); inBundle != "" {
			slot = strings.ToLower(inBundle)
		}
	}
	start, hasStart := instant(t.focus.Get("start").Str())
	end, hasEnd := instant(t.focus.Get("end").Str())
	start, end = start.Truncate(time.Microsecond), end.Truncate(time.Microsecond) // the precision of slots
	switch {
	case slices.ContainsFunc(named, stranger):
		return badContent("invariant", "The patient of the Appointment must be the person whom it is for")
	case !t.step.replaces && (slot == "" || slot == t.next.Slot):
		return nil
	case !t.creates() && slot != "" && slot != t.next.Slot:
		return badContent("invariant", "The slot of a booking cannot change. Book the new time, then cancel the old")
	case slot == "" || t.focus.Get("start") == nil || t.focus.Get("end") == nil || len(named) == 0:
		return badContent("required", "An Appointment has slot[0].reference, start, end, and the Patient as a participant")
	case !hasStart || !hasEnd:
		return badContent("value", "start and end must be times with an offset")
	case !fhir.IsUUID(slot):
		return notFound("slot")
	case !t.creates() && (!start.Equal(t.next.Start) || !end.Equal(t.next.End)):
		return badContent("invariant", "start and end of the Appointment must be those of its slot")
	}
	t.next.Slot, t.next.Start, t.next.End = slot, start, end
	t.content.Get("slot").At(0).Set("reference", fhir.NewString("Slot/"+slot))

	if t.next.EReferral { // an update cannot detach the booking
		markBooking(t.content, t.person.state(referral, t.next.BasedOn))
		return nil
	}
	reference := t.focus.Get("basedOn").At(0).Get("reference").Str()
	if !strings.Contains(reference, referral+"/") {
		t.next.BasedOn = ""
		return nil
	}
	switch basis := t.person.state(referral, lastPart(reference)); {
	case t.next.BasedOn != "" && strings.EqualFold(lastPart(reference), t.next.BasedOn): // it was active when first named
	case basis.Version == 0:
		return notFound("ServiceRequest of the person as basedOn names")
	case basis.EReferral:
		return badContent("invariant", "basedOn names an e-referral, which is booked through "+ersPrefix)
	case !basis.Receiver.is(t.next.Receiver):
		return badContent("invariant", "basedOn must name a referral to the service that is booked")
	case basis.Status != "active":
		return conflict("The referral that basedOn names is not active")
	default:
		t.basis, t.next.BasedOn = basis, basis.ID
	}
	return nil
}
