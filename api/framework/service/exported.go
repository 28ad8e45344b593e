package service

import (
	"context"
	"time"

	"vertebra/storage/record"
)

// Exported says what extracts have of a table whose subjects are people.
type Exported struct {
	Table record.Table
	// Types are the resource types that its records hold.
	Types []string
	// Resources returns the resources in one record. The export applies their visibility rules, and drops any type that
	// has none. The function is pure, and r is a view of the record's shard.
	Resources func(r record.Reader, rec record.Record) ([]Resource, error)
}

// Resource is a FHIR resource as an extract has it.
type Resource struct {
	Type, ID string
	// Body is JSON on one line; nil for a resource that was there and is deleted.
	Body []byte
	// Kind is a class of the service's own that a filter may ask for, such as a vaccine type.
	Kind string
}

// Snapshots reads all shards as they were at one moment. A moment stays readable for a minute, and for as long as it is in
// record.KeptMoments. After that the error is record.ErrMomentGone.
type Snapshots interface {
	// Moment has every write that was acknowledged before the call.
	Moment(ctx context.Context) (record.Moment, error)
	LookAt(ctx context.Context, m record.Moment, subject record.Subject, look func(record.Reader) error) error
	// Walk visits the next few subjects that may have records in some tables, and returns where to go on.
	Walk(ctx context.Context, m record.Moment, from record.Cursor, tables []record.Table, visit func(record.Subject, record.Reader) error) (record.Cursor, error)
}

// Extracted is an extract that had a resource of a person.
type Extracted struct {
	Time                      time.Time
	Application, Organisation string
	// Anonymous: it was without names.
	Anonymous bool
}

// Extracts returns the completed extracts between two times that had a person under one of some numbers, the newest first.
// Where there are too many to look at, it returns behind which time it has all of them.
type Extracts func(ctx context.Context, env *Env, numbers []record.Subject, from, to time.Time) (found []Extracted, since time.Time, err error)
