package referrals

import (
	"context"
	"strings"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/service"
)

// The events of messages (contract 4).
const (
	referralRequest  = "servicerequest-request"
	referralResponse = "servicerequest-response"
	bookingRequest   = "booking-request"
	bookingResponse  = "booking-response"
)

// useCases are the codes of contract 5.1.
var useCases = strings.Fields("a1t1 a1t2 a1t3 a1t4 a1t5 a1t6 a1t7 a1t8 a1t9 a2t1 a2t2 a2t3 a2t4 a3t1 a4t1 a4t2 a4t3 a5t1 a5t2 a5t3 a6t1 a6t2 a6t3")

// SearchMessageDefinitions implements vertebrav1.ReferralsServer.
func (s *server) SearchMessageDefinitions(ctx context.Context, r *vertebrav1.SearchMessageDefinitionsRequest) (*httpbody.HttpBody, error) {
	return s.serve(ctx, operation{name: "SearchMessageDefinitions"}, func(ctx context.Context, c *call) (fhir.Answer, error) {
		token, err := parameters(service.Parameters(r)).one("context", true)
		number := tokenIn(token, serviceSystem)
		switch {
		case err != nil:
			return fhir.Answer{}, err
		case !idForm.MatchString(number):
			return fhir.Answer{}, badRequest("value", "The parameter context must be "+serviceSystem+"|NUMBER")
		}
		p, err := c.provider(ctx, number, noService())
		if err != nil {
			return fhir.Answer{}, err
		}
		set := searchset{kind: "MessageDefinition", query: map[string][]string{"context": {token}}}
		if !p.open() {
			return s.found(set), nil
		}
		codes := fhir.Array(coding("https://fhir.nhs.uk/CodeSystem/dos-id", number))
		for _, code := range p.useCases() {
			codes.Items = append(codes.Items, coding(useCaseSystem, code))
		}
		for _, d := range [...]struct{ event, name string }{
			{referralRequest, "BARSMessageDefinitionServiceRequestRequest"},
			{referralResponse, "BARSMessageDefinitionServiceRequestResponse"},
			{bookingRequest, "BARSMessageDefinitionBookingRequest"},
		} {
			set.matches = append(set.matches, fhir.Object("resourceType", "MessageDefinition", "id", derivedID(number, d.event),
				"url", "https://fhir.nhs.uk/MessageDefinition/bars-message-"+d.event, "name", d.name, "status", "active",
				"date", p.resource.Get("meta").Get("lastUpdated"), "useContext", fhir.Array(fhir.Object("code", codes)), "eventCoding", coding(eventSystem, d.event)))
		}
		return s.found(set), nil
	})
}

// capabilities is the CapabilityStatement.
func capabilities() []byte {
	resources := fhir.Array()
	for _, r := range [...]struct{ kind, interactions, parameters string }{
		{referral, "read search-type", "patient:identifier"},
		{appointment, "read search-type create update", "patient:identifier"},
		{"Slot", "search-type create delete", "status start Schedule.actor:HealthcareService"},
		{"Encounter", "search-type create", "patient:identifier date"},
		{"MessageDefinition", "search-type", "context"},
		{services.kind, "read search-type create update delete", "HealthcareService.identifier HealthcareService.providedBy"},
		{endpoints.kind, "read search-type create update delete", "Endpoint.identifier _has:HealthcareService.Identifier"},
	} {
		interactions, parameters := fhir.Array(), fhir.Array()
		for code := range strings.FieldsSeq(r.interactions) {
			interactions.Items = append(interactions.Items, fhir.Object("code", code))
		}
		for name := range strings.FieldsSeq(r.parameters) {
			kind := "token"
			if name == "start" || name == "date" {
				kind = "date"
			}
			parameters.Items = append(parameters.Items, fhir.Object("name", name, "type", kind))
		}
		resources.Items = append(resources.Items, fhir.Object("type", r.kind, "interaction", interactions, "searchParam", parameters))
	}
	process := fhir.Object("name", "process-message", "definition", "http://hl7.org/fhir/OperationDefinition/MessageHeader-process-message")
	return fhir.Object("resourceType", "CapabilityStatement", "name", "BookingAndReferral", "status", "active", "date", "2026-12-25", "kind", "instance",
		"implementation", fhir.Object("description", "Vertebra: referrals and bookings"), "fhirVersion", "4.0.1", "format", fhir.Array(fhir.NewString(contentType)),
		"rest", fhir.Array(fhir.Object("mode", "server", "resource", resources, "operation", fhir.Array(process)))).JSON()
}
