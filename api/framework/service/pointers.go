package service

import (
	"io"
	"time"

	"vertebra/api/fhir"
	"vertebra/storage/record"
)

// Pointers is the record locator as a service has it that points to its own records, in the mutations that change them. All but NewID
// is pure.
type Pointers interface {
	// NewID draws the id of a custodian's pointer about a person.
	NewID(random io.Reader, custodian string, person record.Subject) (string, error)
	// Add adds a new pointer to a mutation on the person's shard.
	Add(r record.Reader, m *record.Mutation, p Pointer, now time.Time) error
	// Remove adds its deletion, unless its custodian has deleted it.
	Remove(r record.Reader, m *record.Mutation, person record.Subject, id string) error
}

// Pointer says where a record about a person is read.
type Pointer struct {
	ID     string
	Person fhir.Number
	// Custodian is an ODS code; the organisation is the author too.
	Custodian string
	// Type is the SNOMED code of one of the locator's types.
	Type             string
	URL, ContentType string
	Format           fhir.Coding
}
