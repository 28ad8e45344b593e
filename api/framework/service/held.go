package service

import (
	"context"
	"errors"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/visibility"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
)

// Held describes how the locator reads and loads one kind of record.
type Held struct {
	Kind vertebrav1.Kind
	// Operation names the service's operation whose permission is required to read the records.
	Operation string
	// Answer returns the records of the patient whose surviving number is n. r is a view of that patient.
	Answer func(r record.Reader, caller access.Caller, n fhir.Number) (fhir.Answer, error)
	// If set, Read replaces [Answer] and starts a read for one request. An *fhir.Issue denies the caller these records.
	Read func(context.Context, Call) (Reading, error)
	// Rule is applied to the records that Read returns. Without a rule, the locator does not return them.
	Rule visibility.Rule
	// Type is the resourceType that Load parses.
	Type string
	Load func(resource []byte) (Loading, error)
	// Person is set only by the demographics service.
	Person *Person
}

// Person holds the functions of the demographics service that the locator needs for all kinds of record.
type Person struct {
	// Asked rejects an invalid NHS number, or a caller who may not access it, before any shard is read.
	Asked func(caller access.Caller, number string) error
	// Concealed returns the redaction for other services' records, or nil. If it fails, those records are not returned.
	Concealed func(r record.Reader, caller access.Caller, n fhir.Number) (*people.Concealment, error)
	// Patch updates the Patient record.
	Patch func(context.Context, Call, *vertebrav1.PatchPerson) (fhir.Answer, error)
}

// NothingHeld is the status of an empty result that the locator omits unless the caller requested its kind by name. New
// kinds use it, so that existing clients' responses do not change.
const NothingHeld = 204

// Reading reads one kind of record for one patient.
type Reading struct {
	// Answer returns the records of the patient whose surviving number is n. r is a view of that patient. The locator
	// redacts the result.
	Answer func(r record.Reader, n fhir.Number) (fhir.Answer, error)
	// If set, Collect gathers the records under a merged number, for inclusion in that result.
	Collect func(r record.Reader, n fhir.Number) error
}

// Loading loads one resource: either with the transaction function Rule, which may be batched with others, or with Do.
type Loading struct {
	Subject record.Subject
	Rule    WriteFunc
	// If set, Around runs additional transactions around once, which runs Rule. In a batch it is guaranteed to run only
	// if [Alone] is set or Rule returns ErrAlone.
	Around func(ctx context.Context, once func() error) error
	Alone  bool
	Do     func(context.Context, Call) (fhir.Answer, error)
}

// ErrAlone means that a load needs more than one transaction. A service wraps it in an error of its own.
var ErrAlone = errors.New("api: the load needs several transactions")
