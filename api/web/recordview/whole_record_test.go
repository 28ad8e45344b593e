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
	for _, notice := range []string{
		"Directions withheld: see the prescription", "Withheld until the back office has reviewed it (reference 0a1b)",
	} {
		checkTexts(t, render(bundleOf(order("A", "2026-01-05", "Methadone", notice))),
			"Methadone Dose Withheld. See the prescription for the directions. Quantity")
	}
	many := []string{order("oldest", "2025-01-01", "Warfarin", "one")}
	for i := range maxUntracked {
		many = append(many, order(fmt.Sprint(i), "2026-01-05", "Senna", "two"))
	}
	checkTexts(t, render(bundleOf(many...)), "Not listed: 1 older prescription", "!Warfarin")
}

func TestStruckOutTextIsLeftOut(t *testing.T) {
	const head = "<tr><th>Date</th><th>Description</th></tr>"
	for div, want := range map[string]string{
		`<p><del>Aspirin</del> Latex</p>`:                                             `["Latex"] true`,
		`<p><S>a<b>b</b>c</S>Latex<strike>d</strike></p>`:                             `["Latex"] true`,
		`<p>1<s>0</s>5 mg<s><sup>2</sup></s></p>`:                                     `["1 5 mg"] true`,
		`<p style="text-decoration: Line-Through">Nuts</p><p>Latex</p>`:               `["Latex"] true`,
		`<ul class="a strikethrough"><li>Nuts</li><li>Eggs</li></ul>Latex`:            `["Latex"] true`,
		`<p><del/>Latex</p>`:                                                          `["Latex"] false`,
		`<p><del>Nuts</p><p>Latex</p>`:                                                `["Latex"] true`,
		`<p><del>Nuts<br/>Eggs</del></p><p>Latex</p>`:                                 `["Latex"] true`,
		`<table>` + head + `<tr><td>2009</td><td><s>Nuts</s></td></tr></table>`:       `[] true`,
		`<table>` + head + `<tr><td><s>2009</s></td><td>Nuts</td></tr></table>`:       `["Nuts"] true`,
		`<table><tr class="strikethrough"><td>a</td></tr><tr><td>b</td></tr></table>`: `["b"] true`,
	} {
		var s summary
		part := readNarrative("<div>" + div + "</div>")
		s.noteAllergies(part)
		if got := fmt.Sprintf("%q %v", s.Allergies, part.Struck); got != want {
			t.Errorf("%s: %s, want %s", div, got, want)
		}
	}
}
