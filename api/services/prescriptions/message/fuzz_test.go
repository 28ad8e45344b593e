package message

import (
	"errors"
	"net/url"
	"testing"

	"vertebra/api/fhir"
	"vertebra/api/services/prescriptions"
)

// fixtureNames lists the seed corpus.
var fixtureNames = []string{
	"order.json", "erd-order.json", "cancel.json", "dispense.json", "erd-dispense.json", "return.json", "withdraw.json",
	"claim.json", "release.json", "release-nominated.json", "update.json",
}

// FuzzMessage checks that any input is parsed or rejected with an issue, and that a stored order parses the same way.
func FuzzMessage(f *testing.F) {
	for _, name := range fixtureNames {
		f.Add(fixture(f, name))
	}
	f.Add([]byte(`{"resourceType":"Bundle","entry":[{"resource":{"resourceType":"MedicationDispense"}}]}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		sendable(t, Validate(body, noon))
		_, err := ParseUpdates(body)
		sendable(t, err)
		_, err = Signatures{}.Verification(body, nil)
		sendable(t, err)
		b, err := ReadBundle(body)
		sendable(t, err)
		if err != nil {
			return
		}
		if _, err := Prepare(b, noon); err != nil {
			sendable(t, err)
		}
		for _, signatures := range [...]Signatures{{}, {Verified: true}} {
			o, err := ParseOrder(b, signatures, noon)
			sendable(t, err)
			if err == nil {
				kept(t, o)
			}
		}
		if c, err := ParseCancel(b); err == nil {
			for a := range cancelTexts {
				resp, err := CancelResponse(c, prescriptions.Result{CancelCode: a}, noon)
				sendable(t, err)
				if _, err := fhir.ParseJSON(resp.Body); err != nil {
					t.Fatalf("the answer is no JSON: %v", err)
				}
			}
		}
	})
}

// kept compares an order with the result of parsing its stored form.
func kept(t *testing.T, o prescriptions.Order) {
	b, err := ReadBundle(o.Body)
	if err != nil {
		t.Fatal(err)
	}
	again, err := ParseOrder(b, Signatures{}, noon)
	if err != nil || again.ID != o.ID || again.Person != o.Person || len(again.Items) != len(o.Items) || again.Issues != o.Issues {
		t.Fatalf("%v: %+v and %+v", err, o, again)
	}
	p := &prescriptions.Prescription{ID: o.ID, Person: o.Person, Course: o.Course, Issues: make([]prescriptions.Issue, o.Issues)}
	for i := range p.Issues {
		p.Issues[i].Status, p.Issues[i].Items = prescriptions.ToBeDispensed, make([]prescriptions.ItemState, len(o.Items))
	}
	for _, item := range o.Items {
		p.Items = append(p.Items, prescriptions.Item{ID: item.ID})
	}
	view, _ := ClinicalView(TrackedPrescription{Prescription: p, Order: o.Body}, 1)
	for _, resp := range [][]byte{
		ReleaseResponse("r", []prescriptions.Result{{Prescription: p, Issue: 1, Body: o.Body}}), view,
		RequestGroups([]TrackedPrescription{{Prescription: p, Order: o.Body}}), Tasks([]*prescriptions.Prescription{p}, "id", noon),
	} {
		if _, err := fhir.ParseJSON(resp); err != nil {
			t.Fatalf("an answer is no JSON: %v", err)
		}
	}
}

// sendable checks that an error can be returned to a client.
func sendable(t *testing.T, err error) {
	t.Helper()
	if err == nil {
		return
	}
	var issue *fhir.Issue
	if !errors.As(err, &issue) || issue.Status < 400 || issue.Status > 499 || issue.Severity == "" || issue.Type == "" || issue.Diagnostics == "" && issue.Coding.Code == "" {
		t.Fatalf("%#v cannot be sent", err)
	}
}

// FuzzQuery checks that any tracker query is parsed or rejected.
func FuzzQuery(f *testing.F) {
	f.Add("identifier=E725A8-A83008-E4287S&business-status=0001&authored-on=ge2026-01-01")
	f.Add("patient:identifier=https://fhir.nhs.uk/Id/nhs-number%7C9995000008&authored-on=le2026-01-01T00:00:00Z&authored-on=eq2026")
	f.Add("prescriptionId=992410-a83008-0136b+&nhsNumber=1")
	f.Fuzz(func(t *testing.T, query string) {
		parameters, err := url.ParseQuery(query)
		if err != nil {
			return
		}
		q, err := ParseQuery(parameters)
		sendable(t, err)
		if err == nil && q.ID == "" && q.Person == "" {
			t.Fatal("a query about nobody and nothing is taken")
		}
		c, err := ParseClinicalQuery(parameters)
		sendable(t, err)
		if err == nil && (c.ID == "") == (c.Person == "") {
			t.Fatal("a query about neither or both is taken")
		}
	})
}
