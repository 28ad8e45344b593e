package faults

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/anishathalye/porcupine"
	"golang.org/x/sync/errgroup"

	measured "vertebra/bench/outcome"
)

// Config configures a cluster, its clients and its faults.
type Config struct {
	// Binary is the path of the vertebra executable.
	Binary string
	// If set, Upgraded is an older binary with which [Run] bootstraps the cluster and creates the first patients.
	Upgraded string
	// Nodes, Shards and Replicas are the initial numbers of nodes, data shards and voters per shard.
	Nodes, Shards, Replicas int
	// Centres is the number of data centres, assigned round-robin. If it is 0, each node has its own.
	Centres int
	// ElectionTimeout is passed to serve.
	ElectionTimeout time.Duration
	// If set, ReadLeases ("true" or "false") is passed to serve. Otherwise the environment or the default applies.
	ReadLeases string
	// Secure gives the nodes TLS and strict access. Their clients must then use Node.TLS, and sign in.
	Secure bool `json:",omitempty"`
	// NoAudit turns the nodes' audit log off.
	NoAudit bool `json:",omitempty"`
	// InventedAccesses lets the nodes' audit logs accept a generated history.
	InventedAccesses bool `json:",omitempty"`
	// If set, Import writes the patients with which the first node starts. The other nodes then join it.
	Import func(io.Writer) error `json:"-"`
	// If set, CopyRate is the nodes' first copy-rate, in MiB a second, which [Lab.SetPacing] can then change.
	CopyRate int `json:",omitempty"`
	// If set, Links are the simulated links between the data centres when the nodes start.
	Links []measured.Link `json:"-"`
	// Bare disables network and disk fault injection, so that nodes have the same overhead as in production.
	Bare bool
	// Duration is how long clients and faults run.
	Duration time.Duration
	// Seed determines the fault schedule and the clients' choices.
	Seed uint64
	// Mix names the faults, as Mixes lists them.
	Mix string
	// Each node has Clients clients, which pause for Think between operations. Subjects patients are in use at a time.
	Clients  int
	Think    time.Duration
	Subjects int
	// If set, Writes is the rate per second of additional writes by dedicated clients.
	Writes int
	// If set, Rest is called after each pause and may extend it.
	Rest func(*rand.Rand)
	// Life is how long a patient stays in use, if that is longer than the default.
	Life time.Duration
	// If set, Dial replaces TCP for client connections.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// MinimumLoad is the rate of completed operations per second below which the run is void.
	MinimumLoad float64
	// If set, the run continues after Duration until a fault has begun and MinimumOperations operations have been
	// answered since. A short run then checks as much on a slow machine as on a fast one. A run that does not get that
	// far within maxOvertime fails.
	MinimumOperations int64
	// Dir is the parent of the run's directory, which is removed after a run without findings. It defaults to the
	// system's temporary directory.
	Dir string
	// If set, Out is the directory that receives the histories and logs of failed runs.
	Out string
	// If set, Progress receives progress messages.
	Progress func(line string)
}

// centres returns the number of data centres.
func (c Config) centres() int {
	if c.Centres == 0 {
		return c.Nodes
	}
	return min(c.Centres, c.Nodes)
}

// maxOvertime is how long a run may continue after its Duration to reach MinimumOperations.
const maxOvertime = 2 * time.Minute

// overtime returns how long the run may continue after its Duration.
func (c Config) overtime() time.Duration {
	if c.MinimumOperations == 0 {
		return 0
	}
	return maxOvertime
}

// Logf reports a progress message.
func (c Config) Logf(format string, arguments ...any) {
	if c.Progress != nil {
		c.Progress(fmt.Sprintf(format, arguments...))
	}
}

