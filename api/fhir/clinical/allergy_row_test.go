package clinical

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// allergiesOfTable returns the list's entries for a table whose first row has the headings.
func allergiesOfTable(rows ...[]string) []string {
	div := "<table><tr><th>" + strings.Join(rows[0], "</th><th>") + "</th></tr>"
	for _, row := range rows[1:] {
		div += "<tr><td>" + strings.Join(row, "</td><td>") + "</td></tr>"
	}
	var list AllergyList
	list.addSection(Section{Narrative: ReadNarrative(div + "</table>")})
	return list.Current
}

func TestAllergyRowKeepsItsQualifiers(t *testing.T) {
	for _, c := range []struct{ head, row, want string }{
		{"Date|Description|Causative agent", "2009|Rash|Codeine", "Codeine (Rash, Date: 2009)"},
		{"Description|Certainty", "Latex|Refuted", "Latex (Refuted)"},
		{"Description|Start date|End date", "Egg|2001|2015", "Egg (Start date: 2001, End date: 2015)"},
		{"Description|Severity|Status", "Egg|Unknown|No", "Egg (Severity: Unknown, Status: No)"},
		{"Substance|Description", "Unknown|Hives", "Hives (Substance: Unknown)"},
		{"Description|Notes", "Egg|" + strings.Repeat("very long ", 9) + "note", "Egg (" + strings.Repeat("very long ", 9) + "note)"},
	} {
		got := allergiesOfTable(strings.Split(c.head, "|"), strings.Split(c.row, "|"))
		if !slices.Equal(got, []string{c.want}) {
			t.Errorf("%s: %q, want %q", c.row, got, c.want)
		}
	}
}

func TestTheListHasEveryCellOfAnAllergyRow(t *testing.T) {
	headings := []string{"Date", "Description", "Causative agent", "Substance", "Allergen", "Reaction", "Severity",
		"Certainty", "Status", "Supporting Information", "Notes", "Drug", "Type", "Term", "Cause", "End date"}
	others := []string{"", "2009", "12-Mar-2015", "Rash", "Anaphylaxis", "Severe", "Unknown", "None", "Drug allergy", "Yes",
		"Collapsed in the waiting room about ten minutes after a first dose of the capsules"}
	substances := []string{"Penicillin", "Ibuprofen", "Codeine", "Peanut", "Wasp venom", "Vitamin B12"}
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 0))
		var head []string
		for _, i := range rng.Perm(len(headings))[:1+rng.IntN(6)] {
			head = append(head, headings[i])
		}
		rows, column := [][]string{head}, rng.IntN(len(head))
		for _, substance := range substances {
			row := make([]string, len(head))
			for i := range row {
				row[i] = others[rng.IntN(len(others))]
			}
			row[column] = substance
			rows = append(rows, row)
		}
		got := allergiesOfTable(rows...)
		for _, row := range rows[1:] {
			isWhole := func(line string) bool {
				return !slices.ContainsFunc(row, func(cell string) bool { return !strings.Contains(line, cell) })
			}
			if !slices.ContainsFunc(got, isWhole) {
				t.Fatalf("seed %d: %q is not in %q, under %q", seed, row, got, head)
			}
		}
	}
}

func TestTitlePageIsNoWarningOfAllergies(t *testing.T) {
	const standard = "<h3>This summary may be incomplete.</h3><p>Summary Created: 01-Jan-2026 10:00</p>" +
		"<p>Created by: Dr Lee</p><p>Mill Surgery, 1 Mill Lane, ZZ99 4TD</p>"
	for div, want := range map[string]int{standard: 0, standard + "<p>Penicillin: rash</p>": 1} {
		g := GPSummary{Sections: []Section{{Narrative: ReadNarrative(div), name: "General Practice Summary"}}}
		if got := g.Unrecognised(); len(got) != want {
			t.Errorf("%s: %q", div, got)
		}
	}
}
