package service

import (
	"context"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// ExportSpec describes how a bulk export reads a table whose subjects are patients.
type ExportSpec struct {
	Table record.Table
	// Types are the resource types that its records hold.
	Types []string
	// Resources returns the resources in one record. The export applies their visibility rules, and drops any type that
	// has none. The function is pure, and r is a view of the record's shard.
	Resources func(r record.Reader, rec record.Record) ([]Resource, error)
}

// Resource is a FHIR resource in an export.
type Resource struct {
	Type, ID string
	// If set, Key is the record that holds the resource. RecordQuery.Scan sets it.
	Key record.Key
	// Body is JSON on one line, or nil for a deleted resource.
	Body []byte
	// Kind is a service-specific category that a filter can select, such as a vaccine type.
	Kind string
	// Parties are those who get the texts of a restricted patient's resource as they were written.
	Parties people.Parties
	// If set, Source is the content from which Body was built; see people.Redaction.DerivedFrom. It is never disclosed.
	Source *fhir.Value
}

// Snapshots reads all shards at one point in time. A snapshot stays readable for a minute, or for as long as it is
// listed in record.PinnedMoments. After that, reads fail with record.ErrMomentGone.
type Snapshots interface {
	// Moment returns a snapshot that includes every write acknowledged before the call.
	Moment(ctx context.Context) (record.Moment, error)
	ViewSnapshot(ctx context.Context, m record.Moment, subject record.Subject, look func(record.Reader) error) error
	// Walk visits the next page of subjects that may have records in the tables, and returns the new cursor.
	Walk(ctx context.Context, m record.Moment, from record.Cursor, tables []record.Table, visit func(record.Subject, record.Reader) error) (record.Cursor, error)
}

// PastExport describes an export that included a patient.
type PastExport struct {
	Time                      time.Time
	Application, Organisation string
	// Anonymous reports that the export was pseudonymised.
	Anonymous bool
}

// PastExportsFunc returns the exports completed in a period that included any of the numbers, newest first. If there are too
// many to examine, the result is complete only after since.
type PastExportsFunc func(ctx context.Context, env *Env, numbers []record.Subject, from, to time.Time) (found []PastExport, since time.Time, err error)