// Default returns the configuration of a one-minute run on three nodes.
func Default(binary string) Config {
	return Config{
		Binary: binary, Nodes: 3, Shards: 4, Replicas: 3, ElectionTimeout: 600 * time.Millisecond, Duration: time.Minute, Seed: 1, Mix: "all",
		Clients: 4, Think: 10 * time.Millisecond, Subjects: 8, MinimumLoad: 50,
	}
}

// Run runs a cluster under faults and checks the clients' histories. An error means that the run could not be
// completed. Violations are reported in the result.
func Run(ctx context.Context, c Config) (r Result, err error) {
	mix, err := MixOf(c.Mix)
	if err != nil {
		return r, err
	}
	first := c
	first.Binary, first.Bare = cmp.Or(c.Upgraded, c.Binary), c.Bare || c.Mix == mixResize
	err = WithLab(ctx, first, "faults", func(l *Lab) error {
		load := NewWorkload(l, c)
		faults, err := load.runWithFaults(ctx, Plan(mix, c.Duration+c.overtime(), c.Seed))
		if err != nil {
			return err
		}
		r = load.result(faults)
		if c.Mix == mixResize && len(faults) > 0 {
			if r.Resizing = load.resizing(faults[0]); r.Resizing.Failed > 0 {
				load.AddFinding(requestsFailed, nil, "%d, although nothing was broken; %s", r.Resizing.Failed, strings.Join(load.failures, "; "))
			}
		}
		load.Audit(ctx)
		load.CheckHistories(&r)
		r.finish(load)
		l.KeepData = len(r.Findings) > 0
		return load.saveEvidence(l.Dir, &r)
	})
	return r, err
}

// result returns the figures known when the clients stop. The duration excludes any healing after that.
func (l *Workload) result(faults []Fault) Result {
	c := l.Config
	return Result{Nodes: c.Nodes, Seed: c.Seed, Mix: c.Mix, Minimum: c.MinimumLoad, Duration: c.Duration + l.overtime, Answered: l.answered(), Faults: faults}
}

// runWithFaults runs the clients and the fault schedule concurrently until the run is over.
func (l *Workload) runWithFaults(ctx context.Context, lanes [2][]PlannedFault) (faults []Fault, err error) {
	if err := l.CreateSubjects(ctx); err != nil {
		return nil, err
	}
	if l.Config.Upgraded != "" {
		if err := l.Lab.Upgrade(ctx, l.Config.Binary); err != nil {
			return nil, err
		}
	}
	l.Began = time.Now()
	bounded, cancel := context.WithTimeout(ctx, l.Config.Duration+l.Config.overtime())
	defer cancel()
	var watching errgroup.Group
	if l.Config.MinimumOperations > 0 {
		watching.Go(func() error {
			defer cancel()
			return l.awaitProgress(bounded)
		})
	}
	faults, err = l.Lab.RunWithFaults(bounded, lanes, l.Began, func() { l.Work(bounded) })
	return faults, errors.Join(err, watching.Wait(), ctx.Err())
}

// awaitProgress returns when the run's Duration is over and it has reached MinimumOperations. It records the overtime.
func (l *Workload) awaitProgress(ctx context.Context) error {
	var beforeFault int64
	for Sleep(ctx, 50*time.Millisecond) == nil {
		if l.Config.Mix != mixNone && l.Lab.injected.Load() == 0 {
			beforeFault = l.answered()
		} else if l.answered()-beforeFault >= l.Config.MinimumOperations && l.now() >= l.Config.Duration {
			l.overtime = l.now() - l.Config.Duration
			return nil
		}
	}
	return fmt.Errorf("faults: only %d faults began, and %d operations completed after the first",
		l.Lab.injected.Load(), l.answered()-beforeFault)
}

// CreateSubjects creates the first patients.
func (l *Workload) CreateSubjects(ctx context.Context) error {
	w := l.NewWorker(0)
	defer w.Close()
	for range l.Config.Subjects {
		s, ok := w.Create(ctx)
		if !ok {
			return errors.New("faults: the cluster is ready but cannot create a patient")
		}
		l.subjects.add(s, l.Config.Subjects, 0)
	}
	return nil
}

