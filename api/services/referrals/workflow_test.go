package referrals

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/tidwall/sjson"

	"vertebra/api/fhir"
)

const (
	reasonPath    = "entry.0.resource.reason.coding.0.code="
	statusPath    = "entry.1.resource.status="
	categoryPath  = "entry.1.resource.category.0.coding.0.code="
	useCasePath   = "entry.1.resource.category.0.coding.1.code="
	encounterPath = "entry.3.resource.status="
	carePlanPath  = "entry.4.resource.resourceType=CarePlan entry.4.resource.status="
	asResponse    = "entry.0.resource.eventCoding.code=servicerequest-response "
	onEncounter   = "entry.0.resource.focus.0.reference=urn:uuid:c1d1d0a7-5a0e-4d5b-8a39-0d9a7f6f7c01 "
)

// parseEdited parses the sample referral after edits that are separated by spaces: PATH=TEXT sets, and PATH deletes.
func parseEdited(t *testing.T, edits string) (*transition, error) {
	t.Helper()
	body, err := os.ReadFile("testdata/referral.json")
	for edit := range strings.FieldsSeq(edits) {
		if path, value, sets := strings.Cut(edit, "="); err == nil && sets {
			body, err = sjson.SetBytes(body, path, value)
		} else if err == nil {
			body, err = sjson.DeleteBytes(body, path)
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	tr, err := parseMessage(body, "2000099991")
	if err == nil {
		err = tr.readFocus()
	}
	return tr, err
}

func issueCode(err error) string {
	if issue, ok := errors.AsType[*fhir.Issue](err); ok {
		return issue.Type
	}
	return ""
}

func TestWhatAMessageAsksFor(t *testing.T) {
	t.Parallel()
	const number = "entry.2.resource.identifier"
	for edits, want := range map[string]string{
		"":                    "new active 9990000018",
		reasonPath + "delete": "invariant",
		reasonPath + "delete " + statusPath + "on-hold":          "invariant",
		reasonPath + "delete " + statusPath + "revoked":          "update revoked 9990000018",
		reasonPath + "delete " + statusPath + "entered-in-error": "update entered-in-error 9990000018",

		asResponse + encounterPath + "cancelled":                                        "new active 9990000018",
		asResponse + onEncounter + encounterPath + "cancelled":                          "new revoked 9990000018",
		asResponse + onEncounter + encounterPath + "finished":                           "new completed 9990000018",
		asResponse + onEncounter + encounterPath + "in-progress":                        "new active 9990000018",
		asResponse + onEncounter + encounterPath + "finished " + statusPath + "revoked": "new revoked 9990000018",

		number:                            "new active ",
		number + ".0.value":               "new active ",
		number + ".0.system=urn:hospital": "new active ",
		number + ".0.value=":              "value",
		number + ".0.value=9990000019":    "value",
		number + ".0.value " + number + ".1.system=https://fhir.nhs.uk/Id/nhs-number " + number + ".1.value=9990000026": "new active 9990000026",
	} {
		tr, err := parseEdited(t, edits)
		got := issueCode(err)
		if err == nil {
			got = tr.reason + " " + tr.status + " " + string(tr.number)
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", edits, got, want)
		}
	}
}

func TestUseCasesAndStatuses(t *testing.T) {
	t.Parallel()
	all := provider{resource: fhir.NewObject()}
	pharmacy := provider{resource: fhir.Object("category", fhir.Array(concept(coding(useCaseSystem, "A5T1"))))}
	type row struct {
		to          provider
		edits, want string
	}
	rows := []row{
		{all, encounterPath + "in-progress", "invariant"},
		{all, carePlanPath + "active", "invariant"},
		{all, useCasePath + "a6t1 " + encounterPath + "in-progress " + carePlanPath + "active", ""},
		{all, useCasePath + "A6T2 " + encounterPath + "triaged " + carePlanPath + "completed", ""},
		{all, useCasePath + "a6t3 " + carePlanPath + "active", ""},
		{all, useCasePath + "a6t1 " + encounterPath + "cancelled", "invariant"},
		{all, useCasePath + "a6t1 " + carePlanPath + "draft", "invariant"},
		{all, useCasePath + "a6t1 " + categoryPath + "validation", "invariant"},
		{all, useCasePath + "a8t4", "not-supported"},
		{pharmacy, useCasePath + "referraltopharmacy", ""},
		{pharmacy, useCasePath + "a5t2", "not-supported"},
	}
	for code := range strings.FieldsSeq("a1t10 a1t11 a1t12 a2t5 a2t6 a4t4 a7t1 a8t1 a8t2 a8t3 referraltopharmacy") {
		rows = append(rows, row{all, useCasePath + code, ""})
	}
	for _, c := range rows {
		tr, err := parseEdited(t, c.edits)
		if err != nil {
			t.Fatal(c.edits, err)
		}
		if got := issueCode(tr.checkReferral(c.to)); got != c.want {
			t.Errorf("%s: got %q, want %q", c.edits, got, c.want)
		}
	}
}

func TestRepeatReferrals(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change   func(earlier, next *state)
		conflict bool
	}{
		"same contact":     {func(_, _ *state) {}, true},
		"on hold":          {func(s, _ *state) { s.Status = "on-hold" }, true},
		"cancelled":        {func(s, _ *state) { s.Status = "revoked" }, false},
		"another contact":  {func(s, _ *state) { s.EncounterStart = "2025-01-01T10:00:00Z" }, false},
		"another sender":   {func(s, _ *state) { s.Sender.Service = "3" }, false},
		"another receiver": {func(s, _ *state) { s.Receiver.Service = "3" }, false},
		"another use case": {func(s, _ *state) { s.UseCase = "a1t2" }, false},
		"unknown starts":   {func(s, next *state) { s.EncounterStart, next.EncounterStart = "", "" }, false},
	} {
		earlier := state{Kind: referral, Status: "active", Sender: party{Service: "1"}, Receiver: party{Service: "2"}, UseCase: "a1t1",
			EncounterStart: "2026-11-20T10:05:00Z"}
		tr := transition{kind: referral, next: earlier}
		c.change(&earlier, &tr.next)
		if err := tr.admit([]state{earlier}, testNow); (issueCode(err) == "conflict") != c.conflict {
			t.Errorf("%s: %v", name, err)
		}
	}
}
