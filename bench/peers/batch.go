package main

import (
	"context"
	"runtime"
	"slices"
	"strings"
	"sync"
)

// All systems batch streamed operations by the same rules: the clients share one queue for each of [voters] nodes, and
// the operations that arrive while a queue's batches are in flight form its next batch.
const (
	// batchesInFlight limits the batches in flight for each queue. One would leave the server idle between batches, and
	// many would shrink each batch to one operation.
	batchesInFlight = 2
	// batchOperations is the largest batch. It is also etcd's default limit for a transaction.
	batchOperations = 128
)

// nextBatch waits for an operation and returns it with those that are queued behind it. It returns nil if ctx ends.
func nextBatch[T any](ctx context.Context, queue <-chan T) (batch []T) {
	select {
	case <-ctx.Done():
		return nil
	case first := <-queue:
		batch = append(batch, first)
	}
	// A response wakes many clients. Yield so that they can all join this batch.
	runtime.Gosched()
	for len(batch) < batchOperations {
		select {
		case next := <-queue:
			batch = append(batch, next)
		default:
			return batch
		}
	}
	return batch
}

// batchSizes counts a system's batches, so that the report shows whether they are comparable. It is safe for concurrent
// use.
type batchSizes struct {
	mu                  sync.Mutex
	operations, batches int
}

func (s *batchSizes) addBatch(operations int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.operations += operations
	s.batches++
}

// takeMeanBatch returns the mean size of the batches since the last call, or 0 if there were none.
func (s *batchSizes) takeMeanBatch() float64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	mean := float64(s.operations) / float64(max(s.batches, 1))
	s.operations, s.batches = 0, 0
	return mean
}

// takeMeanBatch returns the mean size of a system's recent batches, or 0 if it has sent none.
func takeMeanBatch(s system) float64 {
	if counted, ok := s.(interface{ takeMeanBatch() float64 }); ok {
		return counted.takeMeanBatch()
	}
	return 0
}

// operation is one read or write of a batch.
type operation struct {
	key   string
	write bool
	// value is the value to write, or receives the value that is read.
	value []byte
	done  chan error
}

// batchFunc performs a batch, which is sorted by key, and stores the values that it reads. An error fails the whole
// batch. The sorting keeps concurrent transactions from locking the same rows in different orders.
type batchFunc func(ctx context.Context, batch []*operation) error

// batcher is a client that gathers the operations of many goroutines into batches, as [sharedStream] does for Vertebra.
type batcher struct {
	queue   chan *operation
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// newBatcher returns a batcher that gives each sender one batch at a time. The caller must close it.
func newBatcher(ctx context.Context, sizes *batchSizes, senders ...batchFunc) *batcher {
	ctx, cancel := context.WithCancel(ctx)
	b := &batcher{queue: make(chan *operation, batchOperations), cancel: cancel}
	idle := make(chan batchFunc, len(senders))
	for _, send := range senders {
		idle <- send
	}
	b.running.Go(func() {
		for send := range idle {
			batch := nextBatch(ctx, b.queue)
			if batch == nil {
				return
			}
			sizes.addBatch(len(batch))
			b.running.Go(func() {
				slices.SortStableFunc(batch, func(x, y *operation) int { return strings.Compare(x.key, y.key) })
				err := send(ctx, batch)
				idle <- send
				for _, o := range batch {
					o.done <- err
				}
			})
		}
	})
	return b
}

func (b *batcher) close() {
	b.cancel()
	b.running.Wait()
}

func (b *batcher) read(ctx context.Context, key string) ([]byte, error) {
	o := &operation{key: key}
	if err := b.do(ctx, o); err != nil {
		return nil, err
	}
	return o.value, nil
}

func (b *batcher) write(ctx context.Context, key string, value []byte) error {
	return b.do(ctx, &operation{key: key, write: true, value: value})
}

func (b *batcher) do(ctx context.Context, o *operation) error {
	o.done = make(chan error, 1)
	select {
	case b.queue <- o:
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case err := <-o.done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// batchedClients spreads n clients over one batcher for each list of senders. The function that it returns closes the
// batchers and then calls disconnect.
func batchedClients(ctx context.Context, n int, sizes *batchSizes, senders [][]batchFunc, disconnect func()) (clients []client, closeAll func()) {
	var batchers []*batcher
	for _, list := range senders {
		batchers = append(batchers, newBatcher(ctx, sizes, list...))
	}
	for k := range n {
		clients = append(clients, batchers[k%len(batchers)])
	}
	return clients, func() {
		for _, b := range batchers {
			b.close()
		}
		disconnect()
	}
}
