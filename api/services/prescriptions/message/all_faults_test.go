package message

import (
	"errors"
	"strings"
	"testing"

	"vertebra/api/fhir"
)

func TestDetailListsEveryFault(t *testing.T) {
	for name, systems := range map[string][]string{
		"order.json":    {itemNumberSystem, orderNumberSystem, nhsNumberSystem, organisationCode, extPrescriptionType},
		"dispense.json": {itemNumberSystem, orderNumberSystem, nhsNumberSystem, dispenseTypeSystem, extBusinessStatus},
	} {
		body := string(fixture(t, name))
		for _, system := range systems {
			body = strings.ReplaceAll(body, system, "urn:wrong")
		}
		issue, ok := errors.AsType[*fhir.Issue](Validate([]byte(body), noon))
		if !ok {
			t.Fatalf("%s is not rejected", name)
		}
		for _, system := range systems {
			if !strings.Contains(issue.Detail, system) {
				t.Errorf("%s: the detail lacks %s: %s", name, system, issue.Detail)
			}
		}
		if strings.Contains(issue.Detail, "urn:wrong") || strings.Contains(issue.Detail, "9995000008") {
			t.Errorf("%s: the detail quotes the message: %s", name, issue.Detail)
		}
	}
}

func TestDetailFindsNoFaultInValidMessages(t *testing.T) {
	for name, check := range map[string]func(*contentCheck){
		"order.json": (*contentCheck).wholeOrder, "erd-order.json": (*contentCheck).wholeOrder,
		"dispense.json": (*contentCheck).wholeNotification, "erd-dispense.json": (*contentCheck).wholeNotification,
	} {
		b, err := ReadBundle(fixture(t, name))
		if err != nil {
			t.Fatal(err)
		}
		if detail := withAllFaults(b, badValue("another fault"), check).(*fhir.Issue).Detail; detail != "" {
			t.Errorf("%s: %s", name, detail)
		}
	}
}
