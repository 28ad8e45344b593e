package service

import (
	"io"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Pointers lets a service maintain record locator pointers in the transactions that change its own records. All methods
// except NewID are pure.
type Pointers interface {
	// NewID generates the ID of a custodian's pointer for a patient.
	NewID(random io.Reader, custodian string, person record.Subject) (string, error)
	// Add creates a pointer in a transaction on the patient's shard.
	Add(tx *txn.Tx, p Pointer, now time.Time) error
	// Remove deletes a pointer, unless its custodian already has.
	Remove(tx *txn.Tx, person record.Subject, id string) error
}

// Pointer gives the location of a record about a patient.
type Pointer struct {
	ID     string
	Person fhir.Number
	// Custodian is an ODS code; the organisation is the author too.
	Custodian string
	// Type is the SNOMED code of one of the locator's types.
	Type             string
	URL, ContentType string
	Format           fhir.Coding
	// IsCopy means that the pointer is made for a new identity, so that it must not be signalled.
	IsCopy bool
}

// DocumentQuery selects the current pointers to one document.
type DocumentQuery struct {
	// URL is the location of the document. The schemes ssp and https are equivalent.
	URL string
	// Custodians lists the ODS codes of the organisations whose pointers count.
	Custodians []string
	// Application and Organisation select the permission that lists the readable pointer types.
	Application, Organisation string
}
