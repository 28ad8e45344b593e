package referrals

import (
	"context"
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/storage/record"
)

const (
	// A service lets patients and their proxies book if it has this coding in HealthcareService.referralMethod.
	selfBookingSystem, selfBookingCode = "urn:vertebra:referral-method", "self-booking"
	// bookedByURL is the extension that marks such a booking. Its code is patient or proxy.
	bookedByURL = "urn:vertebra:booked-by"
	// maxSelfBooked limits a patient's open bookings of this kind at one service, so that they cannot fill its diary.
	maxSelfBooked       = 3
	maxSelfBookingBytes = 8 << 10
)

// byPatient reports whether the caller is a patient or a proxy.
func (c *call) byPatient() bool { return c.Caller().Mode == access.Patient }

func (p provider) allowsSelfBooking() bool {
	return slices.Contains(codesIn(p.resource.Get("referralMethod"), selfBookingSystem), selfBookingCode)
}

// selfBookingTarget returns the service that a patient or proxy addresses, provided that it lets them book.
func (c *call) selfBookingTarget(ctx context.Context) (provider, error) {
	denied := forbidden("The header NHSD-Target-Identifier must name a service that lets patients book")
	sent, _ := fromBase64(c.Request().Header("NHSD-Target-Identifier"))
	target, err := c.provider(ctx, identifierIn(sent, serviceSystem), denied)
	if err == nil && !target.allowsSelfBooking() {
		err = denied
	}
	return target, err
}

// asSelfBooking turns the transition into a booking by the caller for their own patient. The service is both of its
// parties. Only the fields that a patient may decide are kept, because the service and exports trust the others.
func (t *transition) asSelfBooking(ctx context.Context, c *call) error {
	own, err := c.current.Numbers(ctx, fhir.Number(c.Caller().Patient))
	switch {
	case err != nil:
		return err
	case !slices.Contains(own, t.number):
		c.Audit().AddNamedPatients()
		return forbidden("The Appointment must be for the patient of the access token")
	case len(c.body) > maxSelfBookingBytes:
		return tooLong("An Appointment that a patient books may have 8 KiB")
	}
	by := "patient"
	if c.Caller().IsProxy() {
		by = "proxy"
	}
	sent := t.focus
	kept := fhir.Object("resourceType", appointment, "extension", fhir.Array(fhir.Object("url", bookedByURL, "valueCode", by)),
		"status", sent.Get("status"), "description", sent.Get("description"), "comment", sent.Get("comment"),
		"start", sent.Get("start"), "end", sent.Get("end"),
		"participant", fhir.Array(fhir.Object("actor", patientReference(t.number), "status", "accepted")))
	for _, field := range [...]string{"slot", "basedOn"} {
		if reference := sent.Get(field).At(0).Get("reference"); reference != nil {
			kept.Set(field, fhir.Array(fhir.Object("reference", reference)))
		}
	}
	t.source, t.focus, t.content = c.target, kept, kept
	return nil
}

// keepPatientsFields limits a planned transition to what a patient or a proxy may decide, because its messages are
// sent under an organisation's name. A new booking refers to nothing but the referral that has been checked. A
// cancellation is the stored booking with its new status and the reason.
func (t *transition) keepPatientsFields(ctx context.Context, c *call) error {
	if t.creates() {
		t.content.Delete("basedOn")
		if t.next.BasedOn != "" {
			t.content.Set("basedOn", fhir.Array(fhir.Object("reference", referral+"/"+t.next.BasedOn)))
		}
		return nil
	}
	reason := plainConcept(t.focus.Get("cancelationReason"))
	return c.current(ctx, t.next.person(), func(r record.Reader) error {
		booking, err := loadState(r, t.next.person(), t.next.ID)
		if err != nil {
			return err
		}
		if booking.Version == 0 {
			return notFound(t.kind)
		}
		booking.Status, booking.Version = t.status, booking.Version+1
		booking.touch(c.now)
		if t.content, err = booking.resource(r); err != nil {
			return err
		}
		t.fromStore = true
		t.content.Delete("cancelationReason")
		if reason != nil {
			t.content.Set("cancelationReason", reason)
		}
		return nil
	})
}

// plainConcept returns the codes and the text of a CodeableConcept without its extensions, or nil if it has neither.
func plainConcept(sent *fhir.Value) *fhir.Value {
	plain := fhir.Object()
	var codings []*fhir.Value
	for _, c := range sent.Get("coding").List() {
		kept := fhir.Object("system", c.Get("system"), "code", c.Get("code"), "display", c.Get("display"))
		if len(kept.Properties) > 0 {
			codings = append(codings, kept)
		}
	}
	if len(codings) > 0 {
		plain.Set("coding", fhir.Array(codings...))
	}
	if text := sent.Get("text"); text != nil {
		plain.Set("text", text)
	}
	if len(plain.Properties) == 0 {
		return nil
	}
	return plain
}

// countSelfBooked counts the open bookings that a patient or their proxies have made at a service.
func countSelfBooked(states []state, at party, now time.Time) (n int) {
	for _, s := range states {
		if s.SelfBooked && s.Receiver.is(at) && s.open(now) {
			n++
		}
	}
	return n
}

// checkProxyUpdate rejects a proxy's change to a booking, unless the patient or a proxy made that booking, or it is
// that of an e-referral.
func (c *call) checkProxyUpdate(ctx context.Context, id string) error {
	if !c.Caller().IsProxy() {
		return nil
	}
	p, err := c.personOf(ctx, c.current, fhir.Number(c.Caller().Patient), nil)
	if booking := p.state(appointment, id); err == nil && !booking.SelfBooked && !booking.EReferral {
		err = forbidden("A proxy may cancel only a booking that the patient or a proxy has made")
	}
	return err
}
