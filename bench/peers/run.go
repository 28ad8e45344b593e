package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"vertebra/bench/meter"
	"vertebra/bench/outcome"
	"vertebra/lab/freeport"
)

// turn is one measurement of one system.
type turn struct {
	operations int64
	elapsed    time.Duration
	cpu        time.Duration
	latencies  outcome.Histogram
	// updates is the achieved rate of concurrent updates.
	updates float64
	// batch is the mean number of operations in a batch, or 0 if there were no batches.
	batch float64
}

// comparison is one run.
type comparison struct {
	settings settings
	data     data
	// write numbers the writes of the whole run, so that no two are the same.
	write atomic.Uint64
	say   func(format string, arguments ...any)
	// ports are those of all systems.
	ports []*freeport.Row
	// records holds Vertebra's response to each patient's FHIR read, once another system has needed it.
	records [][]byte
}

// start starts the systems that this machine has, one after the other. The first is Vertebra.
func (c *comparison) start(ctx context.Context, all []system, dir string) (running []system, err error) {
	for _, s := range all {
		folder := filepath.Join(dir, s.name())
		if err := os.MkdirAll(folder, 0o755); err != nil {
			return running, err
		}
		row, err := freeport.Reserve(freeport.Most)
		if err != nil {
			return running, err
		}
		c.ports = append(c.ports, row)
		began := time.Now()
		err = s.start(ctx, folder, row.Addresses())
		if errors.Is(err, errMissing) {
			c.say("%s is left out: %v", s.name(), err)
			_ = s.stop() // it may have partly started
			continue
		}
		running = append(running, s)
		if err == nil {
			ours, _ := all[0].(*vertebra) // a running cluster's records are already known
			err = c.fill(ctx, s, ours)
		}
		if err != nil {
			return running, fmt.Errorf("%s: %w", s.name(), err)
		}
		c.say("%s is ready, with %d records, after %.1f s", s.name(), len(c.data.keys), time.Since(began).Seconds())
	}
	return running, nil
}

// fillers is how many clients fill a system.
const fillers = 64

// fill writes every record once. For a trace workload it loads PostgreSQL's search table instead. The systems that
// imitate the FHIR API get the responses of ours, which must be filled first.
func (c *comparison) fill(ctx context.Context, s system, ours *vertebra) error {
	switch s := s.(type) {
	case *runningCluster:
		return nil
	case *floor:
		return c.fillFloor(ctx, s, ours)
	case *postgresHTTP:
		return c.fillHandler(ctx, s, ours)
	case *postgres:
		if c.settings.Workload == workloadTrace {
			return s.loadPeople(ctx, c.data, peopleIndexes, func(i int) []byte { return c.data.value(i, 1) })
		}
	case *vertebra:
		if s.apart != nil {
			if err := s.apart.load(ctx, c.data); err != nil || !s.isServed {
				return err
			}
		}
	}
	return writeAll(ctx, s, fillers, c.data.keys, func(i int) []byte { return c.data.value(i, c.write.Add(1)) })
}

