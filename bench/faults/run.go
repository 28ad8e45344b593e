package faults

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/anishathalye/porcupine"
	"golang.org/x/sync/errgroup"
)

// Config says what a run is like.
type Config struct {
	// Binary is the vertebra that is run.
	Binary string
	// Upgraded, in a run of faults, is an older one that forms the cluster and makes the first people; may be empty.
	Upgraded string
	// Nodes found the cluster, which has so many data shards, and of each so many voters.
	Nodes, Shards, Replicas int
	// Centres is how many data centres the nodes are dealt to in turns; 0: each stands in
	// one of its own.
	Centres int
	// ElectionTimeout is serve's.
	ElectionTimeout time.Duration
	// ReadLeases is serve's, "true" or "false"; without it the environment decides, or else the nodes do.
	ReadLeases string
	// Bare nodes have nothing between them and their links and disks: they cannot be put
	// apart, cut off or slowed, and cost what they cost an operator.
	Bare bool
	// Duration is how long clients and faults are at work.
	Duration time.Duration
	// Seed draws the schedule and what clients do.
	Seed uint64
	// Mix names the faults, as Mixes lists them.
	Mix string
	// Clients at each node wait Think between two operations on one of so many Subjects.
	Clients  int
	Think    time.Duration
	Subjects int
	// Writes a second are made beside that by clients of their own; may be 0.
	Writes int
	// Rest is called after Think, and may wait longer; may be nil.
	Rest func(*rand.Rand)
	// Life is how long a subject is in use, if that is longer than usual.
	Life time.Duration
	// Dial connects clients to a node; nil is TCP.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// MinimumLoad is how many operations a second have to be answered: below it the run is
	// void.
	MinimumLoad float64
	// If set, the run continues after Duration until a fault has begun and MinimumOperations operations have been
	// answered since. A short run then checks as much on a slow machine as on a fast one. A run that does not get that
	// far within maxOvertime fails.
	MinimumOperations int64
	// Dir is where the processes have their folders, a temporary one when it is empty. It is
	// removed after a run without findings.
	Dir string
	// Out is the folder for histories and logs of what went wrong; empty keeps none.
	Out string
	// Progress is told in a line how the run goes; may be nil.
	Progress func(line string)
}

// centres is how many data centres there are.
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

// say tells how the run goes.
func (c Config) say(format string, arguments ...any) {
	if c.Progress != nil {
		c.Progress(fmt.Sprintf(format, arguments...))
	}
}

// Default is a run of a minute on three nodes.
func Default(binary string) Config {
	return Config{
		Binary: binary, Nodes: 3, Shards: 4, Replicas: 3, ElectionTimeout: 600 * time.Millisecond, Duration: time.Minute, Seed: 1, Mix: "all",
		Clients: 4, Think: 10 * time.Millisecond, Subjects: 8, MinimumLoad: 50,
	}
}

// Run runs a cluster under faults and judges it. An error means that the run could not
// be carried out; what is wrong with the cluster is in the result.
func Run(ctx context.Context, c Config) (r Result, err error) {
	mix, err := mixOf(c.Mix)
	if err != nil {
		return r, err
	}
	first := c
	first.Binary, first.Bare = cmp.Or(c.Upgraded, c.Binary), c.Bare || c.Mix == mixResize
	err = inLab(ctx, first, "faults", func(l *lab) error {
		mix, err := l.able(mix, c.Mix)
		if err != nil {
			return err
		}
		load := newLoad(l, c)
		faults, err := load.suffer(ctx, plan(mix, c.Duration+c.overtime(), c.Seed))
		if err != nil {
			return err
		}
		r = load.result(faults)
		if c.Mix == mixResize && len(faults) > 0 {
			if r.Resizing = load.resizing(faults[0]); r.Resizing.Failed > 0 {
				load.find(requestsFailed, nil, "%d, although nothing was broken; %s", r.Resizing.Failed, strings.Join(load.failures, "; "))
			}
		}
		load.audit(ctx)
		load.judge(&r)
		r.finish(load)
		l.suspect = len(r.Findings) > 0
		return load.keep(l.dir, &r)
	})
	return r, err
}

// result is what is known when the clients have stopped. The run lasted as long as they were
// at work: to take a fault back may take longer, without clients.
func (l *load) result(faults []Fault) Result {
	c := l.config
	return Result{Nodes: c.Nodes, Seed: c.Seed, Mix: c.Mix, Minimum: c.MinimumLoad, Duration: c.Duration + l.overtime, Answered: l.answered(), Faults: faults}
}

// able leaves out of a mix of several sorts what the binary cannot suffer. A sort that
// was asked for by its own name is not left out.
func (l *lab) able(mix []string, name string) (able []string, err error) {
	for _, sort := range mix {
		lacks := l.can.unable(sort)
		if lacks == "" {
			able = append(able, sort)
		} else if sort == name {
			return nil, fmt.Errorf("%w %s", ErrUnable, lacks)
		}
	}
	return able, nil
}

