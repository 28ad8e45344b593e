package referrals

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
)

// message is a Bundle that was sent to $process-message.
type message struct {
	bundle, header *fhir.Value
	// source is the number of the sending service.
	source string
}

// all returns the Bundle's resources of one type.
func (m *message) all(kind string) (resources []*fhir.Value) {
	for _, entry := range m.bundle.Get("entry").List() {
		if entry.Get("resource").Get("resourceType").Str() == kind {
			resources = append(resources, entry.Get("resource"))
		}
	}
	return resources
}

// resolver returns a function that resolves a reference within the Bundle, or returns nil.
func (m *message) resolver() func(reference *fhir.Value) *fhir.Value {
	named := map[string]*fhir.Value{}
	for _, entry := range slices.Backward(m.bundle.Get("entry").List()) {
		resource := entry.Get("resource")
		if id := resource.Get("id").Str(); id != "" {
			named[resource.Get("resourceType").Str()+"/"+id], named["urn:uuid:"+id] = resource, resource
		}
		named[entry.Get("fullUrl").Str()] = resource
	}
	delete(named, "")
	return func(reference *fhir.Value) *fhir.Value { return named[reference.Get("reference").Str()] }
}

// parseMessage parses a message and makes the checks that precede the look-up of its source.
func parseMessage(body []byte, target string) (*transition, error) {
	bundle, err := parseResource(body, "Bundle")
	if err != nil {
		return nil, err
	}
	header := bundle.Get("entry").At(0).Get("resource")
	m := &message{bundle, header, tokenIn(header.Get("source").Get("endpoint").Str(), serviceSystem)}
	t := &transition{sent: m, event: header.Get("eventCoding").Get("code").Str(), reason: strings.Join(codesIn(header.Get("reason"), ""), " ")}
	if reasons := codesIn(header.Get("reason"), reasonSystem); len(reasons) == 1 {
		t.reason = reasons[0]
	}
	t.findFocus()
	if t.reason == "delete" && among("revoked cancelled entered-in-error", t.status) {
		t.reason = "update" // the standard allows either reason in a cancellation
	}
	t.faults = contentRules.Check(bundle)
	if err := t.checkHeader(target); err != nil {
		return nil, t.faults.Reject(err, invalidContent)
	}
	return t, nil
}

// checkHeader checks the Bundle's type and id, and the fields of the MessageHeader that route a message.
func (t *transition) checkHeader(target string) error {
	bundle, header := t.sent.bundle, t.sent.header
	switch {
	case bundle.Get("type").Str() != "message" || !fhir.IsUUID(bundle.Get("id").Str()) || header.Get("resourceType").Str() != "MessageHeader":
		return badContent("structure", "The body must be a Bundle of type message, with a UUID as its id and the MessageHeader as its first entry")
	case !slices.Contains([]string{referralRequest, referralResponse, bookingRequest, bookingResponse}, t.event):
		return badContent("invariant", "MessageHeader.eventCoding must be servicerequest-request, servicerequest-response or booking-request")
	case t.reason != "new" && t.reason != "update":
		return badContent("invariant", "MessageHeader.reason must be new or update, or delete with the status revoked, cancelled or entered-in-error")
	case tokenIn(header.Get("destination").At(0).Get("endpoint").Str(), serviceSystem) != target:
		return badContent("invariant", "MessageHeader.destination[0].endpoint must be the service of the header NHSD-Target-Identifier")
	case header.Get("source").Get("endpoint").Str() == "":
		return badContent("required", "MessageHeader.source.endpoint is missing")
	}
	return nil
}

// findFocus sets the resource that a message is about, and the status that the message asks for.
func (t *transition) findFocus() {
	m := t.sent
	t.kind = referral
	if t.event == bookingRequest || t.event == bookingResponse {
		t.kind = appointment
	}
	t.focus = m.resolver()(m.header.Get("focus").At(0))
	t.status = t.focus.Get("status").Str()
	if referrals := m.all(referral); t.event == referralResponse && t.focus.Get("resourceType").Str() == "Encounter" && len(referrals) == 1 {
		t.focus, t.status = referrals[0], responseStatus(referrals[0].Get("status").Str(), t.status)
	}
}

// responseStatus returns the status that a response whose focus is an Encounter gives to its referral. Responders to
// validations and ambulance requests leave the ServiceRequest active and report the outcome in the Encounter.
func responseStatus(serviceRequest, encounter string) string {
	switch {
	case serviceRequest == "active" && encounter == "cancelled":
		return "revoked"
	case serviceRequest == "active" && encounter == "finished":
		return "completed"
	}
	return serviceRequest
}