// Work runs the clients and reports progress until ctx is done.
func (l *Workload) Work(ctx context.Context) {
	var working sync.WaitGroup
	count := l.Config.Clients * len(l.Lab.Nodes)
	for number := range count {
		working.Go(func() {
			w := l.NewWorker(number)
			defer w.Close()
			for Sleep(ctx, w.load.Config.Think) == nil {
				if rest := w.load.Config.Rest; rest != nil {
					rest(w.rng)
				}
				if s := w.load.subjects.pick(w.rng); s != nil {
					w.operate(context.WithoutCancel(ctx), s)
				}
			}
		})
	}
	working.Go(func() { l.NewWorker(count).renew(ctx) })
	if l.Config.Writes > 0 {
		working.Go(func() { l.writeSteadily(ctx, count+1) })
	}
	for before := int64(0); Sleep(ctx, ProgressInterval) == nil; {
		responded := l.answered()
		l.Config.Logf("%v: %d operations completed, %.0f/s now, %d ambiguous, %d people", l.now().Round(time.Second), responded,
			float64(responded-before)/ProgressInterval.Seconds(), l.counts[kindWrite][ambiguous].Load(), len(l.subjects.list()))
		before = responded
	}
	working.Wait()
}

// ProgressInterval is the interval between progress messages.
const ProgressInterval = 5 * time.Second

// checkConcurrency is the number of histories checked concurrently.
const checkConcurrency = 2

// CheckHistories checks every patient's history.
func (l *Workload) CheckHistories(r *Result) {
	var mu sync.Mutex
	var judging errgroup.Group
	judging.SetLimit(checkConcurrency)
	for _, s := range l.subjects.list() {
		judging.Go(func() error {
			found := append(checkValues(s), checkFreshness(s)...)
			verdict := s.linearizable()
			if verdict == porcupine.Illegal {
				found = append(found, Finding{notLinearizable, s.ordinal, fmt.Sprintf("the first of %d that cannot be is %v", len(s.history()), s.firstViolation())})
			}
			l.add(found...)
			mu.Lock()
			defer mu.Unlock()
			r.Histories++
			if verdict == porcupine.Unknown {
				r.Undecided++
			}
			return nil
		})
	}
	_ = judging.Wait() // none returns an error
}

// saveEvidence saves the nodes' logs and the histories that have findings.
func (l *Workload) saveEvidence(dir string, r *Result) error {
	if len(r.Findings) == 0 || l.Config.Out == "" {
		return nil
	}
	out := filepath.Join(l.Config.Out, fmt.Sprintf("%s-%d-nodes-seed-%d", r.Mix, r.Nodes, r.Seed))
	if err := os.MkdirAll(out, 0o700); err != nil {
		return err
	}
	var lines strings.Builder
	fmt.Fprintf(&lines, "the nodes' data is in %s\n", dir)
	for _, f := range r.Findings {
		fmt.Fprintln(&lines, f)
	}
	for _, f := range r.Faults {
		fmt.Fprintf(&lines, "%v to %v %s\n", f.From, f.To, f.Name)
	}
	kept := []error{os.WriteFile(filepath.Join(out, "findings"), []byte(lines.String()), 0o600)}
	for _, n := range l.Lab.Nodes {
		if n.logPipe != nil {
			kept = append(kept, n.logPipe.flush())
		}
		text, err := os.ReadFile(n.logPath())
		kept = append(kept, err, os.WriteFile(filepath.Join(out, n.ID+".log"), text, 0o600))
	}
	everybody := l.subjects.list()
	named := map[int]bool{}
	for _, f := range r.Findings {
		if f.Subject >= 0 {
			named[f.Subject] = true
		}
	}
	for ordinal := range named {
		kept = append(kept, everybody[ordinal].saveHistory(out))
	}
	return errors.Join(kept...)
}
