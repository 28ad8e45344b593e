package service

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"time"

	"vertebra/api/fhir"
	"vertebra/storage/record"
)

// MaxSeeded bounds each list of a seed but that of its people.
const MaxSeeded = 10_000

// Seed is what a sandbox is asked to hold. Each service takes its own members of it.
type Seed struct {
	// Patients are persons in the form of a load.
	Patients      []json.RawMessage
	Organisations []SeedOrganisation
	Now           time.Time
	// Take decodes a member strictly, and leaves value as it is where the seed has none. A member that no service takes is refused.
	Take func(member string, value any) error
}

// SeedOrganisation is an organisation of a seed.
type SeedOrganisation struct {
	ODS     string   `json:"ods"`
	ASIDs   []string `json:"asids"`
	Mailbox string   `json:"mailbox"`
	Roles   []string `json:"roles"`
}

// Seeder checks a service's part of a seed, and returns what stores it and the service's fixtures. Nothing is stored before all
// services have checked theirs; then they store in the order of their list.
type Seeder func(Seed) (Seeding, error)

// Seeding stores a checked part of a seed.
type Seeding func(context.Context, UpdateFunc) error

// SeedError is a mistake in a request to the sandbox.
type SeedError struct{ Field, Reason string }

// Error implements error.
func (e *SeedError) Error() string {
	if e.Field == "" {
		return e.Reason
	}
	return e.Field + ": " + e.Reason
}

// SeedAt says which member of a seed an error is about. An *fhir.Issue is the client's mistake.
func SeedAt(field string, err error) error {
	var issue *fhir.Issue
	switch {
	case err == nil:
		return nil
	case !errors.As(err, &issue):
		return fmt.Errorf("%s: %w", field, err)
	case issue.Diagnostics == "":
		return &SeedError{field, err.Error()}
	}
	return &SeedError{field, fmt.Sprintf("%s: %s", err, issue.Diagnostics)}
}

// Empty is a shard without records. What a rule refuses of a seed there, it refuses anywhere.
type Empty struct{}

// Get implements record.Reader.
func (Empty) Get(record.Key) (record.Record, bool, error) { return record.Record{}, false, nil }

// Scan implements record.Reader.
func (Empty) Scan(record.Subject, record.Table) iter.Seq2[record.Record, error] { return nothing }

// ScanFrom implements record.Reader.
func (Empty) ScanFrom(record.Subject, record.Table, string) iter.Seq2[record.Record, error] {
	return nothing
}

// History implements record.Reader.
func (Empty) History(record.Key) iter.Seq2[record.Record, error] { return nothing }

func nothing(func(record.Record, error) bool) {}
