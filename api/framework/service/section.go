package service

import (
	"context"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/storage/record"
)

// Section is one kind of those records.
type Section struct {
	// Name is what clients call it.
	Name string
	// Types are the resource types of its records. The search applies their visibility rules, and skips any other type.
	Types []string
	// Operation is that of the service which shows the same: a caller who may not use it does not search the section.
	Operation string
	// Enabled, where it is not nil, reports whether every node knows the section's tables. Until then it has no records.
	Enabled func() bool
	// Read calls found with each record that the caller would be answered, under all numbers of the person who has the number n
	// now. r is a view of that one. An *fhir.Issue refuses the section to the caller.
	Read func(ctx context.Context, c Call, r record.Reader, n fhir.Number, found func(Text) error) error
}

// Text is a record as it is answered, before what its person conceals is taken out.
type Text struct {
	// Type and ID say where it is read, and Date is a FHIR dateTime or empty.
	Type, ID, Date string
	JSON           []byte
}

// TextOf reads type, id and date from a resource.
func TextOf(resource []byte) Text {
	t := Text{Type: fhir.MemberText(resource, "resourceType"), ID: fhir.MemberText(resource, "id"), JSON: resource}
	for _, path := range [...]string{"occurrenceDateTime", "date", "start", "authoredOn", "performedDateTime", "performedPeriod.start", "effectiveDateTime",
		"period.start", "onsetDateTime", "recordedDate", "timestamp"} {
		if t.Date = gjson.GetBytes(resource, path).Str; t.Date != "" {
			break
		}
	}
	return t
}

// Section is a kind that has Read, as a search for text reads it: each match of a searchset is a record, and so is a document.
func (h Held) Section(name string) Section {
	return Section{Name: name, Types: []string{h.Rule.Type}, Operation: h.Operation, Read: func(ctx context.Context, c Call, r record.Reader, n fhir.Number, found func(Text) error) error {
		reading, err := h.Read(ctx, c)
		if err != nil {
			return err
		}
		answer, err := reading.Answer(r, n)
		bundle := gjson.ParseBytes(answer.Body)
		switch {
		case err != nil:
			return err
		case answer.Status >= 400:
			return &fhir.Issue{Status: answer.Status, Diagnostics: bundle.Get("issue.0.diagnostics").Str}
		case bundle.Get(`entry.#(resource.resourceType=="Composition")`).Exists():
			return found(TextOf(answer.Body))
		}
		for _, entry := range bundle.Get("entry").Array() {
			if mode := entry.Get("search.mode").Str; err == nil && (mode == "" || mode == "match") {
				err = found(TextOf([]byte(entry.Get("resource").Raw)))
			}
		}
		return err
	}}
}
