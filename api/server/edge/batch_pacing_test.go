package edge

import (
	"context"
	"crypto/rand"
	"io"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/server/apitest"
	"vertebra/api/server/backend"
	"vertebra/cluster/admission"
	"vertebra/storage/record"
)

// distantCluster has a given round trip to another data centre.
type distantCluster struct {
	apitest.Cluster
	roundTrip time.Duration
}

func (c *distantCluster) RemoteRoundTrip() time.Duration { return c.roundTrip }

// streamOneWrite sends a stream with one batch, whose one write calls do.
func streamOneWrite(ctx context.Context, to service.Batches, do func(context.Context)) error {
	write := service.BatchTask{
		Name: "PatchPerson", Writes: true, Subject: "9000000009",
		Admit: func(context.Context, service.Call) ([]service.Counterpart, error) { return nil, nil },
		Do: func(ctx context.Context, _ service.Call) (string, []*vertebrav1.Record, error) {
			do(ctx)
			return "", nil, nil
		},
	}
	batch := service.Batch{
		Size:     1,
		Task:     func(access.Caller, int) service.BatchTask { return write },
		Response: func([]*vertebrav1.Result, *vertebrav1.Position) any { return nil },
	}
	return streamBatch(ctx, to, batch)
}

// streamBatch sends a stream with one batch.
func streamBatch(ctx context.Context, to service.Batches, batch service.Batch) error {
	var err error
	next := func() (service.Batch, error) {
		defer func() { err = io.EOF }()
		return batch, err
	}
	return to.Stream(ctx, next, func(any) error { return nil })
}

func TestBatchHoldsNoPlaceWhileItWaitsForAnotherDataCentre(t *testing.T) {
	for _, roundTrip := range []time.Duration{0, 70 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			e := New(Config{
				Cluster: &distantCluster{roundTrip: roundTrip}, Access: access.Sandbox{}, Random: rand.Reader,
				CoreWait: func() time.Duration { return 5 * time.Millisecond },
			})
			var batches service.Batches
			e.Mount(func(env *service.Env) service.Module {
				batches = env.Batches
				return service.Module{Name: "locator"}
			})
			time.Sleep(time.Minute)
			places := batchesPerCore * e.scheduler.Cores() / 2
			var proposed atomic.Int64
			var streams sync.WaitGroup
			committed := make(chan struct{})
			for range places + 5 {
				streams.Go(func() {
					err := streamOneWrite(t.Context(), batches, func(ctx context.Context) {
						admission.Yield(ctx)
						proposed.Add(1)
						<-committed
					})
					if err != nil {
						t.Error(err)
					}
				})
			}
			synctest.Wait()
			want := places
			if roundTrip > 0 {
				want += 5
			}
			if got := int(proposed.Load()); got != want {
				t.Errorf("round trip %v: %d batches were proposed, want %d", roundTrip, got, want)
			}
			close(committed)
			streams.Wait()
			time.Sleep(admission.MaxWait)
		})
	}
}

// starvedCluster writes 100 records a second, and shares that rate among all the writes in progress.
type starvedCluster struct {
	apitest.Cluster
	core chan struct{}
}

func (c *starvedCluster) write(ctx context.Context) error {
	c.core <- struct{}{}
	time.Sleep(10 * time.Millisecond)
	<-c.core
	return ctx.Err()
}

func (c *starvedCluster) UpdateAll(ctx context.Context, all []backend.Transaction) []backend.TransactionResult {
	results := make([]backend.TransactionResult, len(all))
	for i := range results {
		results[i].Err = c.write(ctx)
	}
	return results
}

func TestLoadsWaitInsteadOfTimingOut(t *testing.T) {
	for _, grouped := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			slow := &starvedCluster{core: make(chan struct{}, 1)}
			e := New(Config{
				Cluster: slow, Access: access.Sandbox{}, Random: rand.Reader, CoreWait: func() time.Duration { return 0 },
			})
			var batches service.Batches
			e.Mount(func(env *service.Env) service.Module {
				batches = env.Batches
				return service.Module{Name: "locator"}
			})
			if err := e.Install(Endpoints{}, nil); err != nil {
				t.Fatal(err)
			}
			load := func(_ access.Caller, i int) service.BatchTask {
				spec := &service.LoadSpec{Subject: record.Subject(strconv.Itoa(i))}
				spec.Do = func(ctx context.Context, _ service.Call) (fhir.Response, error) {
					return fhir.Response{}, slow.write(ctx)
				}
				if grouped {
					spec.Rule = func(*txn.Tx) (fhir.Response, error) { return fhir.Response{}, nil }
				}
				return service.BatchTask{
					Name: "LoadPerson", Writes: true, Subject: spec.Subject, Load: spec,
					Admit: func(context.Context, service.Call) ([]service.Counterpart, error) { return nil, nil },
				}
			}
			var loaded atomic.Int64
			count := func(results []*vertebrav1.Result, _ *vertebrav1.Position) any {
				for _, r := range results {
					if r.GetError() == nil {
						loaded.Add(1)
					}
				}
				return nil
			}
			var streams sync.WaitGroup
			for range 48 {
				streams.Go(func() {
					if err := streamBatch(t.Context(), batches, service.Batch{Size: 64, Task: load, Response: count}); err != nil {
						t.Error(err)
					}
				})
			}
			streams.Wait()
			if loaded.Load() != 48*64 {
				t.Errorf("grouped %t: %d of %d records were loaded", grouped, loaded.Load(), 48*64)
			}
			time.Sleep(admission.MaxWait)
		})
	}
}
