package e2e

import (
	"context"
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/tidwall/gjson"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/encoding/protojson"

	"vertebra/api/framework/access"
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/services/demographics"
	"vertebra/storage/record"
)

// locationDetails lists the strings that reveal a test patient's location.
var locationDetails = []string{"Secret Street", "LS1 6AE", "ls16ae", "01632960587", "secret@example.org", "Y12345", "Z99999", "FX999", "Hidden Town", "Scotland"}

// patientWithLocation returns a patient with the given confidentiality code and every location field set.
func patientWithLocation(number, code, family string) string {
	return fmt.Sprintf(`{"resource":{"resourceType":"Patient","id":%[1]q,"identifier":[{"system":"https://fhir.nhs.uk/Id/nhs-number","value":%[1]q}],
		"meta":{"versionId":"1","security":[{"system":"http://terminology.hl7.org/CodeSystem/v3-Confidentiality","code":%[2]q}]},
		"name":[{"id":"1","use":"usual","period":{"start":"2020-01-01"},"given":["Jane"],"family":%[3]q}],"gender":"female","birthDate":"1984-03-02",
		"address":[{"id":"2","use":"home","period":{"start":"2020-01-01"},"line":["1 Secret Street","","Leeds"],"postalCode":"LS1 6AE"}],
		"telecom":[{"id":"3","system":"phone","use":"mobile","value":"01632960587"},{"id":"4","system":"email","use":"home","value":"secret@example.org"}],
		"contact":[{"id":"5","relationship":[{"coding":[{"system":"http://terminology.hl7.org/CodeSystem/v2-0131","code":"C"}]}],"telecom":[{"system":"phone","value":"01632960587"}]}],
		"generalPractitioner":[{"id":"6","type":"Organization","identifier":{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":"Y12345"}}],
		"managingOrganization":{"type":"Organization","identifier":{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":"Z99999"}},
		"extension":[{"url":"https://fhir.hl7.org.uk/StructureDefinition/Extension-UKCore-NominatedPharmacy","valueReference":{"identifier":{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":"FX999"}}},
			{"url":"http://hl7.org/fhir/StructureDefinition/patient-birthPlace","valueAddress":{"city":"Hidden Town"}},
			{"url":"https:\/\/fhir.nhs.uk\/StructureDefinition\/Extension-PDS-RemovalFromRegistration","extension":[{"url":"removalFromRegistrationCode","valueCodeableConcept":{"coding":[{"code":"SCT","display":"Transferred to Scotland"}]}}]}]}}`, number, code, family)
}

