package scenarios

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"vertebra/bench/faults"
	"vertebra/cluster/placement"
)

const (
	// overloadFactor is the rate of an overload, as a multiple of the capacity.
	overloadFactor = 3
	// A flood has floodWriters closed-loop writers, and is compared with fewWriters.
	fewWriters, floodWriters = 32, 1024
	// floodStreams is the number of streams in a flood of batches, and streamPatients what each loads at a time.
	floodStreams, streamPatients = 96, 256
	// otherRate is the writes per second of the second application during a flood.
	otherRate = 20
)

// throughput measures closed-loop writes per second. With its warm-up, it takes five seconds at most.
func (b *isolationBench) throughput(ctx context.Context) float64 {
	span := min(b.run.Baseline, 3*time.Second)
	b.clients.closedLoop(ctx, closedLoopClients, span*2/3)
	return b.clients.throughput(ctx, closedLoopClients, span)
}

// measureCapacity measures the normal throughput of writes, and then the highest.
func (b *isolationBench) measureCapacity(ctx context.Context) error {
	b.result.Throughput = b.throughput(ctx)
	if b.result.Throughput == 0 {
		return errors.Join(errors.New("no write succeeded"), ctx.Err())
	}
	var written atomic.Int64
	before := b.cpu()
	b.result.Capacity = findCapacity(ctx, b.result.Throughput, b.run.Baseline, func(i int) int {
		status := b.clients.write(ctx, i, "")
		if status == http.StatusOK {
			written.Add(1)
		}
		return status
	})
	b.result.WriteCPU = (b.cpu() - before) / time.Duration(max(written.Load(), 1))
	return faults.Sleep(ctx, b.run.Baseline) // so that the overload meets nodes whose queues are empty
}

// overload offers writes at a multiple of the capacity.
func (b *isolationBench) overload(ctx context.Context) (int, error) {
	b.watchFlood(ctx, func() {
		offering, stop := context.WithTimeout(ctx, b.run.For)
		defer stop()
		write := func(i int) int { return b.clients.write(ctx, i, "") }
		b.result.Writes = offer(offering, overloadFactor*b.result.Capacity, b.lab.Config.Seed+1, write)
	})
	w := b.result.Writes
	b.result.Offered = float64(w.Succeeded+w.Rejected+w.Failed) / b.run.For.Seconds()
	return w.Succeeded, ctx.Err()
}

// measureFewWriters measures reads beside a closed loop that only just keeps the cores busy.
func (b *isolationBench) measureFewWriters(ctx context.Context) (err error) {
	b.clients.closedLoop(ctx, fewWriters, time.Second)
	b.result.BesideFew, err = b.readsBeside(ctx, func() error {
		b.result.Throughput = b.clients.throughput(ctx, fewWriters, 2*b.run.Baseline)
		return ctx.Err()
	})
	b.clients.closedLoop(ctx, floodWriters, time.Second) // opens the flood's connections
	return err
}

// flood runs a closed loop of many writers.
func (b *isolationBench) flood(ctx context.Context) (int, error) {
	b.watchFlood(ctx, func() { b.result.Writes = b.clients.closedLoop(ctx, floodWriters, b.run.For) })
	return b.result.Writes.Succeeded, ctx.Err()
}

// streams loads new patients over many streams at once, through all nodes.
func (b *isolationBench) streams(ctx context.Context) (_ int, err error) {
	var next, loaded atomic.Int64
	next.Store(int64(b.loaded))
	end := time.Now().Add(b.run.For)
	b.watchFlood(ctx, func() {
		var loaders errgroup.Group
		for i := range floodStreams {
			loaders.Go(func() error {
				for time.Now().Before(end) {
					first := int(next.Add(streamPatients)) - streamPatients
					count, err := b.loadRange(ctx, b.lab.Nodes[i%len(b.lab.Nodes)], first, streamPatients)
					if err != nil {
						return err
					}
					loaded.Add(int64(count))
				}
				return nil
			})
		}
		err = loaders.Wait()
	})
	b.loaded = int(next.Load())
	return int(loaded.Load()), err
}

// watchFlood counts the changes of leader while flood runs, and sends the writes of a second application.
func (b *isolationBench) watchFlood(ctx context.Context, flood func()) {
	during(ctx, func() {
		during(ctx, flood, func(running context.Context) {
			write := func(i int) int { return b.clients.write(ctx, i, "second") }
			b.result.Others = offer(running, otherRate, b.lab.Config.Seed+2, write)
		})
	}, func(running context.Context) {
		leaders := map[placement.ShardID]string{}
		for last := false; !last; _ = faults.Sleep(running, 250*time.Millisecond) {
			last = running.Err() != nil
			status, _ := b.lab.Status(ctx) // the next status shows a change that this one misses
			for _, shard := range status.Shards {
				if was := leaders[shard.ID]; was != "" && was != shard.Leader {
					b.result.LeaderChanges++
				}
				leaders[shard.ID] = shard.Leader
			}
		}
	})
}
