package service

import (
	"context"

	"vertebra/api/framework/access"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
)

// Batches is the edge as a service has it whose calls bring many operations. Each operation is limited, measured and written down
// as a call of its own is.
type Batches interface {
	// One has the only operation of a call done.
	One(ctx context.Context, name string, writes bool, f *vertebrav1.Freshness, task func(access.Caller) BatchTask) (*vertebrav1.Held, error)
	// All has a batch done that is all of a call, and returns the results in the order of its tasks.
	All(ctx context.Context, name string, b Batch) ([]*vertebrav1.Result, error)
	// Stream has batches done as next returns them, until io.EOF, and sends the answer of each. They run beside each other, and
	// next is not called while there is no room for more answers.
	Stream(ctx context.Context, next func() (Batch, error), send func(answer any) error) error
	// Leaders tells which people are led in this data centre, and where.
	Leaders(ctx context.Context) ([]*vertebrav1.Leader, error)
}

// Batch is operations that came together. Those about one subject are done in order.
type Batch struct {
	Freshness *vertebrav1.Freshness
	// Size is how many they are, and Task returns one of them.
	Size int
	Task func(caller access.Caller, i int) BatchTask
	// Answer is what a stream is answered with.
	Answer func([]*vertebrav1.Result, *vertebrav1.Position) any
}

// BatchTask is one operation of a batch. It is refused, answered by Do, or loads a resource.
type BatchTask struct {
	// Name and Writes are as in Operation.
	Name    string
	Writes  bool
	Subject record.Subject
	Refused error
	// Do returns the number under which the records are held.
	Do func(context.Context, Call) (number string, records []*vertebrav1.Record, err error)
	// Loading is what is loaded, and Kind what of.
	Loading *Loading
	Kind    vertebrav1.Kind
}
