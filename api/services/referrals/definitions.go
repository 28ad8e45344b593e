package referrals

import (
	"context"
	"strings"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/fhir/capability"
	"vertebra/api/framework/service"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
)

// The event codes of messages.
const (
	referralRequest  = "servicerequest-request"
	referralResponse = "servicerequest-response"
	bookingRequest   = "booking-request"
	bookingResponse  = "booking-response"
)

// useCases are the codes of the BaRS code system usecases-categories-bars.
var useCases = strings.Fields(`a1t1 a1t2 a1t3 a1t4 a1t5 a1t6 a1t7 a1t8 a1t9 a1t10 a1t11 a1t12 a2t1 a2t2 a2t3 a2t4 a2t5 a2t6 a3t1
	a4t1 a4t2 a4t3 a4t4 a5t1 a5t2 a5t3 a6t1 a6t2 a6t3 a7t1 a8t1 a8t2 a8t3 ` + deprecatedPharmacyCase)

const (
	// deprecatedPharmacyCase is the former code of pharmacyCase.
	deprecatedPharmacyCase = "referraltopharmacy"
	pharmacyCase           = "a5t1"
	// ambulanceCases are referrals between ambulance services, which are sent while the call is still in progress.
	ambulanceCases = "a6t1 a6t2 a6t3"
)

// SearchMessageDefinitions implements vertebrav1.ReferralsServer.
func (s *server) SearchMessageDefinitions(ctx context.Context, r *vertebrav1.SearchMessageDefinitionsRequest) (*httpbody.HttpBody, error) {
	return s.serve(ctx, operation{name: "SearchMessageDefinitions"}, func(ctx context.Context, c *call) (fhir.Response, error) {
		token, err := parameters(service.Parameters(r)).one("context", true)
		number := tokenIn(token, serviceSystem)
		switch {
		case err != nil:
			return fhir.Response{}, err
		case !idPattern.MatchString(number):
			return fhir.Response{}, badRequest("value", "The parameter context must be "+serviceSystem+"|NUMBER")
		}
		p, err := c.provider(ctx, number, noService())
		if err != nil {
			return fhir.Response{}, err
		}
		set := searchset{kind: "MessageDefinition", query: map[string][]string{"context": {token}}}
		if !p.open() {
			return s.searchResponse(set), nil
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
		return s.searchResponse(set), nil
	})
}

// capabilities returns the parts of the CapabilityStatement that the routes do not determine.
func capabilities() capability.Details {
	return capability.Details{
		Name: "BookingAndReferral", Description: "Vertebra: referrals and bookings", Formats: []string{contentType},
		Definitions: map[string]string{"$process-message": "http://hl7.org/fhir/OperationDefinition/MessageHeader-process-message"},
	}
}
