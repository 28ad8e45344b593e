package patientrecord

import (
	"cmp"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/clinical"
)

const (
	// gpSummaryType is the resource type of a GP summary.
	gpSummaryType = "Bundle"
	// quoted attributes a text to its author. The summary itself makes no claim about allergies or problems.
	quoted           = "From the GP summary: "
	struckByPractice = "Text that the practice struck out is left out."
)

// gpSource returns the source for a section that items builds from GP summaries. The section repeats the practice's
// notice of withheld entries, because a reader may see only that section.
func gpSource(items func(*document, *clinical.GPSummary) []item) source {
	return source{gpSummaryType, "GP summary", func(d *document, bundle *fhir.Value) []item {
		g := d.gpSummaries[bundle]
		all := items(d, g)
		if g.Withheld {
			all = append(all, item{text: clinical.WithheldByPractice})
		}
		return all
	}}
}

// quote returns the items for the sections of the given kinds. add adds the entry for a section's text. A section
// that only says that there is nothing is quoted without an entry.
func quote(g *clinical.GPSummary, add func(concept *fhir.Value) *fhir.Value, kinds ...clinical.Kinds) (items []item) {
	for _, kind := range kinds {
		section, reference := g.Under(kind), (*fhir.Value)(nil)
		if !section.SaysNothing() {
			reference = add(fhir.Object("text", section.Text()))
		}
		if text := section.Quotation(); text != "" {
			items = append(items, item{reference, g.Date, quoted + text})
		}
		if section.Struck {
			items = append(items, item{date: g.Date, text: struckByPractice})
		}
		if section.Damaged {
			items = append(items, item{text: clinical.Damaged + "."})
		}
		if g.Unreviewed.Has(kind) {
			items = append(items, item{text: clinical.AwaitsReview})
		}
	}
	return items
}

// gpMedicineItems also quotes the discontinued medicines. They remove no entry, because a medicine may have been
// restarted. Their item has no date, so that it follows all current ones.
func gpMedicineItems(d *document, g *clinical.GPSummary) []item {
	add := func(medicine *fhir.Value) *fhir.Value { return d.addMedicine(medicine, nil, nil) }
	items := quote(g, add, clinical.RepeatMedsSection, clinical.AcuteMedsSection)
	if stopped := g.Under(clinical.DiscontinuedSection); !stopped.SaysNothing() {
		text := "Discontinued, according to the GP summary of " + dayOf(g.Date) + ": " + stopped.Text()
		if stopped.Struck {
			text += "\n" + struckByPractice
		}
		items = append(items, item{text: text})
	}
	if g.Unreviewed.Has(clinical.DiscontinuedSection) && !g.Unreviewed.Has(clinical.RepeatMedsSection) {
		items = append(items, item{text: "Discontinued medicines: " + clinical.AwaitsReview})
	}
	return items
}

func gpProblemItems(d *document, g *clinical.GPSummary) []item {
	return quote(g, d.addCondition, clinical.ProblemsSection, clinical.DiagnosesSection)
}

func gpAllergyItems(d *document, g *clinical.GPSummary) []item {
	items := quote(g, d.addAllergy, clinical.AllergiesSection)
	for _, allergy := range g.Allergies {
		items = append(items, codedAllergyItem(d, allergy, g.Date))
	}
	if names := g.Unrecognised(); names != nil {
		items = append(items, item{text: notIncluded(names) + " They may mention allergies."})
	}
	return items
}

// notIncluded returns the notice that names the sections of a GP summary that are left out.
func notIncluded(names []string) string {
	return "These sections of the GP summary are not included: " + strings.Join(names, "; ") + "."
}

// codedAllergyItem returns the item for an AllergyIntolerance. It has no entry if it only says that none is known.
func codedAllergyItem(d *document, a clinical.Allergy, date string) item {
	switch {
	case a.Text == clinical.AwaitsReview:
		return item{text: a.Text}
	case a.Source == nil:
		return item{date: date, text: quoted + a.Text}
	}
	a.Source.Set("code", cmp.Or(a.Code, unknown()))
	allergy := pick(a.Source, "clinicalStatus", "verificationStatus", "type", "category", "criticality", "code",
		"onsetDateTime", "onsetAge", "onsetPeriod", "onsetRange", "onsetString", "recordedDate", "lastOccurrence", "note",
		"reaction")
	allergy.Set("patient", d.patient)
	if allergy.Get("clinicalStatus") == nil { // FHIR requires it
		allergy.Set("clinicalStatus", concept(hl7Systems+"allergyintolerance-clinical", "active", ""))
	}
	return item{d.add("AllergyIntolerance", allergy), date, quoted + a.Text}
}
