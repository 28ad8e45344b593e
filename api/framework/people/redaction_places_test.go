package people

import (
	"fmt"
	"strings"
	"testing"

	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/access"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

// TestEveryPlaceInTheSchemaIsRemoved puts an address or a position into each element that can have one.
func TestEveryPlaceInTheSchemaIsRemoved(t *testing.T) {
	t.Parallel()
	values := map[string]string{"Address": `{"line":["2 Pier Road"]}`, "Location.Position": `{"latitude":55.7712}`}
	tried := 0
	for _, release := range []*schema.Release{schema.R4, schema.STU3} {
		for _, owner := range release.Types {
			for _, e := range owner.Elements {
				if e.Kind != schema.Complex || values[release.TypeOf(&e).Name] == "" {
					continue
				}
				value := values[release.TypeOf(&e).Name]
				tried++
				if e.Repeats {
					value = "[" + value + "]"
				}
				one := fmt.Sprintf(`{"resourceType":"Basic","part":{%q:%s}}`, e.Name, value)
				if owner.Resource {
					one = fmt.Sprintf(`{"resourceType":%q,%q:%s}`, owner.Name, e.Name, value)
				}
				for _, form := range []string{"%s", `{"resourceType":"Basic","contained":[%s]}`,
					`{"resourceType":"Bundle","entry":[{"resource":%s}]}`, `{"resourceType":"Basic","_created":{"extension":[%s]}}`} {
					got, err := NumberOnly().ForParty().JSON(fmt.Appendf(nil, form, one))
					if err != nil || strings.Contains(string(got), "Pier") || strings.Contains(string(got), "55.77") {
						t.Errorf("%s %s.%s: %s, error %v", release.Name, owner.Name, e.Name, got, err)
					}
				}
			}
		}
	}
	if tried < 40 {
		t.Errorf("only %d elements were found", tried)
	}
}

func TestOnlyTheWritersAddressStays(t *testing.T) {
	t.Parallel()
	const document = `{"resourceType":"Bundle","type":"collection","entry":[
		{"resource":{"resourceType":"DiagnosticReport","status":"final","code":{"text":"Potassium"},
			"performer":[{"reference":"PractitionerRole/r"}],
			"conclusion":"High. Seen at Harbour House, 2 Pier Road, TD15&nbsp;1AB (55.7712). Ring 01632 960001",
			"extension":[{"url":"urn:at","valueAddress":{"postalCode":"TD15 1AB"}},{"url":"urn:on","valueContactPoint":{"value":"01632960001"}},
				{"url":"http://hl7.org/fhir/StructureDefinition/geolocation","extension":[{"url":"latitude","valueDecimal":54.1234}]}]}},
		{"resource":{"resourceType":"PractitionerRole","id":"r","organization":{"reference":"#o"},"location":[{"reference":"urn:l"}],
			"contained":[{"resourceType":"Organization","id":"o","name":"City Laboratory","address":[{"line":["9 Bench Street"]}]}]}},
		{"resource":{"resourceType":"ServiceRequest","status":"active","intent":"order","subject":{"reference":"Patient/1"},
			"requester":{"reference":"#o"},"locationReference":[{"display":"Seaview Hostel"}],
			"contained":[{"resourceType":"Organization","id":"o","name":"Mill Surgery","telecom":[{"value":"01632960002"}],
				"contact":[{"address":{"line":["4 Mill Lane"]}}]}]}},
		{"resource":{"resourceType":"Encounter","status":"finished","class":{"code":"HH"},"serviceProvider":{"reference":"urn:o"},
			"location":[{"location":{"reference":"urn:l","display":"The Refuge"}}]}},
		{"fullUrl":"urn:o","resource":{"resourceType":"Organization","name":"Dunes Care Home","address":[{"city":"Berwick"}]}},
		{"fullUrl":"urn:l","resource":{"resourceType":"Location","name":"Harbour House","address":{"line":["2 Pier Road"]},
			"position":{"latitude":55.7712,"longitude":-2.0021}}}]}`
	got, err := NumberOnly().JSON([]byte(document))
	if err == nil {
		err = validate.JSON(schema.R4, got)
	}
	if err != nil {
		t.Fatalf("%v in %s", err, got)
	}
	for _, kept := range []string{"High. Seen at", "City Laboratory", "9 Bench Street", "Mill Surgery", "01632960002", `"HH"`} {
		if !strings.Contains(string(got), kept) {
			t.Errorf("%s is missing from %s", kept, got)
		}
	}
	for _, place := range []string{"Harbour", "Pier", "TD15", "55.77", "54.12", "960001", "Seaview", "Mill Lane", "Refuge", "Dunes", "Berwick"} {
		if strings.Contains(string(got), place) {
			t.Errorf("%s remains in %s", place, got)
		}
	}
}

// redactedText returns what a redaction leaves of a text about a very restricted patient.
func redactedText(t *testing.T, c *Redaction, text string) string {
	t.Helper()
	resource, err := fhir.ParseJSON(fmt.Appendf(nil, `{"resourceType":"DiagnosticReport","conclusion":%q,"contained":[
		{"resourceType":"Patient","name":[{"family":"White","given":["Wilma"]}],"telecom":[{"value":"07700900417"}],"address":[
			{"line":["7 Quay Walls","Amble"],"postalCode":"NE65 0AB"},{"city":"Edinburgh"},{"city":"BRISTOL"},{"city":"Bath"}]}]}`, text))
	if err != nil {
		t.Fatal(err)
	}
	c.Apply(resource)
	if resource.Get("contained").At(0).Get("address") != nil {
		t.Error("the Patient keeps its address")
	}
	return resource.Get("conclusion").Str()
}

func TestStrikingSparesClinicalWords(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"White cell count is very low":                   "",
		"A fall in WHITE BLOOD CELLS, and white patches": "",
		"White patches on the tongue":                    "",
		"Wolff-Parkinson-White syndrome":                 "",
		"Edinburgh Postnatal Depression Scale 14":        "",
		"Type 4 on the Bristol stool chart":              "",
		"Oilatum Bath Additive":                          "",
		"Mrs White test result":                          "Mrs [withheld] test result",
		"Wilma White: white cell count":                  "[withheld]: white cell count",
		"Wilma has heart disease":                        "[withheld] has heart disease",
		"Lives in Bath":                                  "Lives in [withheld]",
		"Moved to edinburgh. Test negative":              "Moved to [withheld]. Test negative",
		"At 7 quay walls, Amble, ne650ab, not NE65 0AD":  "At [withheld], [withheld], [withheld], not NE65 0AD",
		"Ring +44 7700 900417":                           "Ring +[withheld]",
	} {
		if got := redactedText(t, NumberOnly(), text); got != want && (want != "" || got != text) {
			t.Errorf("%q became %q", text, got)
		}
	}
}

