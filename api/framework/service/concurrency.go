package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"vertebra/cluster/background"
	"vertebra/consensus/pacing"
)

// ErrPanic is wrapped by every PanicError.
var ErrPanic = errors.New("api: panic")

// PanicError is a recovered panic. It omits the panic's value, which may contain personal data.
type PanicError struct {
	// Trace holds the type of the value and the stack, which shows addresses but not their contents.
	Trace string
}

// Error implements error.
func (p *PanicError) Error() string { return ErrPanic.Error() }

// Unwrap returns ErrPanic.
func (p *PanicError) Unwrap() error { return ErrPanic }

// NewPanicError converts the result of recover to an error.
func NewPanicError(value any) error {
	return &PanicError{fmt.Sprintf("panic of type %T\n%s", value, debug.Stack())}
}

// RecoverPanic calls fn and returns its error, or a *PanicError if it panics.
func RecoverPanic(fn func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = NewPanicError(p)
		}
	}()
	return fn()
}

// Parallel calls fn for 0 to n-1, in at most limit goroutines at a time. The first error or panic cancels the context
// of the other calls, and is returned.
func Parallel(ctx context.Context, n, limit int, fn func(ctx context.Context, i int) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(limit)
	for i := range n {
		group.Go(func() error { return RecoverPanic(func() error { return fn(ctx, i) }) })
	}
	return group.Wait()
}

// ParallelFor is like Parallel, but each goroutine stops after the call during which the time slice ends. Unless there is
// an error, fn has been called for 0 to done-1.
func ParallelFor(ctx context.Context, slice time.Duration, n, limit int,
	fn func(ctx context.Context, i int) error,
) (done int, err error) {
	var next atomic.Int64
	began := time.Now()
	err = Parallel(ctx, min(n, limit), limit, func(ctx context.Context, _ int) error {
		for i := int(next.Add(1)) - 1; i < n; i = int(next.Add(1)) - 1 {
			if err := cmp.Or(fn(ctx, i), ctx.Err()); err != nil || time.Since(began) >= slice {
				return err
			}
		}
		return nil
	})
	return min(n, int(next.Load())), err
}

// Pause waits for d, or returns the context's error if it ends first.
func Pause(ctx context.Context, d time.Duration) error {
	defer background.Waiting(ctx).Done()
	if !pacing.Sleep(ctx, d) {
		return ctx.Err()
	}
	return nil
}
