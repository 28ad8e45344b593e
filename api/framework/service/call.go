package service

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"strings"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/api/framework/visibility"
	"vertebra/index"
	"vertebra/storage/record"
)

// Operation describes a request to Server.Serve.
type Operation struct {
	// Name is the name of the method in the .proto file.
	Name string
	// Writes marks an operation that may change data. It counts against the limits for writes.
	Writes bool
	// Dated marks a response that states when it was current. A position does not establish that, so a read at a
	// position becomes linearizable.
	Dated bool
	// Body is the result of [Body], or nil for an operation that takes no body. The handler must read Body.Data when it
	// runs: under a validation override, it runs a second time with corrected data.
	Body *httpbody.HttpBody
	// NoCorrelationID applies API.NoCorrelationID to this operation.
	NoCorrelationID bool
	// If set, Admit replaces the default checks of the headers and the caller, including Access.Allow.
	Admit Admission
}

// Admission checks the headers and the caller of a request. It calls identify itself, so that the service controls
// the order of the checks.
type Admission func(header access.Headers, identify func() (access.Caller, error)) (access.Caller, error)

// Body returns the body of a request, or an empty body if the client sent none.
func Body(sent *httpbody.HttpBody) *httpbody.HttpBody {
	if sent == nil {
		return &httpbody.HttpBody{}
	}
	return sent
}

// Call is a request in progress. It is not safe for concurrent use.
//
// Its reads are as fresh as the client asked for, so they may be stale; use Store for a read that a write depends on.
// The response headers report the position and age of the data, and the audit entry lists the patients.
type Call interface {
	// Caller returns the authenticated caller.
	Caller() access.Caller
	// Request returns the request's headers and IDs.
	Request() Request
	// Audit returns the request's audit entry.
	Audit() AuditEntry
	// Redact applies a visibility rule to the response, which is about the given patient. If the rule does not allow
	// the caller to read it, or the patient has a new identity, the response is 404.
	Redact(visibility.Rule, people.Holder)

	// View calls fn with a view of the subject's shard. It is a people.ViewFunc, and calls may be nested.
	View(ctx context.Context, subject record.Subject, fn func(record.Reader) error) error
	// Read returns the response that fn builds from a view. The reads of a batch share it, so calls must not be nested.
	Read(ctx context.Context, subject record.Subject, fn func(record.Reader) (fhir.Response, error)) (fhir.Response, error)
	// ReadPatient is like Read, but passes the NHS number to fn. If fn returns a *people.SupersededError, it runs again
	// for the surviving number.
	ReadPatient(ctx context.Context, n fhir.Number,
		fn func(record.Reader, access.Caller, fhir.Number) (fhir.Response, error)) (fhir.Response, error)
	// Search runs a query on all shards. If there are too many candidates, it both fails and sets TooMany.
	Search(context.Context, *index.Query) (SearchResult, error)

	// Write runs a transaction and returns its response once the writes are visible. If fn returns a
	// *people.SupersededError, it runs again with the surviving number as its subject. If the request has a stored
	// outcome (see txn.Tx.SetOutcome), nothing changes and replay builds the response.
	Write(ctx context.Context, subject record.Subject, request record.RequestID, fn WriteFunc,
		replay ReplayFunc) (fhir.Response, error)
	// Store returns a Store whose View, Update, UpdateOnce and RunProcedure advance the position in the response.
	// Goroutines that work on the same request must share one such Store.
	Store() Store
}

// WriteFunc is a transaction function that also builds the response.
type WriteFunc = func(*txn.Tx) (fhir.Response, error)

// ReplayFunc builds the response to a retry, from the stored outcome and a view that includes the original write.
type ReplayFunc = func(record.Reader, record.Outcome) (fhir.Response, error)

// Request gives access to a request's headers, and derives the IDs by which its retries are recognised.
type Request interface {
	// Header returns the first value of a header, or "". The operations of a batch share its headers.
	Header(name string) string
	// Path returns the HTTP path or the name of the gRPC method.
	Path() string
	// ID hashes the application, method, path, X-Request-ID and body. It is zero unless X-Request-ID is a UUID.
	ID(body []byte) record.RequestID
	// ResourceID is like ID, but also covers the resource that is addressed, which a gRPC path does not name.
	ResourceID(resource string, body []byte) record.RequestID
	// PartID returns the ID of one of several independent transactions of the request.
	PartID(part int, body []byte) record.RequestID
	// OnBehalfOf includes an organisation in ID and ResourceID, for an application that serves several.
	OnBehalfOf(organisation string)
	// ActFor sets the caller's organisation, also in the audit entry, for a caller who may act for several.
	ActFor(organisation string)
}

// AuditEntry is the audit entry of a request. The server writes it before the first byte of the response.
type AuditEntry interface {
	// AddPatient adds a patient whom the request concerns although it does not read their records.
	AddPatient(record.Subject)
	// AddNamedPatients adds all patients that the request names.
	AddNamedPatients()
	// SetReason records the purpose of the request, replacing the one that the client gave.
	SetReason(reason string)
}

// RequestFor derives the ID of the part of a request that updates another subject. A zero ID stays zero.
func RequestFor(request record.RequestID, subject record.Subject) record.RequestID {
	if request.IsZero() {
		return request
	}
	return sha256.Sum256(append(request[:], subject...))
}

// NewRequestID returns the ID by which retries of a request are recognised. Each part is hashed after its length, so
// that different lists of parts cannot give the same input. The case of id is ignored, as in any UUID.
func NewRequestID(application, method, path, id string, body []byte) record.RequestID {
	sum := sha256.Sum256(body)
	h := sha256.New()
	for _, part := range [...]string{application, method, path, strings.ToLower(id), string(sum[:])} {
		var length [8]byte
		binary.BigEndian.PutUint64(length[:], uint64(len(part)))
		h.Write(length[:])
		h.Write([]byte(part))
	}
	return record.RequestID(h.Sum(nil))
}

type preparationKey struct{}

// Preparing returns a context for transactions that only prepare or clean up a request's change, such as those that
// store the pieces of an upload. Any other transaction of a request that writes can carry a receipt, from which the
// request's audit entry is recovered if its node is lost.
func Preparing(ctx context.Context) context.Context {
	return context.WithValue(ctx, preparationKey{}, true)
}

// IsPreparing reports whether a context derives from one of [Preparing].
func IsPreparing(ctx context.Context) bool { return ctx.Value(preparationKey{}) != nil }
