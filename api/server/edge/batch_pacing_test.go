package edge

import (
	"context"
	"crypto/rand"
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/server/apitest"
	"vertebra/cluster/admission"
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
			places := batchesPerCore * e.scheduler.Cores()
			var proposed atomic.Int64
			var streams sync.WaitGroup
			committed := make(chan struct{})
			for range places + 20 {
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
				want += 20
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
