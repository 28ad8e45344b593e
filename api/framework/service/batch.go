package service

import (
	"context"

	"vertebra/api/framework/access"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
)

// Batches serves requests that contain many operations. Each operation is limited, measured and audited like a separate
// request.
type Batches interface {
	// One runs a request with a single operation.
	One(ctx context.Context, name string, writes bool, f *vertebrav1.Freshness, task func(access.Caller) BatchTask) (*vertebrav1.Held, error)
	// All runs a request with one batch, and returns the results in the order of its tasks.
	All(ctx context.Context, name string, b Batch) ([]*vertebrav1.Result, error)
	// Stream runs the batches from next concurrently until io.EOF, and sends the response to each. It stops calling
	// next while there is no memory for more responses.
	Stream(ctx context.Context, next func() (Batch, error), send func(resp any) error) error
	// Leaders returns the slot ranges that are led in this data centre, and the addresses of all nodes.
	Leaders(ctx context.Context) (*vertebrav1.LeadersResponse, error)
	// Authorise enforces the access policy of a counterpart, as the server does for a request to that operation.
	Authorise(of Counterpart, caller access.Caller) error
}

// Counterpart is the operation of another service for which an operation of a batch stands.
type Counterpart struct {
	// Operation is empty if the service has no equivalent operation, so that only the service's limit applies.
	Service, Operation string
}

// Batch is a group of operations. Operations on the same subject run in order.
type Batch struct {
	Freshness *vertebrav1.Freshness
	// Size is the number of operations, and Task returns one of them. The caller is zero if the server has rejected
	// the batch, and needs the task only for its audit entry.
	Size int
	Task func(caller access.Caller, i int) BatchTask
	// Response builds the response message on a stream.
	Response func([]*vertebrav1.Result, *vertebrav1.Position) any
}

// BatchTask is one operation of a batch. It fails with [BatchTask.Err], runs Do, or loads a resource.
type BatchTask struct {
	// Name and Writes are as in Operation.
	Name    string
	Writes  bool
	Subject record.Subject
	// If set, RequestID replaces the client's X-Request-ID in the audit entry.
	RequestID string
	// If set, Body is searched for the patients of the audit entry, unless Subject is one.
	Body []byte
	// Admit authorises the caller, and returns the counterparts whose rate limits apply to the task as well as its own.
	// A task without Admit is rejected with Err. Like a rejected request, it then counts against no limit.
	Admit func(context.Context, Call) ([]Counterpart, error)
	Err   error
	// Do returns the records and the NHS number under which they are stored.
	Do func(context.Context, Call) (number string, records []*vertebrav1.Record, err error)
	// Load is the resource to load, and Kind is its kind.
	Load *LoadSpec
	Kind vertebrav1.Kind
}