// TestAddressRedaction tries to learn a restricted patient's address through reads, searches, counts, duplicate creation,
// patches and batches.
func TestAddressRedaction(t *testing.T) {
	t.Parallel()
	r := newRulesRig(t)
	people := map[string]string{"9990000042": "R", "9990000026": "V", "9990000034": "U"}
	families := map[string]string{"R": "Quincey", "V": "Brathwaite", "U": "Zettler"} // no two match each other
	for number, code := range people {
		seed, err := demographics.ParseSeed([]byte(patientWithLocation(number, code, families[code])))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := r.cluster.Update(t.Context(), seed.Subject(), record.RequestID{}, txn.Rule(seed.Subject(), seed.Put)); err != nil {
			t.Fatal(err)
		}
	}
	leaks := func(what, resp string) {
		t.Helper()
		for _, secret := range locationDetails {
			if strings.Contains(strings.ToLower(resp), strings.ToLower(secret)) {
				t.Errorf("%s says %s: %s", what, secret, resp)
			}
		}
	}
	for _, mode := range []access.Mode{access.HealthcareWorker, access.Application, access.PrivilegedApplication} {
		token := r.tokenOf(t, callerOf(mode, apiScopes[mode]+"personal-demographics-service", apiScopes[mode]+"record-locator"))
		ask := func(method, path, body string, headers ...string) (int, string) {
			status, _, resp := doURL(t, method, r.base+pds+path, body, append([]string{"Authorization", "Bearer " + token}, headers...)...)
			return status, resp
		}
		for number, code := range people {
			person := "family=" + families[code] + "&gender=female&birthdate=1984-03-02"
			total := func(more string) (int64, string) {
				status, resp := ask("GET", "/Patient?"+person+more, "")
				if status != 200 {
					t.Errorf("%s: %d %s", more, status, resp)
				}
				return gjson.Get(resp, "total").Int(), resp
			}
			found, resp := total("")
			if found != 1 {
				t.Errorf("%s is not found by name as %s: %s", code, mode, resp)
			}
			if code == "U" { // positive control: the criteria find an unrestricted patient
				for _, where := range []string{"address-postalcode=LS1 6AE", "general-practitioner=Y12345", "managing-organization=Z99999"} {
					if found, resp := total("&" + strings.ReplaceAll(where, " ", "%20")); found != 1 {
						t.Errorf("%s: %s", where, resp)
					}
				}
				continue
			}
			leaks("a search", resp)
			for _, where := range []string{"address-postalcode=LS1 6AE", "address-postalcode=ls16ae", "address-postalcode=LS1*", "address-postalcode=L*1*", "general-practitioner=Y12345",
				"general-practitioner=Y1*", "managing-organization=Z99999"} {
				for _, how := range []string{"", "&_fuzzy-match=true", "&_exact-match=true", "&_history=true", "&_max-results=1"} {
					name, value, _ := strings.Cut(where, "=")
					status, resp := ask("GET", "/Patient?"+person+how+"&"+name+"="+url.QueryEscape(value), "")
					// A very restricted patient is found by family name and birth date, whether the place is right or not.
					if status == 200 && ((gjson.Get(resp, "total").Int() != 0) != (code == "V") || gjson.Get(resp, "issue").Exists()) {
						t.Errorf("%s of %s%s as %s: %s", where, code, how, mode, resp)
					}
				}
			}
			_, resp = ask("GET", "/Patient/"+number, "")
			if mode != access.PrivilegedApplication || code == "V" { // a privileged application sees R in full
				leaks("a read", resp)
			}
			_, resp = ask("GET", "/Patient/"+number+"/RelatedPerson", "")
			leaks("relatives", resp)
			// The result of a patch must not reveal a hidden value.
			patch := func(value string) string {
				_, resp := ask("PATCH", "/Patient/"+number, `{"patches":[{"op":"test","path":"/address/0/postalCode","value":"`+value+`"},{"op":"replace","path":"/address/0/postalCode","value":"LS1 1AA"}]}`,
					"Content-Type", "application/json-patch+json", "If-Match", `W/"1"`)
				return resp
			}
			if right, wrong := patch("LS1 6AE"), patch("ZZ1 1ZZ"); right != wrong {
				t.Errorf("a patch tells: %s or %s", right, wrong)
			}
			// Neither must the duplicate check of a create.
			if mode == access.HealthcareWorker {
				create := func(postcode string) string {
					status, resp := ask("POST", "/Patient", createPatientBody(families[code], postcode), "Content-Type", "application/json")
					return fmt.Sprint(status, resp)
				}
				right, wrong := create("LS1 6AE"), create("LS2 9JT")
				if right != wrong || !strings.Contains(right, "SINGLE_MATCH") {
					t.Errorf("a create tells: %s or %s", right, wrong)
				}
			}
		}
		if mode == access.PrivilegedApplication {
			continue
		}
		client := vertebrav1.NewLocatorClient((&rig{edge: r.edge}).dial(t))
		ctx := metadata.AppendToOutgoingContext(context.Background(), "authorization", "Bearer "+token)
		many, err := client.GetMany(ctx, &vertebrav1.GetManyRequest{Selections: []*vertebrav1.Selection{{NhsNumber: "9990000042"}, {NhsNumber: "9990000026"}}})
		if err != nil {
			t.Fatal(err)
		}
		if len(many.GetResults()) != 2 || many.GetResults()[0].GetHeld() == nil {
			t.Error(protojson.Format(many))
		}
		for _, one := range many.GetResults() {
			for _, rec := range one.GetHeld().GetRecords() {
				leaks("a batch", string(rec.GetJson()))
			}
		}
	}
}

