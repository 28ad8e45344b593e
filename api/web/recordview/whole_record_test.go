package recordview

import (
	"fmt"
	"strings"
	"testing"
)

// checkTexts checks that a page has each text. A leading ! requires the text to be absent.
func checkTexts(t *testing.T, html string, texts ...string) {
	t.Helper()
	page := withoutTags(html)
	for _, text := range texts {
		if text, absent := strings.CutPrefix(text, "!"); strings.Contains(page, text) == absent {
			t.Errorf("want %q absent: %v, in %s", text, absent, page)
		}
	}
}

func TestEverySummaryThatCountsIsShown(t *testing.T) {
	composition := func(date, allergies string) string {
		return fmt.Sprintf(`{"resourceType":"Composition","date":%q,"section":[{"title":"Allergies","text":{"div":%q}}]}`,
			date, "<div>"+allergies+"</div>")
	}
	document := func(composition string) string {
		return `{"resourceType":"Bundle","entry":[{"resource":` + composition + `}]}`
	}
	newest := composition("2026-03-01", "No known allergies")
	render := func(whole reply) string {
		return renderPerson(session{}, adult, map[string]reply{"/Bundle": bundleOf(newest), "/$everything": whole,
			summariesPath + "/DocumentReference": bundleOf(`{"resourceType":"DocumentReference"}`)})
	}
	checkTexts(t, render(bundleOf(document(newest), document(composition("2019-05-02", "Penicillin <s>Latex</s>")))),
		"Allergies: Penicillin", "There are 2 summaries", "Summary of 01-Mar-2026 Allergies No known allergies",
		"Summary of 02-May-2019 Allergies Penicillin Text that the practice struck out is left out", "!Latex", "!newest summary")
	checkTexts(t, render(bundleOf(document(newest))), "none listed in the summary", "!summaries,", "!newest summary")
	checkTexts(t, render(reply{status: 403}), "none listed in the newest summary", "others. The whole record is not shown")
	checkTexts(t, render(reply{status: 503}), "No known allergies", "others. The whole record could not be read")
}

func TestPrescriptionsOutliveTheTracker(t *testing.T) {
	order := func(id, written, medicine, dose string) string {
		return fmt.Sprintf(`{"resourceType":"MedicationRequest","groupIdentifier":{"value":%q},"authoredOn":%q,
			"identifier":[{"value":%[3]q}],"medicationCodeableConcept":{"text":%[3]q},"status":"completed",
			"dosageInstruction":[{"text":%q}]}`, id, written, medicine, dose)
	}
	render := func(whole reply) string {
		return renderPerson(session{}, adult, map[string]reply{"/$everything": whole})
	}
	checkTexts(t, render(bundleOf(order("A", "2026-01-05", "Warfarin", "one"), order("A", "2026-01-05", "Senna", "two"))),
		"Prescriptions 1, newest first Warfarin Dose one", "Senna Dose two", "Completed , prescribed 05-Jan-2026",
		"!may be missing")
	for _, status := range []int{403, 503} {
		checkTexts(t, render(reply{status: status}), "Earlier prescriptions may be missing", "!Prescriptions None recorded")
	}
	const notice = "Withheld until the back office has reviewed it (reference 0a1b0a1b0a1b0a1b)"
	checkTexts(t, render(bundleOf(order("A", "2026-01-05", "Methadone", notice))),
		"Methadone Dose Withheld. See the prescription for the directions. Quantity")
	many := []string{order("oldest", "2025-01-01", "Warfarin", "one")}
	for i := range maxUntracked {
		many = append(many, order(fmt.Sprint(i), "2026-01-05", "Senna", "two"))
	}
	checkTexts(t, render(bundleOf(many...)), "Not listed: 1 older prescription", "!Warfarin")
	many[0] = order("oldest", "2026-01-01", "Warfarin", "one")
	checkTexts(t, render(bundleOf(many...)), "!Not listed", "Warfarin Dose one")
}

// summaryWith returns the replies for a GP summary with the given resources.
func summaryWith(resources ...string) map[string]reply {
	return map[string]reply{"/Bundle": bundleOf(append(resources, `{"resourceType":"Composition"}`)...),
		summariesPath + "/DocumentReference": bundleOf(`{"resourceType":"DocumentReference"}`)}
}

func TestARestrictedRecordShowsItsAllergiesWhole(t *testing.T) {
	replies := summaryWith(`{"resourceType":"Composition","section":[
		{"title":"Allergies","section":[{"title":"Drugs","text":{"div":"Penicillin"}}]},
		{"title":"Medicines","section":[{"title":"Collection","text":{"div":"Pier Pharmacy"}}]}]}`,
		`{"resourceType":"AllergyIntolerance","code":{"text":"Drug allergy"},"note":[{"text":"Also with cefalexin"}],
		"reaction":[{"substance":{"text":"Ceftriaxone"},"manifestation":[{"text":"Anaphylaxis"}]}]}`)
	const banner = "Allergies: Penicillin; Drug allergy (Ceftriaxone, Anaphylaxis, Also with cefalexin)"
	checkTexts(t, renderPerson(session{}, adult, replies), banner, "Pier Pharmacy",
		"Allergies: Drugs Penicillin", "!no text here")
	checkTexts(t, renderPerson(session{}, restricted, replies), banner, "!Pier", "Part of the medicines is not shown")
}

