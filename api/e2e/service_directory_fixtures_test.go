package e2e

import (
	"fmt"
	"strconv"
	"testing"
)

const (
	serviceDirectory = "/directory-of-services/FHIR/R4/HealthcareService"
	findDentists     = serviceDirectory + "?service-type=dentist"
)

// dentistBody returns a HealthcareService that findDentists finds, with edits applied.
func dentistBody(organisation, number string, latitude, longitude float64, edits ...string) string {
	return withJSON(fmt.Sprintf(`{"resourceType":"HealthcareService","id":%[1]q,"identifier":[{"system":%q,"value":%[1]q}],
		"providedBy":{"identifier":{"system":%[3]q,"value":%q}},"type":[{"coding":[{"system":"urn:t","code":"dentist"}]}],
		"comment":"For staff","availableTime":[{"allDay":true}],"location":[{"reference":"#site"}],
		"contained":[{"resourceType":"Location","id":"site","position":{"latitude":%v,"longitude":%v}}]}`,
		number, dosID, odsCode, organisation, latitude, longitude), edits...)
}

func capacityPath(id string) string { return serviceDirectory + "/" + id + "/$set-capacity" }

func capacityBody(status, minutes string) string {
	if minutes != "" {
		minutes = `,{"name":"minutes","valueInteger":` + minutes + `}`
	}
	return `{"resourceType":"Parameters","parameter":[{"name":"status","valueCode":"` + status + `"}` + minutes + `]}`
}

func serviceDirectorySamples() []sample {
	return []sample{
		{"servicedirectory", "FindServices", "GET", findDentists, "", "WAPS", "", "", "", ""},
		{"servicedirectory", "ReadListedService", "GET", serviceDirectory + "/1", "", "WAPS", "", "", "", ""},
		{"servicedirectory", "SetCapacity", "POST", capacityPath("1"), "{}", "WAP", "", "", "", ""},
	}
}

// serviceDirectoryRequests returns the disclosure tests' requests. The search starts from the patient's postcode.
func serviceDirectoryRequests() map[string]func(*disclosureRig) disclosureRequest {
	prepared := func(r disclosureRequest) func(*disclosureRig) disclosureRequest {
		return func(w *disclosureRig) disclosureRequest {
			w.operate(w.T, "POST", "directory/organisations", `[{"area":{"code":"LS1","latitude":53.8,"longitude":-1.5}}]`)
			w.ask("", "application", "HTTP", disclosureRequest{method: "PUT", path: bars + "/HealthcareService/dentist",
				body: dentistBody("A83008", "dentist", 53.7, -1.5), headers: barsHeaders("A83008", centre)})
			return r
		}
	}
	return map[string]func(*disclosureRig) disclosureRequest{
		"ServiceDirectory/FindServices":      prepared(disclosureRequest{method: "GET", path: findDentists + "&postcode=LS16AE"}),
		"ServiceDirectory/ReadListedService": prepared(disclosureRequest{method: "GET", path: serviceDirectory + "/dentist"}),
		"ServiceDirectory/SetCapacity": prepared(
			disclosureRequest{method: "POST", path: capacityPath("dentist"), body: capacityBody("red", "60")}),
	}
}

func pagedServices(t *testing.T) pagedList {
	r := newBarsRig(t)
	return pagedList{
		size: 45, items: resourceIDs, first: findDentists + "&location.near=53|-1", get: r.pages("user:clinician"),
		add: func(i int) string {
			body := dentistBody("X26", strconv.Itoa(i), 53+float64(i%5)/100, -1)
			return r.as("X26", centre, "POST", "/HealthcareService", body).is(200).get("id")
		},
	}
}
