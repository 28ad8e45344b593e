package service

import (
	"context"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// Section is a part of a patient's record that the record search covers.
type Section struct {
	// Name identifies the section to clients.
	Name string
	// Types are the resource types of its records. The search applies their visibility rules, and skips any other type.
	Types []string
	// Operation names the service's operation whose permission is required to search the section.
	Operation string
	// Read calls found for each record that the caller may read, under all numbers of the patient whose surviving
	// number is n. r is a view of n. An *fhir.Issue denies the caller this section.
	Read func(ctx context.Context, c Call, r record.Reader, n fhir.Number, found func(Text) error) error
}

// Text is a searchable resource before redaction.
type Text struct {
	// Type and ID identify the resource. Date is a FHIR dateTime or empty.
	Type, ID, Date string
	JSON           []byte
	// Parties are those who get the texts of a restricted patient's resource as they were written.
	Parties people.Parties
}

// TextOf reads type, id and date from a resource.
func TextOf(resource []byte) Text {
	t := Text{Type: fhir.StringField(resource, "resourceType"), ID: fhir.StringField(resource, "id"), JSON: resource}
	for _, path := range [...]string{"occurrenceDateTime", "date", "start", "authoredOn", "performedDateTime", "performedPeriod.start", "effectiveDateTime",
		"period.start", "onsetDateTime", "recordedDate", "timestamp"} {
		if t.Date = gjson.GetBytes(resource, path).Str; t.Date != "" {
			break
		}
	}
	return t
}

// Section adapts a kind with a Read function to the record search. Each match in a searchset is one result, as is a
// whole document.
func (h RecordKind) Section(name string) Section {
	return Section{Name: name, Types: []string{h.Rule.Type}, Operation: h.Operation, Read: func(ctx context.Context, c Call, r record.Reader, n fhir.Number, found func(Text) error) error {
		reading, err := h.Read(ctx, c)
		if err != nil {
			return err
		}
		resp, err := reading.Respond(r, n)
		bundle := gjson.ParseBytes(resp.Body)
		textOf := func(resource []byte) Text {
			t := TextOf(resource)
			t.Parties.Reader = reading.Struck
			return t
		}
		switch {
		case err != nil:
			return err
		case resp.Status >= 400:
			return &fhir.Issue{Status: resp.Status, Diagnostics: bundle.Get("issue.0.diagnostics").Str}
		case bundle.Get(`entry.#(resource.resourceType=="Composition")`).Exists():
			return found(textOf(resp.Body))
		}
		for _, entry := range bundle.Get("entry").Array() {
			if mode := entry.Get("search.mode").Str; err == nil && (mode == "" || mode == "match") {
				err = found(textOf([]byte(entry.Get("resource").Raw)))
			}
		}
		return err
	}}
}
