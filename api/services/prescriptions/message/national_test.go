package message

import (
	"strings"
	"testing"

	"vertebra/api/fhir/validate"
)

func TestNationalRules(t *testing.T) {
	const (
		item       = "MedicationRequest."
		course     = item + "courseOfTherapyType.coding.0.code"
		continuous = `"continuous"`
		phone      = `[{"system":"phone","use":"work","value":"01632960400"}]`
		review     = `{"url":"` + extRepeatInformation + `","extension":[{"url":"x","valueDateTime":"2030-01-01"}]}`
	)
	id := func(system, value string) string { return `[{"system":"` + system + `","value":"` + value + `"}]` }
	base := string(fixture(t, "order.json"))
	for path, value := range map[string]string{
		"PractitionerRole.identifier": id(roleSystem, "555254240100"), "PractitionerRole.telecom": phone,
		"Practitioner.identifier": id(userSystem, "555254239107"),
	} {
		base = withField(t, base, path, value)
	}
	for _, c := range []struct {
		edits []string
		want  string
	}{
		{nil, ""},
		{[]string{item + "medicationCodeableConcept.coding.0.system", `"urn:local"`}, "order-medicine-code"},
		{[]string{course, continuous, item + "intent", `"order"`}, "order-repeat-intent"},
		{[]string{course, continuous, item + "intent", `"instance-order"`, item + "extension.-1", review}, ""},
		{[]string{course, continuous, item + "intent", `"original-order"`,
			item + "dispenseRequest.numberOfRepeatsAllowed", `"6"`}, "order-repeat-count"},
		{[]string{item + "extension.-1", review}, "order-acute-repeat"},
		{[]string{item + "groupIdentifier.extension", ""}, "order-long-id"},
		{[]string{item + "groupIdentifier.extension.0.valueIdentifier.system", ""}, "order-long-id"},
		{[]string{item + "category.0.coding.-1", `{"code":"other"}`}, "order-category"},
		{[]string{"PractitionerRole.identifier", ""}, ""},
		{[]string{"PractitionerRole.identifier", id("urn:local", "555254240100")}, "order-role-id"},
		{[]string{"PractitionerRole.identifier", id(roleSystem, "55525424010")}, "order-role-id"},
		{[]string{"Practitioner.identifier", id(userSystem, "G1")}, "order-user-id"},
		{[]string{"Practitioner.identifier", id(gmpSystem, "G1234567")}, "order-gmp-number"},
		{[]string{"PractitionerRole.telecom.0.use", ""}, "order-telecom"},
		{[]string{"Practitioner.telecom", `[{"use":"work"}]`}, "order-telecom"},
		{[]string{"Organization.telecom", `[{"use":"work"}]`}, "order-telecom"},
		{[]string{"Organization.telecom", `[{"system":"phone","value":"01632960400"}]`}, ""},
		{[]string{"Patient.contained", `[{"resourceType":"Practitioner","id":"gp","identifier":` + id(gmpSystem, "G1") +
			`,"telecom":[{"use":"work"}]}]`}, "order-telecom"},
	} {
		body := base
		for i := 0; i < len(c.edits); i += 2 {
			body = withField(t, body, c.edits[i], c.edits[i+1])
		}
		b, err := ReadBundle([]byte(body))
		if err == nil {
			_, err = ParseOrder(b, Signatures{}, noon)
		}
		if err != nil {
			t.Errorf("%q: %+v", c.edits, validate.FaultsOf(err))
			continue
		}
		if got := strings.Join(b.NationalFaults().Rules().Names(), " "); got != c.want {
			t.Errorf("%q breaks %q, want %q", c.edits, got, c.want)
		}
	}
}
