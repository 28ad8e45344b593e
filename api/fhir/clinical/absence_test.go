package clinical

import "testing"

const allergyColumns = "<table><thead><tr><th>Date</th><th>Description</th><th>Certainty</th><th>Who</th></tr></thead>"

func TestStatementsOfAbsence(t *testing.T) {
	for _, div := range []string{
		"", "-", "No known allergies", "NO KNOWN ALLERGIES.", "No known allergy (situation)", "No&nbsp;known <b>drug</b> allergies",
		"NKA", "NKDA", "N.K.D.A.", "NKDA (no known drug allergies)", "NKDA, NKFA", "N/A", "Nil", "Nil known", "Nil of note",
		"None", "None recorded", "None known.", "Nothing recorded", "Not known", "Not recorded", "No allergies recorded",
		"No known allergies or adverse reactions", "No known allergies, intolerances or adverse reactions",
		"No known drug/food allergies", "No known drug allergies, no known food allergies", "No history of drug allergy",
		"The patient has no known allergies", "There are no allergies recorded for this patient.", "Denies any allergies",
		"Patient does not have any known allergies", "Allergies: none", "Allergies - none known", "Drug allergies: nil",
		"Allergy status: no known allergies", "No known allergies (recorded 12/05/2020)", "No known allergies as of May 2020",
		"No relevant information available for this category.", "No allergy information available", "No current medication",
		"No repeat medications", "Not on any regular medication", "Patient is not currently taking any medication",
		"No acute medication has been issued", "No active problems", "No significant past medical history",
		"No discontinued repeat medications", "No known allergies/intolerances", "No known allergies / adverse reactions",
		"NKDA/NKFA", "No known drug allergies / no known food allergies", "Allergies/Adverse Reactions: none",
		"No diagnoses recorded", "<h2>Allergies and Adverse Reactions</h2><p>None</p>", "<p>NKDA</p><p>No known food allergies</p>",
		allergyColumns, allergyColumns + "<tr><td>12-May-2020</td><td>No known allergy</td><td/><td>Active</td></tr>",
		allergyColumns + "<tr><td>14-Nov-06</td><td><del>Penicillin</del></td></tr>",
		"<table><tr><td>Date</td><td>Description</td></tr><tr><td>2020-05-12</td><td>None</td></tr></table>",
		"<table><tr><th>Allergies</th><td>None</td></tr></table>",
	} {
		if !saysNothing(ReadNarrative(div).lines) {
			t.Errorf("%q would become an entry", div)
		}
	}
}

func TestFindingsAreNotStatementsOfAbsence(t *testing.T) {
	for _, div := range []string{
		"Penicillin", "Nitrofurantoin", "Nonoxinol", "Nilotinib", "No known drug allergies, but latex", "NKDA. Peanuts",
		"No known allergies except penicillin", "No known allergies other than nuts", "No other allergies",
		"<p>No known drug allergies</p><p>Peanut allergy</p>", "No known drug allergies, food allergy", "Drug allergy",
		"Food allergies", "Latex", "Latex allergy", "Food allergies. No drug allergies", "Food allergies - no drug allergies",
		"Drug allergy - no information available", "Allergy, not known to what", "Unknown allergy", "Penicillin: none since 2019",
		"Allergies: ?", "Allergies: +++", "No known allergies (青霉素)", "<del>No known allergies</del> Penicillin",
		"No known drug allergies / latex allergy", "No known drug allergies/latex allergy", "NKDA / food allergies",
		"Nil known/latex allergy", "No medication / latex allergy", "Food allergies / no drug allergies",
		"Allergy to unknown drug", "No NSAIDs", "No known allergies and latex allergy confirmed, severe", "Adverse reaction",
		"<h2>Penicillin</h2>", "<table><tr><th>Penicillin</th><th>Anaphylaxis</th></tr></table>",
		"<table><tr><th>Allergy</th><th>Penicillin</th></tr></table>", "NKDA and latex allergy", "No known drug allergies, latex",
		allergyColumns + "<tr><td>12-May-2020</td><td>Drug allergy</td></tr>",
		allergyColumns + "<tr><td>12-May-2020</td><td>Unknown</td><td>Severe</td></tr>",
		allergyColumns + "<tr><td>Penicillin</td><td>None</td></tr>",
	} {
		if saysNothing(ReadNarrative(div).lines) {
			t.Errorf("%q would give no entry", div)
		}
	}
}
