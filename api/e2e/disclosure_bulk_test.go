package e2e

import (
	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/visibility"
	"vertebra/api/services/demographics"
	"vertebra/api/services/immunisations"
	"vertebra/api/services/pointers"
	"vertebra/api/services/prescriptions/message"
	"vertebra/api/services/referrals"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// exported returns the patient's lines in an identifiable export, and checks that every service contributes.
func (w *disclosureRig) exported() (lines string) {
	view, err := w.cluster.View(w.Context(), record.Subject(w.number), base.Freshness{})
	if err != nil {
		w.Fatal(err)
	}
	defer view.Close()
	holder, err := people.HolderOf(view, fhir.Number(w.number))
	for _, source := range []service.ExportSpec{demographics.Exported(), pointers.Exported(), immunisations.ExportSpec(), message.ExportSpec(), referrals.Exported()} {
		before := len(lines)
		for rec, failed := range view.Scan(record.Subject(w.number), source.Table) {
			all, unreadable := source.Resources(view, rec)
			if err != nil || failed != nil || unreadable != nil {
				w.Fatal(err, failed, unreadable)
			}
			for _, one := range all {
				if one.Body, err = visibilityPolicy().Rule(one.Type).Show(visibility.Export, holder.Restrictions, one.Body); err != nil {
					w.Fatal(err)
				}
				lines += string(one.Body)
				if one.Body != nil && (fhir.StringField(one.Body, "id") != one.ID || fhir.StringField(one.Body, "resourceType") != one.Type) {
					w.Errorf("%s/%s is %.200s", one.Type, one.ID, one.Body)
				}
			}
		}
		if len(lines) == before && w.code == "U" {
			w.Errorf("nothing is exported of %v", source.Types)
		}
	}
	return lines
}

// bulkSamples returns requests that fail after authorisation, because the rig does not support snapshots.
func bulkSamples() (all []sample) {
	const id = "/00000000000000000000000000000000"
	const audits = "bulk:group+bulk:export:a"
	for _, s := range [][4]string{
		{"Export", "GET", "/$export?other=1", "bulk:export bulk:export:a"}, {"ExportGroup", "GET", "/Group" + id + "/$export", "bulk:export bulk:export:a"},
		{"CallGroup", "POST", "/Group" + id + "/$call", "bulk:call"}, {"ReadJob", "GET", "/jobs" + id, "bulk:export bulk:call"},
		{"DeleteJob", "DELETE", "/jobs" + id, "bulk:export:a"}, {"ReadFile", "GET", "/files" + id + "/0", "bulk:export"},
		{"CreateGroup", "POST", "/Group", "bulk:group"}, {"SearchGroups", "GET", "/Group", "bulk:group"},
		{"ReadGroup", "GET", "/Group" + id, "bulk:group"}, {"DeleteGroup", "DELETE", "/Group" + id, "bulk:group"},
		{"CreateMeasure", "POST", "/Measure", audits}, {"SearchMeasures", "GET", "/Measure", audits},
		{"ReadMeasure", "GET", "/Measure" + id, audits}, {"DeleteMeasure", "DELETE", "/Measure" + id, audits},
		{"EvaluateMeasure", "GET", "/Measure" + id + "/$evaluate-measure", audits},
	} {
		all = append(all, sample{table: "bulk", operation: s[0], method: s[1], path: bulkBase + s[2], who: "AP", scopes: s[3]})
	}
	return all
}
