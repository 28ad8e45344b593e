package submissions

import (
	"testing"

	"vertebra/api/fhir"
)

func TestRedactionKeepsOnlyClinicalElements(t *testing.T) {
	t.Parallel()
	const masked = `[{"url":"http://hl7.org/fhir/StructureDefinition/data-absent-reason","valueCode":"masked"}]`
	for _, c := range []struct{ name, stored, want string }{{
		"a home visit",
		`{"resourceType":"Encounter","id":"1","identifier":[{"system":"https://hexley.example","value":"103"}],"status":"finished",
			"class":{"code":"HH","address":"Hexley"},"type":[{"text":"Visit to Harbour House"}],"undefined":"Hexley",
			"location":[{"location":{"reference":"#l"}}],"hospitalization":{"origin":{"display":"Hexley"}},
			"diagnosis":[{"condition":{"reference":"#c","display":"Hexley"}},{"condition":{"reference":"#l"},"rank":2}],
			"contained":[{"resourceType":"Location","id":"l","name":"Harbour House"},
				{"resourceType":"Condition","id":"c","subject":{"reference":"Patient/1"},"note":[{"text":"Hexley"}]}]}`,
		`{"resourceType":"Encounter","id":"1","identifier":[{"value":"103"}],"status":"finished","class":{"code":"HH"},` +
			`"type":[{"text":"Visit to [withheld]"}],"diagnosis":[{"condition":{"reference":"#c"}},{"rank":2,"condition":{"extension":` + masked + `}}],` +
			`"contained":[{"resourceType":"Condition","id":"c","subject":{"reference":"Patient/1"}}]}`,
	}, {
		"an implant",
		`{"resourceType":"Procedure","status":"completed","modifierExtension":[{"url":"urn:a","valueString":"Hexley"}],
			"encounter":{"reference":"https://hexley.example/Encounter/1"},"usedReference":[{"reference":"#d"},{"reference":"Location/1"}],
			"contained":[{"resourceType":"Device","id":"d","lotNumber":"L1","owner":{"display":"Hexley"}}]}`,
		`{"resourceType":"Procedure","status":"completed","modifierExtension":[{"url":"urn:a","extension":` + masked + `}],` +
			`"usedReference":[{"reference":"#d"}],"contained":[{"resourceType":"Device","id":"d","lotNumber":"L1"}]}`,
	}, {
		"malformed elements that an earlier release stored",
		`{"resourceType":"Observation","status":"final","code":"Hexley","contained":["Hexley",null],"valueString":"positive"}`,
		`{"resourceType":"Observation","status":"final","valueString":"positive","code":{"extension":` + masked + `}}`,
	}} {
		resource, err := fhir.ParseJSON([]byte(c.stored))
		if err != nil {
			t.Fatal(err)
		}
		redactPlaces(resource)
		if string(resource.JSON()) != c.want {
			t.Errorf("%s:\n got %s\nwant %s", c.name, resource.JSON(), c.want)
		}
	}
}
