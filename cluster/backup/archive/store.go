package archive

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"time"

	"vertebra/cluster/backup/objstore"
	"vertebra/consensus/pacing"
)

// Store holds objects under slash-separated names. Implementations are safe for concurrent use, and return when the
// context is done. [Archive] retries every error except ErrMissing, ErrDamaged, ErrExists and ErrRejected.
type Store interface {
	// Create writes an object atomically and durably. It returns ErrExists if the name is taken.
	Create(ctx context.Context, name string, content []byte) error
	// Get reads an object. It returns ErrMissing if there is none.
	Get(ctx context.Context, name string) ([]byte, error)
	// List returns the direct children of a folder whose names sort after the given one, in order. A folder that does
	// not exist is empty. On failure List may also return the beginning of the listing.
	List(ctx context.Context, folder, after string) ([]objstore.Item, error)
	// Remove deletes up to 1,000 objects, ignoring those that do not exist.
	Remove(ctx context.Context, names ...string) error
}

// rejection marks an error as an ErrRejected without changing its text.
type rejection struct{ error }

// Unwrap supports errors.Is.
func (r rejection) Unwrap() []error { return []error{r.error, objstore.ErrRejected} }

const (
	// stallTimeout is how long the first attempt at a request may make no progress. Later attempts get twice as long.
	stallTimeout = 30 * time.Second
	// retryPeriod is how long a request is retried after its first failure.
	retryPeriod = 5 * time.Minute
	minBackoff  = 100 * time.Millisecond
	maxBackoff  = 10 * time.Second
	// removeBatch is the most objects that S3 deletes in one request.
	removeBatch = 1000
)

var errStalled = errors.New("the request made no progress")

// progressKey is the context key of the function that postpones an attempt's stall timeout.
type progressKey struct{}

// reportProgress postpones the stall timeout of the request that ctx belongs to.
func reportProgress(ctx context.Context) {
	if postpone, ok := ctx.Value(progressKey{}).(func()); ok {
		postpone()
	}
}

// progressReader reports each read as progress.
type progressReader struct {
	io.ReadCloser
	ctx context.Context
}

// Read implements io.Reader.
func (r progressReader) Read(p []byte) (int, error) {
	defer reportProgress(r.ctx)
	return r.ReadCloser.Read(p[:min(len(p), 1<<20)])
}

// maxObjectBytes limits the size of an object that is read. The largest ones written have about 32 MiB.
const maxObjectBytes = 256 << 20

// readObject reads an object whose size is known, or negative.
func readObject(r io.Reader, size int64) ([]byte, error) {
	if size > maxObjectBytes {
		return nil, objstore.ErrDamaged
	}
	content := bytes.NewBuffer(make([]byte, 0, max(size, 0)+bytes.MinRead))
	_, err := content.ReadFrom(io.LimitReader(r, maxObjectBytes))
	return content.Bytes(), err
}

// retrier adds deadlines and retries to a Store.
type retrier struct {
	store   Store
	onRetry func(error) // may be nil
}

func (r retrier) do(ctx context.Context, what string, request func(context.Context) error) error {
	var deadline time.Time
	var last error
	for timeout, backoff := stallTimeout, minBackoff; ctx.Err() == nil; backoff = pacing.Double(backoff, maxBackoff) {
		err := attempt(ctx, timeout, request)
		if err == nil || objstore.IsDamage(err) || errors.Is(err, objstore.ErrExists) || errors.Is(err, objstore.ErrRejected) {
			return err
		}
		if ctx.Err() != nil {
			break
		}
		last = err
		if deadline.IsZero() {
			deadline, timeout = time.Now().Add(retryPeriod), 2*stallTimeout
		} else if time.Now().After(deadline) {
			return fmt.Errorf("still failing after %v: %w", retryPeriod, err)
		}
		if r.onRetry != nil {
			r.onRetry(fmt.Errorf("%s: %w", what, err))
		}
		pacing.Sleep(ctx, backoff/2+rand.N(backoff/2))
	}
	if last != nil {
		return fmt.Errorf("%w (%w)", last, context.Cause(ctx))
	}
	return context.Cause(ctx)
}

// attempt makes one request, and cancels it if it reports no progress for the given time.
func attempt(ctx context.Context, timeout time.Duration, request func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watchdog := time.AfterFunc(timeout, func() { cancel(errStalled) })
	defer watchdog.Stop()
	err := request(context.WithValue(ctx, progressKey{}, func() { watchdog.Reset(timeout) }))
	if err != nil && errors.Is(context.Cause(ctx), errStalled) {
		return fmt.Errorf("%w for %v", errStalled, timeout)
	}
	return err
}

func (r retrier) create(ctx context.Context, name string, content []byte) error {
	return r.do(ctx, "writing "+name, func(ctx context.Context) error { return r.store.Create(ctx, name, content) })
}

func (r retrier) get(ctx context.Context, name string) (content []byte, err error) {
	err = r.do(ctx, "reading "+name, func(ctx context.Context) (err error) {
		content, err = r.store.Get(ctx, name)
		return err
	})
	return content, err
}

func (r retrier) list(ctx context.Context, folder string) ([]objstore.Item, error) {
	return r.listAfter(ctx, folder, "")
}

// listAfter continues an interrupted listing where it stopped. A listing with subfolders starts again instead, because
// S3 returns those out of order with the objects.
func (r retrier) listAfter(ctx context.Context, folder, after string) (items []objstore.Item, _ error) {
	err := r.do(ctx, "listing "+folder+"/", func(ctx context.Context) error {
		some, err := r.store.List(ctx, folder, after)
		if len(some) > 0 && (err == nil || !slices.ContainsFunc(some, func(i objstore.Item) bool { return i.Folder })) {
			items, after = append(items, some...), some[len(some)-1].Name
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return items, nil
}

func (r retrier) remove(ctx context.Context, names ...string) error {
	for batch := range slices.Chunk(names, removeBatch) {
		what := "deleting " + batch[0]
		if err := r.do(ctx, what, func(ctx context.Context) error { return r.store.Remove(ctx, batch...) }); err != nil {
			return fmt.Errorf("%s: %w", what, err)
		}
	}
	return nil
}
