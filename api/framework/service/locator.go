package service

import (
	"context"
	"errors"
	"net/http"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/visibility"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// RecordKind describes how the locator reads and loads one kind of record.
type RecordKind struct {
	Kind vertebrav1.Kind
	// Operation names the service's operation whose permission is required to read the records.
	Operation string
	// Respond returns the records of the patient whose surviving number is n. r is a view of that number, and
	// the call reads any others.
	Respond func(ctx context.Context, c Call, r record.Reader, caller access.Caller, n fhir.Number) (fhir.Response, error)
	// If set, Read replaces Respond and starts a read for one request. An *fhir.Issue denies the caller these records.
	Read func(context.Context, Call) (KindReader, error)
	// If set, Hint lists the records that a request for this kind alone usually reads.
	Hint *prefetch.Hint
	// Rule is applied to the records that Read returns. Without a rule, the locator does not return them.
	Rule visibility.Rule
	// Type is the resourceType that Load parses.
	Type string
	Load func(resource []byte) (LoadSpec, error)
	// If set, LoadOperation names the service's operation whose rate limit applies to a load.
	LoadOperation string
	// Person is set only by the demographics service.
	Person *PatientHooks
}

// PatientHooks holds the functions of the demographics service that the locator needs for all kinds of record.
type PatientHooks struct {
	// AuthoriseNumber rejects an invalid NHS number, or a caller who may not access it, before any shard is read.
	AuthoriseNumber func(caller access.Caller, number string) error
	// CheckRole rejects a user who does not hold the role that the request names in NHSD-Session-URID.
	CheckRole func(caller access.Caller, role string) error
	// Redaction returns the redaction for other services' records, or nil. If it fails, those records are not returned.
	Redaction func(r record.Reader, caller access.Caller, n fhir.Number) (*people.Redaction, error)
	// Put is like RecordKind.Load, but follows the options of a put. Its rule responds with status 201 for a new patient,
	// 200 for a changed one and 304 for one that stays as it is.
	Put func(*vertebrav1.PutPerson) (LoadSpec, error)
	// Patch updates the Patient record. PatchOperation names the equivalent operation, and AuthorisePatch is like
	// AuthoriseNumber for it.
	Patch          func(context.Context, Call, *vertebrav1.PatchPerson) (fhir.Response, error)
	PatchOperation string
	AuthorisePatch func(caller access.Caller, number string) error
}

// StatusNoRecords is the status of an empty result that the locator omits unless the caller requested its kind by name. New
// kinds use it, so that existing clients' responses do not change.
const StatusNoRecords = 204

// KindReader reads one kind of record for one patient.
type KindReader struct {
	// Respond returns the records of the patient whose surviving number is n. r is a view of that patient. The locator
	// redacts the result.
	Respond func(r record.Reader, n fhir.Number) (fhir.Response, error)
	// If set, Collect gathers the records under a merged number, for inclusion in that result.
	Collect func(r record.Reader, n fhir.Number) error
	// Struck is set if Respond has already struck a restricted patient's details out of the texts, because only the service
	// knows who wrote them.
	Struck bool
}

// LoadSpec loads one resource: either with the transaction function Rule, which may be batched with others, or with Do.
type LoadSpec struct {
	Subject record.Subject
	Rule    WriteFunc
	// If set, Around runs additional transactions around once, which runs Rule. In a batch it is guaranteed to run only
	// if Unbatched is set or Rule returns ErrNotBatchable.
	Around    func(ctx context.Context, once func() error) error
	Unbatched bool
	Do        func(context.Context, Call) (fhir.Response, error)
}

// LoadedRecord returns the record that reports the response to a load.
func LoadedRecord(kind vertebrav1.Kind, resp fhir.Response) *vertebrav1.Record {
	r := &vertebrav1.Record{Kind: kind, Json: resp.Body, Version: resp.Version}
	if kind != vertebrav1.Kind_KIND_PATIENT {
		return r
	}
	switch resp.Status {
	case http.StatusCreated:
		r.Effect = vertebrav1.Effect_EFFECT_CREATED
	case http.StatusOK:
		r.Effect = vertebrav1.Effect_EFFECT_CHANGED
	case http.StatusNotModified:
		r.Effect = vertebrav1.Effect_EFFECT_UNCHANGED
	}
	return r
}

// ErrNotBatchable means that a load needs more than one transaction. A service wraps it in an error of its own.
var ErrNotBatchable = errors.New("api: the load needs several transactions")
