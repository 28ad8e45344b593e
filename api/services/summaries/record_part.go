package summaries

import (
	"context"

	"github.com/tidwall/sjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// recordPart adds the newest summary to the whole record.
func recordPart() service.RecordPart {
	types := []string{summaryRule.Type}
	return service.RecordPart{Types: types, PastTypes: types, Operation: "GetSummary", Read: readRecordPart}
}

// readRecordPart applies the patient's present permission, even to the summary of a past time.
func readRecordPart(_ context.Context, q service.RecordQuery, found func(service.Resource) error) error {
	var newest Latest
	var source record.Reader
	for _, view := range q.Views {
		if err := consent(view.Current, view.Number); err != nil {
			return err
		}
		stored, _, err := states.Get(view.Reader, stateKey(view.Number))
		if err != nil {
			return err
		}
		latest, err := latestOf(view.Current, view.Number, stored)
		if err != nil {
			return err
		}
		if latest.Newer(newest) {
			newest, source = latest, view.Reader
		}
	}
	if newest.Current == "" {
		return nil
	}
	summary, err := newest.summary(source, q.Views[0].Number)
	if err == nil && fhir.StringField(summary.Body, "id") == "" { // an upload needs no id, but a search result does
		summary.Body, err = sjson.SetBytes(summary.Body, "id", newest.Current)
	}
	if err != nil {
		return err
	}
	return found(service.ResourceOf(summary.Body))
}
