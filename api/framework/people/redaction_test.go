package people_test

import (
	"bytes"
	"testing"

	"vertebra/api/fhir/schema"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/people"
)

func TestRedactedResourcesStayValid(t *testing.T) {
	t.Parallel()
	const pointer = `{"resourceType":"DocumentReference","status":"current","content":[{"attachment":{"url":"urn:a"}}],`
	for name, elements := range map[string]string{
		"a reference with only text":    `"context":{"sourcePatientInfo":{"display":"Ann"}}`,
		"an identifier without a value": `"subject":{"identifier":{"system":"` + people.NumberSystem + `"},"display":"Ann"}`,
		"a relative": `"author":[{"reference":"#r"}],
			"contained":[{"resourceType":"RelatedPerson","id":"r","patient":{"reference":"Patient/1"},"gender":"male"}]`,
		"the last contained resource": `"subject":{"reference":"Patient/1","extension":[{"url":"urn:gp","valueReference":{"reference":"#o"}}]},
			"contained":[{"resourceType":"Organization","id":"o","name":"Surgery"}]`,
	} {
		stored := []byte(pointer + elements + "}")
		if err := validate.JSON(schema.R4, stored); err != nil {
			t.Fatalf("%s: the input is invalid: %v", name, err)
		}
		redacted, err := people.NumberOnly().JSON(stored)
		if err == nil {
			err = validate.JSON(schema.R4, redacted)
		}
		if err != nil || bytes.Contains(redacted, []byte("[]")) {
			t.Errorf("%s: error %v in %s", name, err, redacted)
		}
	}
}