// A retry does not return an address that has been restricted since the original response.
func TestAddressRedactionOnRetry(t *testing.T) {
	t.Parallel()
	r := newRulesRig(t)
	people := &rig{cluster: r.cluster}
	token := r.tokenOf(t, callerOf(access.HealthcareWorker, apiScopes[access.HealthcareWorker]+"personal-demographics-service"))
	for number, since := range map[string]struct{ code, pds string }{
		"9990000042": {"R", `{}`}, "9990000026": {"V", `{}`}, "9990000034": {"U", `{"invalidated":true}`}, "9000000009": {"U", `{"supersededBy":"9000000017"}`}, "9000000017": {"U", `{}`},
	} {
		as := func(code, pds string) {
			people.put(t, strings.TrimSuffix(strings.Replace(patientWithLocation(number, code, "Quincey"), `"versionId":"1",`, "", 1), "}")+`,"pds":`+pds+`}`)
		}
		as("U", `{}`)
		patch := func() (int, string, string) {
			status, header, resp := doURL(t, "PATCH", r.base+pds+"/Patient/"+number, `{"patches":[{"op":"replace","path":"/gender","value":"unknown"}]}`,
				"Authorization", "Bearer "+token, "Content-Type", "application/json-patch+json", "If-Match", `W/"1"`)
			return status, header.Get("ETag"), resp
		}
		if status, _, first := patch(); status != 200 || !strings.Contains(first, "1 Secret Street") {
			t.Fatal(status, first)
		}
		as(since.code, since.pds)
		status, version, again := patch()
		if status != 200 || version != `W/"2"` || gjson.Get(again, "id").String() != number || gjson.Get(again, "meta.versionId").String() != "2" {
			t.Errorf("%v: %d %s %s", since, status, version, again)
		}
		if reported := strings.Contains(again, "1 Secret Street"); reported != (since.code == "U" && since.pds == `{}`) {
			t.Errorf("%v: %s", since, again)
		}
	}
}

// An unrestricted record that was merged into a restricted one does not reveal the address through a search or a
// duplicate check.
func TestAddressRedactionAfterMerge(t *testing.T) {
	t.Parallel()
	for _, code := range []string{"R", "V"} {
		tried := func(postcode string) (search, create string) { // a new cluster each time, because a create changes it
			r := newRulesRig(t)
			people := &rig{cluster: r.cluster}
			people.put(t, patientWithLocation("9990000042", code, "Quincey"))
			people.put(t, strings.TrimSuffix(patientWithLocation("9990000034", "U", "Zettler"), "}")+`,"pds":{"supersededBy":"9990000042"}}`)
			for i, number := range []string{"9000000009", "9000000017", "9000000025"} { // a chain of merges
				by := []string{"9000000017", "9000000025", "9990000034"}[i]
				people.put(t, strings.TrimSuffix(patientWithLocation(number, "U", "Zettler"), "}")+`,"pds":{"supersededBy":"`+by+`"}}`)
			}
			token := r.tokenOf(t, callerOf(access.HealthcareWorker, apiScopes[access.HealthcareWorker]+"personal-demographics-service"))
			ask := func(method, path, body string) string {
				status, _, resp := doURL(t, method, r.base+pds+path, body, "Authorization", "Bearer "+token, "Content-Type", "application/json")
				return fmt.Sprint(status, " ", gjson.Get(resp, "total"), gjson.Get(resp, "issue"))
			}
			search = ask("GET", "/Patient?family=zettler&birthdate=1984-03-02&address-postalcode="+url.QueryEscape(postcode), "")
			return search, ask("POST", "/Patient", createPatientBody("Zettler", postcode))
		}
		search, create := tried("LS1 6AE")
		if elsewhere, created := tried("LS2 9JT"); search != elsewhere || create != created {
			t.Errorf("%s: %s or %s, and %s or %s", code, search, elsewhere, create, created)
		}
	}
}

// createPatientBody returns the body of a request to create a patient.
func createPatientBody(family, postcode string) string {
	return `{"resourceType":"Patient","name":[{"use":"usual","given":["Jane"],"family":"` + family + `","period":{"start":"1984-03-02"}}],"gender":"female","birthDate":"1984-03-02",
		"address":[{"use":"home","period":{"start":"2001-02-03"},"line":["","12 Boar Lane","","Leeds",""],"postalCode":"` + postcode + `",
		"extension":[{"url":"https://fhir.hl7.org.uk/StructureDefinition/Extension-UKCore-AddressKey","extension":[{"url":"type","valueCoding":{"code":"PAF"}},{"url":"value","valueString":"12345678"}]}]}],
		"extension":[{"url":"https://fhir.hl7.org.uk/StructureDefinition/Extension-UKCore-RegisteringAuthority","extension":[{"url":"registeringAuthorityType","valueCodeableConcept":{"coding":[{"system":"https://fhir.nhs.uk/CodeSystem/UKCore-RegisteringAuthorityType","code":"x"}]}},{"url":"organisationIdentifier","valueString":"RGS"}]}]}`
}