// writeAll writes the record of every key, with n streamed clients.
func writeAll(ctx context.Context, s system, n int, keys []string, record func(i int) []byte) error {
	clients, closeAll, err := s.connect(ctx, streamed, n)
	if err != nil {
		return err
	}
	defer closeAll()
	var next atomic.Int64
	group, ctx := errgroup.WithContext(ctx)
	for _, one := range clients {
		group.Go(func() error {
			for i := int(next.Add(1) - 1); i < len(keys); i = int(next.Add(1) - 1) {
				if err := retried(ctx, func() error { return one.write(ctx, keys[i], record(i)) }); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return group.Wait()
}

// retried retries a request during loading, where transient overload does not matter.
func retried(ctx context.Context, request func() error) (err error) {
	for range 100 {
		if err = request(); err == nil {
			return nil
		}
		select {
		case <-time.After(50 * time.Millisecond):
		case <-ctx.Done():
			return err
		}
	}
	return err
}

// asker sends one request and checks the response.
type asker func(ctx context.Context, r *rand.Rand) error

// askers makes the clients of a workload.
func (c *comparison) askers(ctx context.Context, s system) (askers []asker, closeAll func(), err error) {
	if c.settings.Workload == workloadTrace {
		return c.traceAskers(ctx, s)
	}
	if c.settings.Workload == workloadPatch {
		switch s := s.(type) {
		case *vertebra:
			return s.patchers(s.http, c.data.keys, c.settings.Clients)
		case *postgresHTTP:
			return s.patchers([]string{s.address}, c.data.keys, c.settings.Clients)
		}
	}
	clients, closeAll, err := c.connect(ctx, s)
	for _, one := range clients {
		askers = append(askers, func(ctx context.Context, r *rand.Rand) error {
			i := r.IntN(len(c.data.keys))
			if c.settings.Workload == workloadWrite || c.settings.Workload == workloadPatch {
				return one.write(ctx, c.data.keys[i], c.data.value(i, c.write.Add(1)))
			}
			value, err := one.read(ctx, c.data.keys[i])
			if err == nil && !c.data.isOf(i, value) {
				err = errors.New("the response is not the record")
			}
			return err
		})
	}
	return askers, closeAll, err
}

// connect returns the clients of a workload that reads or writes whole records.
func (c *comparison) connect(ctx context.Context, s system) ([]client, func(), error) {
	if v, ok := s.(*vertebra); ok && c.settings.Workload == workloadFHIRRead {
		return fhirClients[client](security{}, v.http, c.settings.Clients, false)
	}
	return s.connect(ctx, c.settings.Client, c.settings.Clients)
}

// take warms up and measures one system. Concurrent updates, if any, start with the warm-up.
func (c *comparison) take(ctx context.Context, s system, number int) (t turn, err error) {
	askers, closeAll, err := c.askers(ctx, s)
	if err != nil {
		return turn{}, err
	}
	defer closeAll()
	beside := &updates{end: func() {}}
	if c.settings.updating {
		if beside, err = c.beginUpdates(ctx, s); err != nil {
			return turn{}, err
		}
	}
	// The warm-up chooses other records than any turn, which would otherwise find its own in the cache.
	_, err = c.ask(ctx, s, askers, c.settings.Turns+number, c.settings.warmUp(number))
	if err == nil {
		// Updates count from now on.
		beside.began = time.Now()
		beside.done.Store(0)
		t, err = c.ask(ctx, s, askers, number, c.settings.measure())
		t.updates = float64(beside.done.Load()) / time.Since(beside.began).Seconds()
	}
	beside.end()
	if err == nil && c.settings.Workload != workloadTrace {
		t.cpu += cpuUntilIdle(ctx, s.processes())
	}
	return t, errors.Join(err, beside.failed)
}

// cpuUntilIdle waits until the processes together use less than a tenth of a core, for ten seconds at most, and returns
// the CPU time that they used until then. Work that a system defers thus counts for it, and not against the next one.
func cpuUntilIdle(ctx context.Context, pids []int) (used time.Duration) {
	const step, patience = 500 * time.Millisecond, 10 * time.Second
	start := cpuOf(pids)
	for range patience / step {
		select {
		case <-time.After(step):
		case <-ctx.Done():
		}
		total := cpuOf(pids) - start
		if total-used < step/10 {
			break
		}
		used = total
	}
	return used
}

// awaitChecks waits until Vertebra has checked the loaded patients for duplicates. That would otherwise take CPU
// time from the turns of all systems.
func (c *comparison) awaitChecks(ctx context.Context, running []system) error {
	var nodes []meter.Server
	for _, s := range running {
		if v, ok := s.(*vertebra); ok {
			nodes = append(nodes, v.admin...)
		}
	}
	if len(nodes) > 0 && !meter.AwaitDuplicateChecks(ctx, nodes, c.settings.settle) {
		c.say("duplicate checks may still be running; see --settle")
	}
	return ctx.Err()
}

// pidsOf returns a system's process ids. For the in-process node that is this process, including its clients.
func (c *comparison) pidsOf(s system) []int {
	if _, ok := s.(*vertebra); ok && c.settings.through == throughIndex {
		return []int{os.Getpid()}
	}
	return s.processes()
}

// ask runs the clients in a closed loop for d.
func (c *comparison) ask(ctx context.Context, s system, askers []asker, number int, d time.Duration) (turn, error) {
	pids := c.pidsOf(s)
	t := turn{latencies: outcome.NewHistogram()}
	var mu sync.Mutex
	takeMeanBatch(s) // discard the batches of the load or the warm-up
	began, used := time.Now(), cpuOf(pids)
	deadline := began.Add(d)
	group, ctx := errgroup.WithContext(ctx)
	for k, one := range askers {
		group.Go(func() error {
			random := rand.New(rand.NewPCG(c.settings.Seed, uint64(number)<<32|uint64(k)))
			mine, operations := outcome.NewHistogram(), int64(0)
			for time.Now().Before(deadline) {
				asked := time.Now()
				if err := one(ctx, random); err != nil {
					return err
				}
				mine.Record(time.Since(asked))
				operations++
			}
			mu.Lock()
			defer mu.Unlock()
			t.latencies.Add(mine)
			t.operations += operations
			return nil
		})
	}
	err := group.Wait()
	t.elapsed, t.cpu, t.batch = time.Since(began), cpuOf(pids)-used, takeMeanBatch(s)
	return t, err
}

// run measures the systems in turns, rotating their order in each round.
func (c *comparison) run(ctx context.Context, all []system) (map[string][]turn, error) {
	turns := map[string][]turn{}
	for number := range c.settings.Turns {
		for k := range all {
			s := all[(k+number)%len(all)]
			t, err := c.take(ctx, s, number)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", s.name(), err)
			}
			turns[s.name()] = append(turns[s.name()], t)
			r := resultOf(s.name(), c.settings, []turn{t})
			c.say("turn %d  %-19s %9.0f/s  p50 %6.0f us  p99 %6.0f us  server CPU %6.1f us", number+1, s.name(), r.PerSecond, r.P50, r.P99, r.CPU)
		}
	}
	return turns, nil
}
