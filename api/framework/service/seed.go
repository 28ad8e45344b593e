package service

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"net/url"
	"time"

	"vertebra/api/fhir"
	"vertebra/storage/record"
)

// MaxSeedItems limits each list in a seed, except the patients.
const MaxSeedItems = 10_000

// Seed is the data that a client asks a sandbox to hold. Each service reads its own fields.
type Seed struct {
	// Patients are in the format that a load accepts.
	Patients      []json.RawMessage
	Organisations []SeedOrganisation
	Now           time.Time
	// If set, CheckAddress returns an error for an address to which the sandbox must not send requests.
	CheckAddress func(*url.URL) error
	// ProviderURL is the address of the sandbox's own provider.
	ProviderURL string
	// Take strictly decodes a field, and leaves value unchanged if it is absent. A seed with a field that no service
	// takes is rejected.
	Take func(member string, value any) error
}

// WantsFixtures reports whether a field has the word "fixtures" in place of a list.
func (s Seed) WantsFixtures(field string) bool {
	var word string
	return s.Take(field, &word) == nil && word == "fixtures"
}

// SeedOrganisation is an organisation of a seed.
type SeedOrganisation struct {
	ODS     string   `json:"ods"`
	ASIDs   []string `json:"asids"`
	Mailbox string   `json:"mailbox"`
	Roles   []string `json:"roles"`
}

// Seeder validates a service's part of a seed, and returns the function that stores it with the service's fixtures.
// These functions run in the order of the services, after all parts have been validated.
type Seeder func(Seed) (SeedFunc, error)

// SeedFunc stores a validated part of a seed.
type SeedFunc func(context.Context, UpdateFunc) error

// SeedError describes an invalid request to the sandbox.
type SeedError struct{ Field, Reason string }

// Error implements error.
func (e *SeedError) Error() string {
	if e.Field == "" {
		return e.Reason
	}
	return e.Field + ": " + e.Reason
}

// SeedAt attributes an error to a field of the seed. An *fhir.Issue becomes a *SeedError.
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

// Empty is a shard without records, on which a seed can be validated by a trial run.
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
