package service

import (
	"cmp"
	"context"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// RecordPart is a service's part of a patient's whole record, from which $everything, the patient summary and
// vaccination certificates are built.
type RecordPart struct {
	// Types are the resource types of the part. Each is shown only if its rule allows visibility.WholeRecord.
	Types []string
	// PastTypes are those of Types that can be read as of a past time. Their tables must keep history, and must mark a
	// record as deleted instead of removing it.
	PastTypes []string
	// Operation names the service's operation whose permission a healthcare worker needs. If it is empty, only the
	// patient sees the part, and a proxy does not.
	Operation string
	// Open shows the part to every caller who may read the whole record, in place of Operation.
	Open bool
	// Read calls found for each resource, before redaction. Resources of types that were not requested
	// are ignored. An *fhir.Issue withholds the whole part from the caller.
	Read func(ctx context.Context, q RecordQuery, found func(Resource) error) error
}

// RecordQuery is a read of one patient's whole record.
type RecordQuery struct {
	Call Call
	// Views has an open view of each of the patient's NHS numbers. The first is of the surviving number.
	Views []NumberView
	// At is the past time that the client asked for, or zero.
	At time.Time
	// Security is the patient's confidentiality: the stricter of the present one and the one at that time.
	Security people.Security
	// If set, From is the first record of a page, and Ends reports whether the page ends before a record. Records are
	// ordered by subject, table and Rest. A part may ignore both, and then reads all its records for each of its pages.
	From record.Key
	Ends func(record.Key) bool
}

// OnPage reports whether a record can be on the requested page.
func (q RecordQuery) OnPage(key record.Key) bool {
	order := cmp.Or(cmp.Compare(key.Subject, q.From.Subject), cmp.Compare(key.Table, q.From.Table),
		cmp.Compare(key.Rest, q.From.Rest))
	return order >= 0 && (q.Ends == nil || !q.Ends(key))
}

// Each calls found for each of a table's resources under all of the patient's NHS numbers.
func (q RecordQuery) Each(s ExportSpec, found func(Resource) error) error {
	for _, view := range q.Views {
		if err := q.Scan(s, view.Reader, view.Number, found); err != nil {
			return err
		}
	}
	return nil
}

// ResourceOf reads the type and the ID from a resource.
func ResourceOf(body []byte) Resource {
	return Resource{Type: fhir.StringField(body, "resourceType"), ID: fhir.StringField(body, "id"), Body: body}
}

// NumberView is a snapshot of the records under one NHS number.
type NumberView struct {
	Number fhir.Number
	// Reader returns the versions that were current at RecordQuery.At, or the newest if that is zero.
	Reader record.Reader
	// Current always returns the newest versions. Use it for permissions.
	Current record.Reader
}

// RecordPart returns the part of the whole record that has the table's resources in their exported form.
func (s ExportSpec) RecordPart(operation string, pastTypes ...string) RecordPart {
	return RecordPart{Types: s.Types, PastTypes: pastTypes, Operation: operation,
		Read: func(_ context.Context, q RecordQuery, found func(Resource) error) error { return q.Each(s, found) }}
}

// Each calls found for each of the table's resources under one NHS number, except those that were deleted.
func (s ExportSpec) Each(r record.Reader, n fhir.Number, found func(Resource) error) error {
	return RecordQuery{}.Scan(s, r, n, found)
}

// Scan is like ExportSpec.Each, but reads only the records that can be on the requested page.
func (q RecordQuery) Scan(s ExportSpec, r record.Reader, n fhir.Number, found func(Resource) error) error {
	first := record.Key{Subject: record.Subject(n), Table: s.Table}
	if first.Subject == q.From.Subject && first.Table == q.From.Table {
		first = q.From
	}
	if !q.OnPage(first) {
		return nil
	}
	for rec, err := range r.ScanFrom(first.Subject, first.Table, first.Rest) {
		if err != nil || !q.OnPage(rec.Key) {
			return err
		}
		resources, err := s.Resources(r, rec)
		if err != nil {
			return err
		}
		for _, resource := range resources {
			if resource.Body == nil {
				continue
			}
			resource.Key = rec.Key
			if err := found(resource); err != nil {
				return err
			}
		}
	}
	return nil
}
