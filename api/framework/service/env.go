package service

import (
	"context"
	"io"
	"log/slog"
	"time"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/mirror"
	"vertebra/api/framework/paging"
	"vertebra/cluster/background"
	"vertebra/storage/record"
)

// Env is what a node provides to one service. It is safe for concurrent use.
//
// A service's constructor keeps the Env but must not use it, because the constructor also runs without a node, to
// describe the service. For the same reason the functions in Storage and the Timers, OnMutation, Notify and Seed
// hooks must not use it.
type Env struct {
	Server  Server
	Store   Store
	Cluster Cluster
	Batches Batches
	// Validation is for writes that do not arrive as requests.
	Validation Validation
	// Pager seals and opens the cursors of lists.
	Pager *paging.Pager
	// Mirrored calls fn with a view of the control group that is at most age old, and with the Storage.Mirrors of all
	// services, which may be ahead of the view. It fails with a temporary error while the node is catching up.
	Mirrored func(ctx context.Context, age time.Duration, fn func(record.Reader, mirror.Set) error) error
	// Reserve counts bytes that a handler has added to a response that may grow large. It waits while memory is short, and
	// fails when the request's time is up. Calls for one request must not be concurrent, or come from a batch.
	Reserve func(ctx context.Context, bytes int) error
	// Scheduler paces work that no request waits for.
	Scheduler *background.Scheduler
	// Defer runs a short task that a response need not wait for, with a context that belongs to no request and ends after
	// a second. A crash loses the task, so it must only speed up what would happen anyway.
	Defer func(task func(context.Context))
	// StepHandler finds a handler among the Hooks.Steps of all services.
	StepHandler func(kind string) (StepHandler, bool)
	// Supports reports whether every node supports a release, which package versions names. Until then, a service must
	// not store what an older node would misread.
	Supports func(version int) bool
	// Sandbox is set in vertebra dev, which accepts some requests that production rejects, because the national examples
	// depend on that. The response must then warn the client; see validate.Warn.
	Sandbox bool
	// Now returns the cluster's time.
	Now func() time.Time
	// Random is the source of IDs and keys.
	Random io.Reader
	// Log must never receive personal data.
	Log *slog.Logger
}

// Server handles the parts of a request that all services have in common.
type Server interface {
	// Serve authenticates the caller, applies limits, calls handle, writes the audit entry and renders any error.
	Serve(ctx context.Context, o Operation, handle Handler) (*httpbody.HttpBody, error)
	// Correlate generates a correlation ID for the request in ctx, unless it has one.
	Correlate(ctx context.Context)
	// Strict reports whether callers are authenticated only by tokens that the cluster issued.
	Strict() bool
	// BaseURL returns the prefix of the links in responses.
	BaseURL() string
	// AuditRead writes the audit entry for a disclosure outside a request. If it fails, do not disclose the data.
	AuditRead(operation string, caller access.Caller, patients []record.Subject) error
	// AuditWrite is like AuditRead, for a change. Make the change with the returned context, so that the entry
	// survives the loss of this node.
	AuditWrite(ctx context.Context, operation string, caller access.Caller,
		patients []record.Subject) (context.Context, error)
	// AuditErasure writes the audit entry for an erasure of a patient's records. If it fails, do not erase them.
	AuditErasure(patient record.Subject, records int) error
}

// Handler produces the response to an authorised request.
type Handler = func(context.Context, Call) (fhir.Response, error)

// Cluster reports the state of the cluster and classifies its errors.
type Cluster interface {
	// Backfilled reports whether the named Backfill has finished in every shard.
	Backfilled(ctx context.Context, name string) (bool, error)
	// SameShard reports whether two subjects are in one shard that this node serves. A split can end that at any time.
	SameShard(a, b record.Subject) bool
	// Snapshots gives access to consistent snapshots of all shards.
	Snapshots() Snapshots
	// IsRetryable reports whether a Store error is temporary and guarantees that nothing was changed.
	IsRetryable(err error) bool
	// IsOutcomeUnknown reports whether a Store error leaves open whether the transaction was applied.
	IsOutcomeUnknown(err error) bool
}
