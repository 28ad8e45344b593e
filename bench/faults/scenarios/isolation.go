package scenarios

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/bench/faults"
	"vertebra/bench/meter"
	"vertebra/bench/people"
)

// IsolationRun configures Isolation.
type IsolationRun struct {
	// Kinds selects from IsolationKinds and, if Across is set, from IsolationFaults.
	Kinds []string
	// If set, OldBinary takes turns with Config.Binary.
	OldBinary     string
	Turns, People int
	ReadRate      float64
	// Across puts the nodes in the data centres of [ThreeCentres], and adds exact searches and writes.
	Across bool
	// Readers returns a command that calls IsolationReads with its standard input and output.
	Readers func(context.Context) *exec.Cmd
	// For is the minimum duration of the work, Baseline how long the capacity and reads alone are measured, and Settle
	// the wait after the first load.
	For, Baseline, Settle time.Duration
}

// Isolation measures read latency with and without each kind of background work. Every measurement uses a new cluster,
// so that leftover work does not affect the next.
func Isolation(ctx context.Context, c faults.Config, run IsolationRun) (turns IsolationTurns, err error) {
	c.Bare, c.Centres = true, 1
	if run.Across {
		c.Bare, c.Centres = false, len(dataCentres)
	}
	binaries := []string{c.Binary}
	if run.OldBinary != "" {
		binaries = append(binaries, run.OldBinary)
	}
	works := append(isolationWorks(), faultWorks()...)
	works = slices.DeleteFunc(works, func(w isolationWork) bool { return !slices.Contains(run.Kinds, w.kind) })
	for turn := range run.Turns {
		for _, work := range works {
			for i := range binaries {
				which := (i + turn) % len(binaries)
				c.Binary = binaries[which]
				b := &isolationBench{run: run, result: IsolationTurn{Kind: work.kind, Unit: work.unit, Old: which == 1}}
				b.fault = detourFaultOf(work.kind)
				c.Secure = b.fault != nil
				if err := faults.WithLab(ctx, c, "isolation", func(l *faults.Lab) error { return b.measure(ctx, l, work) }); err != nil {
					return turns, fmt.Errorf("%s: %w", work.kind, err)
				}
				turns = append(turns, b.result)
				c.Logf("turn %d, %s, %s: p99 of reads %s ms beside %.1f %s/s", turn+1, work.kind, b.result.build(),
					formatFigure(b.result.Beside.Tail(), 1), b.result.Rate, work.unit)
			}
		}
	}
	return turns, nil
}

// isolationBench is one measurement on one cluster.
type isolationBench struct {
	lab     *faults.Lab
	run     IsolationRun
	clients *isolationClients
	// If set, fault is the work, and only its healthy node gets requests.
	fault *detourFault
	// loaded counts the generated patients so far, and living are those of the first load that can be read.
	loaded int
	living []people.Person
	// retries counts the batches that loads sent again, and their broken streams.
	retries atomic.Int64
	result  IsolationTurn
}

func (b *isolationBench) measure(ctx context.Context, l *faults.Lab, work isolationWork) error {
	b.lab = l
	if err := b.prepare(ctx); err != nil {
		return err
	}
	defer b.clients.close()
	if b.run.Across {
		if err := b.separate(ctx); err != nil {
			return err
		}
	}
	if work.kind != kindQuality { // which measures the very work that the wait is for
		_ = faults.Sleep(ctx, b.run.Settle)
	}
	var err error
	b.result.Alone, err = b.readsBeside(ctx, func() error { return faults.Sleep(ctx, b.run.Baseline) })
	if err != nil {
		return err
	}
	if work.prepare != nil {
		if err := work.prepare(b, ctx); err != nil {
			return err
		}
	}
	b.result.Beside, err = b.readsBeside(ctx, func() (err error) {
		began, total := time.Now(), 0
		for err == nil && time.Since(began) < b.run.For {
			var done int
			done, err = work.step(b, ctx)
			total += done
		}
		b.result.Rate = float64(total) / time.Since(began).Seconds()
		return err
	})
	b.result.LoadRetries = int(b.retries.Load())
	if err == nil && work.kind == kindOverload {
		b.result.ThroughputAfter = b.throughput(ctx)
	}
	return errors.Join(err, ctx.Err(), errors.Join(l.Crashes()...))
}

// prepare loads the patients while no requests arrive.
func (b *isolationBench) prepare(ctx context.Context) error {
	if err := b.lab.WaitHealthy(ctx, faults.ReadyTimeout); err != nil {
		return err
	}
	var signedIn http.Header
	nodes := b.lab.Nodes
	if b.fault != nil {
		nodes = nodes[b.fault.healthy:][:1]
		var err error
		if signedIn, err = b.signIn(ctx); err != nil {
			return err
		}
	}
	before, began := b.cpu(), time.Now()
	count, err := b.load(ctx)
	if err != nil {
		return err
	}
	b.result.IdleLoadRate = float64(count) / time.Since(began).Seconds()
	b.result.LoadCPU = (b.cpu() - before) / time.Duration(max(count, 1))
	generator := people.New(b.lab.Config.Seed)
	for i := range b.run.People {
		if p := generator.Person(i); p.Live {
			b.living = append(b.living, p)
		}
	}
	b.clients = newIsolationClients(nodes, b.living)
	b.clients.signedIn = signedIn
	return nil
}

// cpu returns the CPU time that all nodes have used.
func (b *isolationBench) cpu() (total time.Duration) {
	for _, n := range b.lab.Nodes {
		used, _ := meter.Server{Process: n.ProcessID()}.CPU()
		total += used
	}
	return total
}

// during runs observe with a context that ends when work returns, and waits for both.
func during(ctx context.Context, work func(), observe func(context.Context)) {
	running, stop := context.WithCancel(ctx)
	var observer sync.WaitGroup
	observer.Go(func() { observe(running) })
	work()
	stop()
	observer.Wait()
}