func TestNothingIsStruckForParties(t *testing.T) {
	t.Parallel()
	const guesses = "NE65 0AA, NE65 0AB, NE65 0AD"
	worker := access.Caller{Mode: access.HealthcareWorker, Organisation: "RX1", Application: "app"}
	system := access.Caller{Mode: access.Application, Organisation: "RX1", Application: "app"}
	patient := access.Caller{Mode: access.Patient, Organisation: "RX1", Application: "app"}
	for _, c := range []struct {
		parties                 Parties
		worker, system, patient bool
	}{
		{Parties{}, false, false, false},
		{Parties{Organisation: "rx1"}, true, true, false},
		{Parties{Systems: [2]string{"RY2", "RX1"}}, false, true, false},
		{Parties{Application: "app"}, false, true, false},
		{Parties{Patient: true}, false, false, true},
		{Parties{Organisation: "RY2", Systems: [2]string{"RY2"}, Application: "other"}, false, false, false},
	} {
		for caller, want := range map[*access.Caller]bool{&worker: c.worker, &system: c.system, &patient: c.patient, {}: false} {
			if got := redactedText(t, NumberOnly().WithParties(c.parties).For(*caller), guesses); (got == guesses) != want {
				t.Errorf("%+v, read in mode %q: %s", c.parties, caller.Mode, got)
			}
		}
	}
}

func TestALongHistoryLosesNoDetail(t *testing.T) {
	t.Parallel()
	addresses := fhir.NewArray()
	for i := range 3 * maxDetails {
		addresses.Items = append(addresses.Items, fhir.Object("postalCode", fmt.Sprintf("LS%d 1AB", i)))
	}
	patient := record.Record{Key: Key("9995000008"), Body: fhir.Object("address", addresses).JSON()}
	hidden, err := redactionOf(recordtest.New(), patient, Restricted)
	if err != nil {
		t.Fatal(err)
	}
	got, err := hidden.JSON([]byte(`{"resourceType":"DiagnosticReport","conclusion":"LS599 1AB or YO1 7HH",
		"contained":[{"resourceType":"Patient","address":[{"postalCode":"YO1 7HH"}]}]}`))
	if err != nil || !strings.Contains(string(got), `"[withheld] or [withheld]"`) {
		t.Errorf("got %s, error %v", got, err)
	}
}
