package care

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/google/uuid"

	"vertebra/bench/call"
)

const serviceSystem = "https://fhir.nhs.uk/Id/dos-service-id"

// Service is an entry in the service directory. Its mailbox belongs to Organisation and must exist before registration.
type Service struct{ Number, Mailbox string }

// request returns a request addressed to the service.
func (s Service) request(method, path, format string, arguments ...any) call.Request {
	r := request("referrer", "urn:nhsd:apim:app:level3:booking-and-referral", method, "/booking-and-referral/FHIR/R4"+path, format, arguments...)
	r.Header.Set("NHSD-Target-Identifier", base64.StdEncoding.EncodeToString(fmt.Appendf(nil, `{"system":%q,"value":%q}`, serviceSystem, s.Number)))
	return by(Organisation, r)
}

// BookingOrganisation differs from the provider, because a provider is not notified of its own bookings.
const BookingOrganisation = "BOOKER"

// by sets the calling organisation of a request.
func by(organisation string, r call.Request) call.Request {
	if organisation == BookingOrganisation {
		r.Caller = call.Booker
	}
	r.Header.Set("Nhsd-End-User-Organisation-Ods", organisation)
	r.Header.Set("NHSD-End-User-Organisation", base64.StdEncoding.EncodeToString(
		fmt.Appendf(nil, `{"resourceType":"Organization","identifier":[{"system":%q,"value":%q}]}`, odsSystem, organisation)))
	return r
}

// Register returns the requests that register the service, in order. Each should return 201.
func (s Service) Register() []call.Request {
	return []call.Request{
		s.request(http.MethodPut, "/Endpoint/"+s.Number, `{"resourceType":"Endpoint","identifier":[{"system":"https://bench.example/endpoints","value":%q}],"status":"active",`+
			`"connectionType":{"code":"hl7-fhir-msg"},"payloadType":[{"coding":[{"code":"bars"}]}],"managingOrganization":{"identifier":{"system":%q,"value":%q}},"address":"mesh://%s"}`,
			s.Number, odsSystem, Organisation, s.Mailbox),
		s.request(http.MethodPut, "/HealthcareService/"+s.Number, `{"resourceType":"HealthcareService","identifier":[{"system":%q,"value":%[2]q}],`+
			`"providedBy":{"identifier":{"system":%[3]q,"value":%[4]q}},"endpoint":[{"reference":"Endpoint/%[2]s"}]}`, serviceSystem, s.Number, odsSystem, Organisation),
	}
}

// SearchPatient searches for a person's resources of a type at the service: ServiceRequest, Appointment or Encounter.
func (s Service) SearchPatient(number, resourceType string) call.Request {
	return s.request(http.MethodGet, "/"+resourceType+"?"+url.Values{"patient:identifier": {numberSystem + "|" + number}}.Encode(), "")
}

// Referral refers a patient from one service to another.
type Referral struct {
	Number   string
	From, To Service
}

// FocusID is the JSON path of the referral or booking id in a message or its response.
const FocusID = "entry.1.resource.id"

// Send returns the request that creates the referral.
func (r Referral) Send() call.Request { return r.message("new", `"status":"active"`) }

// Revoke returns the request that revokes the referral.
func (r Referral) Revoke(id string) call.Request {
	return r.message("update", fmt.Sprintf(`"id":%q,"status":"revoked"`, id))
}

func (r Referral) message(reason, state string) call.Request {
	return r.To.request(http.MethodPost, "/$process-message", `{"resourceType":"Bundle","id":%[1]q,"type":"message","entry":[{"fullUrl":"urn:uuid:%[1]s","resource":{"resourceType":"MessageHeader",`+
		`"eventCoding":{"system":"https://fhir.nhs.uk/CodeSystem/message-events-bars","code":"servicerequest-request"},`+
		`"reason":{"coding":[{"system":"https://fhir.nhs.uk/CodeSystem/message-reason-bars","code":%[2]q}]},`+
		`"source":{"endpoint":"%[3]s|%[4]s"},"destination":[{"endpoint":"%[3]s|%[5]s"}],"focus":[{"reference":"urn:uuid:%[6]s"}]}},`+
		`{"fullUrl":"urn:uuid:%[6]s","resource":{"resourceType":"ServiceRequest",%[7]s,"intent":"plan","subject":{"reference":"urn:uuid:%[8]s"},"category":[{"coding":[`+
		`{"system":"https://fhir.nhs.uk/CodeSystem/message-category-servicerequest","code":"referral"},{"system":"https://fhir.nhs.uk/CodeSystem/usecases-categories-bars","code":"a1t2"}]}]}},`+
		`{"fullUrl":"urn:uuid:%[8]s","resource":{"resourceType":"Patient","identifier":[{"system":%[9]q,"value":%[10]q}]}},`+
		`{"fullUrl":"urn:uuid:%[11]s","resource":{"resourceType":"Encounter","status":"finished","class":{"code":"EMER"}}}]}`,
		uuid.NewString(), reason, serviceSystem, r.From.Number, r.To.Number, uuid.NewString(), state, uuid.NewString(), numberSystem, r.Number, uuid.NewString())
}

// Slot is an appointment time at a service.
type Slot struct {
	Service Service
	Start   time.Time
	// ID is assigned by the server when the slot is offered.
	ID string
}

// slotLasts is the length of every slot.
const slotLasts = time.Minute

func (s Slot) times() string {
	return fmt.Sprintf(`"start":%q,"end":%q`, s.Start.UTC().Format(time.RFC3339), s.Start.Add(slotLasts).UTC().Format(time.RFC3339))
}

// Offer returns the request that creates count slots. The response has their ids at "entry.#.resource.id".
func (s Slot) Offer(count int) call.Request {
	entries := strings.Repeat(`,{"resource":{"resourceType":"Slot","status":"free",`+s.times()+`}}`, count)
	return s.Service.request(http.MethodPost, "/Slot", `{"resourceType":"Bundle","type":"collection","entry":[%s]}`, entries[1:])
}

// Search returns a search for slots at this time with status "free", "busy" or "free,busy".
func (s Slot) Search(status string) call.Request {
	start := s.Start.UTC().Format(time.RFC3339)
	return s.Service.request(http.MethodGet, "/Slot?"+url.Values{
		"status": {status}, "start": {"ge" + start, "le" + start}, "_include": {"Slot:schedule", "Schedule:actor:HealthcareService"}}.Encode(), "")
}

// Book returns the request that books the slot. The response is the Appointment, or 409.
func (s Slot) Book(number string) call.Request {
	return by(BookingOrganisation, s.Service.request(http.MethodPost, "/Appointment",
		`{"resourceType":"Appointment","status":"booked","slot":[{"reference":"Slot/%s"}],%s,"participant":[{"actor":{"reference":"Patient/%s"},"status":"accepted"}]}`, s.ID, s.times(), number))
}

// Cancel cancels a booking that has not been changed.
func (s Slot) Cancel(appointment string) call.Request {
	r := s.Service.request(http.MethodPut, "/Appointment/"+appointment, `{"resourceType":"Appointment","status":"cancelled"}`)
	r.Header.Set("If-Match", `W/"1"`)
	return by(BookingOrganisation, r)
}