// suffer runs the clients and the fault schedule concurrently until the run is over.
func (l *load) suffer(ctx context.Context, lanes [2][]planned) (faults []Fault, err error) {
	if err := l.begin(ctx); err != nil {
		return nil, err
	}
	if l.config.Upgraded != "" {
		if err := l.lab.upgrade(ctx, l.config.Binary); err != nil {
			return nil, err
		}
	}
	l.began = time.Now()
	bounded, cancel := context.WithTimeout(ctx, l.config.Duration+l.config.overtime())
	defer cancel()
	var watching errgroup.Group
	if l.config.MinimumOperations > 0 {
		watching.Go(func() error {
			defer cancel()
			return l.awaitProgress(bounded)
		})
	}
	faults, err = l.lab.beside(bounded, lanes, l.began, func() { l.work(bounded) })
	return faults, errors.Join(err, watching.Wait(), ctx.Err())
}

// awaitProgress returns when the run's Duration is over and it has reached MinimumOperations. It records the overtime.
func (l *load) awaitProgress(ctx context.Context) error {
	var beforeFault int64
	for wait(ctx, 50*time.Millisecond) == nil {
		if l.config.Mix != mixNone && l.lab.injected.Load() == 0 {
			beforeFault = l.answered()
		} else if l.answered()-beforeFault >= l.config.MinimumOperations && l.now() >= l.config.Duration {
			l.overtime = l.now() - l.config.Duration
			return nil
		}
	}
	return fmt.Errorf("faults: only %d faults began, and %d operations were answered after the first",
		l.lab.injected.Load(), l.answered()-beforeFault)
}

// begin makes the first subjects.
func (l *load) begin(ctx context.Context) error {
	w := l.newWorker(0)
	defer w.Close()
	for range l.config.Subjects {
		s, ok := w.create(ctx)
		if !ok {
			return errors.New("faults: the cluster is ready and creates nobody")
		}
		l.subjects.add(s, l.config.Subjects, 0)
	}
	return nil
}

// work has the clients work until the context ends, and tells how it goes.
func (l *load) work(ctx context.Context) {
	var working sync.WaitGroup
	count := l.config.Clients * len(l.lab.nodes)
	for number := range count {
		working.Go(func() {
			w := l.newWorker(number)
			defer w.Close()
			for wait(ctx, w.load.config.Think) == nil {
				if rest := w.load.config.Rest; rest != nil {
					rest(w.dice)
				}
				if s := w.load.subjects.pick(w.dice); s != nil {
					w.operate(context.WithoutCancel(ctx), s)
				}
			}
		})
	}
	working.Go(func() { l.newWorker(count).renew(ctx) })
	if l.config.Writes > 0 {
		working.Go(func() { l.writeSteadily(ctx, count+1) })
	}
	for before := int64(0); wait(ctx, reportEvery) == nil; {
		answered := l.answered()
		l.config.say("%v: %d operations answered, %.0f/s now, %d ambiguous, %d people", l.now().Round(time.Second), answered,
			float64(answered-before)/reportEvery.Seconds(), l.counts[kindWrite][ambiguous].Load(), len(l.subjects.everybody()))
		before = answered
	}
	working.Wait()
}

// reportEvery is how often a run says how it goes.
const reportEvery = 5 * time.Second

// judges is how many histories are judged at the same time.
const judges = 2

// judge looks at every subject's history.
func (l *load) judge(r *Result) {
	var mu sync.Mutex
	var judging errgroup.Group
	judging.SetLimit(judges)
	for _, s := range l.subjects.everybody() {
		judging.Go(func() error {
			found := append(judgeValues(s), judgeFreshness(s)...)
			verdict := s.linearizable()
			if verdict == porcupine.Illegal {
				found = append(found, Finding{notLinearizable, s.ordinal, fmt.Sprintf("the first of %d that cannot be is %v", len(s.history()), s.firstWrong())})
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

// keep writes the histories that something was found in, and the nodes' logs.
func (l *load) keep(dir string, r *Result) error {
	if len(r.Findings) == 0 || l.config.Out == "" {
		return nil
	}
	out := filepath.Join(l.config.Out, fmt.Sprintf("%s-%d-nodes-seed-%d", r.Mix, r.Nodes, r.Seed))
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
	for _, n := range l.lab.nodes {
		if n.words != nil {
			kept = append(kept, n.words.settle())
		}
		text, err := os.ReadFile(n.logPath())
		kept = append(kept, err, os.WriteFile(filepath.Join(out, n.id+".log"), text, 0o600))
	}
	everybody := l.subjects.everybody()
	named := map[int]bool{}
	for _, f := range r.Findings {
		if f.Subject >= 0 {
			named[f.Subject] = true
		}
	}
	for ordinal := range named {
		kept = append(kept, everybody[ordinal].keep(out))
	}
	return errors.Join(kept...)
}