func TestARestrictedRecordListsItsPrescribedMedicines(t *testing.T) {
	item := func(written, medicine string) string {
		return fmt.Sprintf(`{"resourceType":"MedicationRequest","status":"active","authoredOn":%q,
			"medicationCodeableConcept":{"text":%q},"dosageInstruction":[{"text":"one"}],"note":[{"text":"In a box"}]}`,
			written, medicine)
	}
	render := func(whole reply) string {
		return renderPerson(session{}, restricted, map[string]reply{"/$everything": whole})
	}
	checkTexts(t, render(bundleOf(item("2026-01-05", "Senna"), item("2026-02-05", "Warfarin"))),
		"2, newest first Warfarin Dose one Quantity not recorded Notes In a box Active , prescribed 05-Feb-2026 Senna",
		"prescribed 05-Jan-2026 Prescribers and pharmacies are not shown", "!/Task")
	checkTexts(t, render(bundleOf(`{"resourceType":"OperationOutcome","issue":[{"code":"suppressed"}]}`)),
		"You do not have permission to see prescriptions", "!tracker")
	for _, status := range []int{403, 503} {
		checkTexts(t, render(reply{status: status}), "!Prescriptions None", "!tracker")
	}

	// One request serves the summary too, unless its response would be too large.
	const document = `{"resourceType":"Bundle","entry":[{"resource":{"resourceType":"Composition",
		"section":[{"title":"Allergies","text":{"div":"Penicillin"}}]}}]}`
	replies := summaryWith()
	replies["MedicationDispense,Bundle"] = bundleOf(document, item("2026-01-05", "Senna"))
	checkTexts(t, renderPerson(session{}, restricted, replies), "Allergies: Penicillin", "Senna Dose one")
	replies["MedicationDispense,Bundle"] = reply{status: 422}
	replies["_type=Bundle"], replies["MedicationDispense"] = bundleOf(document), bundleOf(item("2026-01-05", "Senna"))
	checkTexts(t, renderPerson(session{}, restricted, replies), "Allergies: Penicillin", "Senna Dose one")
}

func TestPlansAndContactPages(t *testing.T) {
	render := func(status, format string) string {
		return renderPerson(session{}, adult, map[string]reply{pointersSuffix: bundleOf(fmt.Sprintf(
			`{"resourceType":"DocumentReference","type":{"text":"Plan"},"description":"Not for CPR","date":"2026",
			"docStatus":%q,"content":[{"attachment":{"url":"https://a.example"},"format":{"code":%q}}]}`, status, format))})
	}
	checkTexts(t, render("preliminary", ""), "Plan draft", "Plan: draft", "Not for CPR", "Open the document")
	checkTexts(t, render("entered-in-error", ""), "Plan entered in error", "Plan: entered in error", "!CPR", "!Open the doc")
	checkTexts(t, render("final", "urn:nhs-ic:record-contact"), "contact details, see https://a.example", "!Open the doc")
}

func TestDosesSurviveARecordWithTooManySupplies(t *testing.T) {
	checkTexts(t, renderPerson(session{}, adult, map[string]reply{",MedicationDispense": {status: 422},
		"=MedicationRequest": bundleOf(`{"resourceType":"MedicationRequest","dosageInstruction":[{"text":"one"}]}`),
	}), "Dose one", "Supplies are missing")
}

func TestASearchSkipsOnlyTheUnopenedSummary(t *testing.T) {
	checkTexts(t, render((*view).person, "9995000008\nmrsa", session{}, adult, map[string]reply{
		summariesPath + "/DocumentReference": bundleOf(
			`{"resourceType":"DocumentReference","securityLabel":[{"coding":[{"code":"Ask"}]}]}`),
		"sections=-summary": {200, `{"hits":[{"section":"results","passages":["MRSA"],"cautions":["report: partial"]}]}`},
	}), "Report: partial. MRSA Open the result", "Not searched: summary")
}

func TestTheBannerPointsToSectionsThatItDoesNotUnderstand(t *testing.T) {
	replies := summaryWith(`{"resourceType":"Composition","section":[
		{"title":"Warnings from Pier Clinic","text":{"div":"Collapsed after penicillin"}},
		{"title":"Diet","text":{"div":"None recorded"}}]}`)
	checkTexts(t, renderPerson(session{}, adult, replies), "summary, but see Warnings from Pier Clinic",
		"!Clinic; Diet")
	checkTexts(t, renderPerson(session{}, restricted, replies), "but a part that is not shown may have some", "!Pier")
}