// readFocus checks the focus and the Patient of a message, and derives the content to store.
func (t *transition) readFocus() error {
	m, resolve := t.sent, t.sent.resolver()
	if t.focus.Get("resourceType").Str() != t.kind {
		return badContent("required", "MessageHeader.focus[0] must refer to the "+t.kind+" in the Bundle")
	}
	patients := m.all("Patient")
	if len(patients) != 1 {
		return badContent("required", "The Bundle must have exactly one Patient")
	}
	for _, id := range asList(patients[0].Get("identifier")) {
		// An identifier without a value only says that the number is not known yet.
		if value := id.Get("value"); value != nil && t.number == "" && normaliseSystem(id.Get("system").Str()) == normaliseSystem(people.NumberSystem) {
			var valid bool
			if t.number, valid = fhir.ReadNumber(value.Str()); !valid {
				return badContent("value", "The Patient's NHS number is not ten digits with the right check digit")
			}
		}
	}
	t.id = t.focus.Get("id").Str()
	// The stored resource has no Bundle, so it must refer to the patient by NHS number.
	t.content = t.focus.Clone()
	for _, reference := range patientReferences(t.content) {
		switch {
		case resolve(reference) != patients[0]:
		case t.number == "":
			*reference = *patientReference("")
		default:
			reference.Set("reference", fhir.NewString("Patient/"+string(t.number)))
		}
	}
	if encounters := m.all("Encounter"); encounters != nil {
		t.encounter = encounters[0]
		if named := resolve(t.focus.Get("encounter")); slices.Contains(encounters, named) {
			t.encounter = named
		}
	}
	return nil
}

// SendReferralMessage implements vertebrav1.ReferralsServer.
func (s *server) SendReferralMessage(ctx context.Context, r *vertebrav1.ReferralsBodyRequest) (*httpbody.HttpBody, error) {
	return s.serve(ctx, operation{name: "SendReferralMessage", writes: true, body: service.Body(r.GetBody())}, func(ctx context.Context, c *call) (fhir.Response, error) {
		t, err := parseMessage(c.body, c.target.Service)
		if err != nil {
			return fhir.Response{}, err
		}
		if t.source, err = c.provider(ctx, t.sent.source, notFound("service as MessageHeader.source.endpoint names")); err != nil {
			return fhir.Response{}, err
		}
		if t.source.Organisation != c.organisation {
			return fhir.Response{}, forbidden("MessageHeader.source.endpoint is a service of another organisation")
		}
		if err := t.readFocus(); err != nil {
			return fhir.Response{}, t.faults.Reject(err, invalidContent)
		}
		return s.runTransition(ctx, c, t)
	})
}

// parseAppointment converts the body of a POST or PUT to the equivalent booking-request.
func parseAppointment(body []byte, reason string) (*transition, error) {
	resource, err := parseResource(body, appointment)
	if err != nil {
		return nil, err
	}
	t := &transition{kind: appointment, event: bookingRequest, reason: reason, status: resource.Get("status").Str(), focus: resource, content: resource}
	t.faults = contentRules.Check(resource)
	for _, actor := range patientReferences(resource) {
		number, isPatient := strings.CutPrefix(actor.Get("reference").Str(), "Patient/")
		number = cmp.Or(identifierIn(actor.Get("identifier"), people.NumberSystem), number)
		if !isPatient && identifierIn(actor.Get("identifier"), people.NumberSystem) == "" {
			continue
		}
		n, valid := fhir.ReadNumber(number)
		if !valid || t.number != "" && t.number != n {
			return nil, t.faults.Reject(badContent("value", "The Appointment must have one patient: Patient/ and a valid NHS number"), invalidContent)
		}
		t.number = n
		actor.Set("reference", fhir.NewString("Patient/"+string(n)))
	}
	if t.number == "" && reason == "new" {
		return nil, t.faults.Reject(badContent("required", "The Appointment must have a participant whose actor.reference is Patient/ and an NHS number"), invalidContent)
	}
	return t, nil
}

// CreateAppointment implements vertebrav1.ReferralsServer.
func (s *server) CreateAppointment(ctx context.Context, r *vertebrav1.ReferralsBodyRequest) (*httpbody.HttpBody, error) {
	create := operation{name: "CreateAppointment", writes: true, body: service.Body(r.GetBody()), selfBooking: true}
	return s.serve(ctx, create, func(ctx context.Context, c *call) (fhir.Response, error) {
		t, err := parseAppointment(c.body, "new")
		if err == nil && c.byPatient() {
			err = t.asSelfBooking(ctx, c)
		} else if err == nil {
			t.source, err = c.ownProvider(ctx)
		}
		if err != nil {
			return fhir.Response{}, err
		}
		return s.runTransition(ctx, c, t)
	})
}

// UpdateAppointment implements vertebrav1.ReferralsServer.
func (s *server) UpdateAppointment(ctx context.Context, r *vertebrav1.ReferralsPutRequest) (*httpbody.HttpBody, error) {
	update := operation{name: "UpdateAppointment", writes: true, body: service.Body(r.GetBody()), id: r.GetId()}
	return s.serve(ctx, update, func(ctx context.Context, c *call) (fhir.Response, error) {
		if err := c.checkProxyUpdate(ctx, r.GetId()); err != nil {
			return fhir.Response{}, err
		}
		t, err := parseAppointment(c.body, "update")
		if err != nil {
			return fhir.Response{}, err
		}
		if t.id = r.GetId(); !strings.EqualFold(cmp.Or(t.focus.Get("id").Str(), t.id), t.id) {
			return fhir.Response{}, badContent("invariant", "The id in the body is not that of the path")
		}
		stored, err := s.locate(ctx, c, c.current, appointment, t.id)
		if err != nil {
			return fhir.Response{}, err
		}
		if !isPlaceholder(stored) {
			t.number = stored // checkBooking rejects a body that names another patient
		}
		return s.runTransition(ctx, c, t)
	})
}
