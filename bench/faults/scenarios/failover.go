package scenarios

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"time"

	"vertebra/bench/faults"
	"vertebra/bench/outcome"
	"vertebra/cluster/base"
	"vertebra/lab/diskfault"
)

const (
	// probeEvery is the interval between write attempts on each shard, and so the resolution of the measurement.
	probeEvery = 25 * time.Millisecond
	// probeTimeout bounds one attempt. An attempt that hangs on a paused leader blocks only its own patient, and the
	// next attempt uses another.
	probeTimeout = time.Second
	// probedPerShard is large enough that one patient is always free.
	probedPerShard = int(probeTimeout/probeEvery) + 2
	// outageLimit is how long a shard may take to recover.
	outageLimit = 60 * time.Second
	// diskFaultDelay is how long a node takes to notice a disk fault, for which it polls every 100 ms. An earlier write
	// would end the measurement before the outage began. The wait counts as part of the outage.
	diskFaultDelay = 500 * time.Millisecond
	// outageInterval is the quiet time before each outage.
	outageInterval = 2 * time.Second
)

// ErrOutage is returned if shards do not accept writes again in time.
var ErrOutage = errors.New("faults: shards stay without a leader")

// Outage describes the loss of one leader.
type Outage struct {
	// How is "kill", "stop" or "hang". Node is the failed node, and Led the number of shards that it led.
	How  string `json:"how"`
	Node string `json:"node"`
	Led  int    `json:"led"`
	// Took is the time from the failure until every shard acknowledged a new write through another node. Shards holds
	// that time for each shard.
	Took   time.Duration            `json:"took"`
	Shards map[uint32]time.Duration `json:"shards"`
}

// Failover repeatedly fails the node that leads most shards, and measures how long writes are unavailable. how is
// "kill", "stop", or "hang" for a hung disk. It calls report after each outage.
func Failover(ctx context.Context, c faults.Config, how string, times int, report func(Outage)) (outages Outages, err error) {
	err = faults.WithLab(ctx, c, "failover", func(l *faults.Lab) error {
		f := &failover{load: faults.NewWorkload(l, c), how: how, dice: rand.New(rand.NewPCG(c.Seed, 3)), shards: map[uint32][]*probe{}}
		if err := f.populate(ctx); err != nil {
			return err
		}
		for range times {
			outage, err := f.lose(ctx)
			if err != nil {
				return err
			}
			report(outage)
			outages = append(outages, outage)
		}
		return nil
	})
	return outages, err
}

// failover is the state of one run of [Failover].
type failover struct {
	load   *faults.Workload
	how    string
	dice   *rand.Rand
	shards map[uint32][]*probe
}

// probe is a patient that is written to test whether its shard accepts writes.
type probe struct {
	subject *faults.Subject
	busy    sync.Mutex
	// unsure is set if the last attempt failed, so that the version must be read first.
	unsure bool
}

// populate creates patients until each shard has enough.
func (f *failover) populate(ctx context.Context) error {
	w := f.load.NewWorker(0)
	defer w.Close()
	limit := 20 * probedPerShard * f.load.Config.Shards
	for range limit {
		short := false
		for _, probes := range f.shards {
			short = short || len(probes) < probedPerShard
		}
		if len(f.shards) == f.load.Config.Shards && !short {
			return nil
		}
		s, ok := w.Create(ctx)
		if !ok {
			return errors.New("faults: the cluster is ready but cannot create a patient")
		}
		shard, err := shardOf(s.Newest().Position, f.load.Config.Shards)
		if err != nil {
			return err
		}
		f.shards[shard] = append(f.shards[shard], &probe{subject: s})
	}
	return fmt.Errorf("faults: %d subjects do not fill %d shards", limit, f.load.Config.Shards)
}

// shardOf returns the shard that a write's position refers to.
func shardOf(position string, shards int) (uint32, error) {
	p, err := base.ParsePosition(position)
	if err != nil {
		return 0, err
	}
	for shard := 1; shard <= shards; shard++ {
		if p.Of(base.ShardID(shard)).Index > 0 {
			return uint32(shard), nil
		}
	}
	return 0, errors.New("faults: a position of no shard")
}

// lose fails a leader, measures the outage and heals the node.
func (f *failover) lose(ctx context.Context) (o Outage, err error) {
	if err := faults.Sleep(ctx, outageInterval); err != nil {
		return o, err
	}
	leads := f.load.Lab.Leaders(ctx)
	victim := slices.MaxFunc(f.load.Lab.Nodes, func(a, b *faults.Node) int { return leads[a] - leads[b] })
	o = Outage{How: f.how, Node: victim.ID, Led: leads[victim], Shards: map[uint32]time.Duration{}}
	began := time.Now()
	switch f.how {
	case "stop":
		err = victim.Pause()
	case "hang":
		err = errors.Join(victim.SetDisk(diskfault.Faults{Hangs: true}), faults.Sleep(ctx, diskFaultDelay))
	default:
		victim.Kill()
	}
	if err != nil {
		return o, err
	}
	err = f.measure(ctx, victim, began, &o)
	return o, errors.Join(err, victim.SetDisk(diskfault.Faults{}), victim.Resume(), f.load.Lab.StartAll(ctx))
}

// measure waits until every shard has acknowledged a write.
func (f *failover) measure(ctx context.Context, victim *faults.Node, began time.Time, o *Outage) error {
	ctx, cancel := context.WithTimeout(ctx, outageLimit)
	defer cancel()
	var mu sync.Mutex
	var measuring sync.WaitGroup
	for shard, probes := range f.shards {
		seed := f.dice.Uint64()
		measuring.Go(func() {
			at, ok := f.firstWrite(ctx, victim, probes, rand.New(rand.NewPCG(seed, 4)))
			mu.Lock()
			defer mu.Unlock()
			if ok {
				o.Shards[shard] = at.Sub(began)
				o.Took = max(o.Took, at.Sub(began))
			}
		})
	}
	measuring.Wait()
	if len(o.Shards) < len(f.shards) {
		return fmt.Errorf("%w: %d of %d", ErrOutage, len(f.shards)-len(o.Shards), len(f.shards))
	}
	return nil
}

// firstWrite starts overlapping writes until one is acknowledged, and returns the time of that acknowledgement.
func (f *failover) firstWrite(ctx context.Context, victim *faults.Node, probes []*probe, dice *rand.Rand) (at time.Time, ok bool) {
	ctx, cancel := context.WithCancel(ctx)
	var trying sync.WaitGroup
	defer trying.Wait()
	defer cancel()
	acknowledged := make(chan time.Time, 1)
	for next := 0; ; next++ {
		p, nodes := probes[next%len(probes)], f.load.Lab.Nodes
		through := nodes[dice.IntN(len(nodes))]
		for through == victim && len(nodes) > 1 {
			through = nodes[dice.IntN(len(nodes))]
		}
		trying.Go(func() {
			if p.try(ctx, f.load, through) {
				select {
				case acknowledged <- time.Now():
				default: // another was first
				}
			}
		})
		pause := time.NewTimer(probeEvery)
		select {
		case at := <-acknowledged:
			pause.Stop()
			return at, true
		case <-pause.C:
		case <-ctx.Done():
			return at, false
		}
	}
}

// try makes one write attempt through a node.
func (p *probe) try(ctx context.Context, l *faults.Workload, through *faults.Node) bool {
	if !p.busy.TryLock() {
		return false
	}
	defer p.busy.Unlock()
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	c := faults.NewClient(faults.RequestTimeout)
	defer c.Close()
	if p.unsure {
		a, _ := c.SendTo(ctx, through, faults.ReadRequest(p.subject))
		if a.Status != http.StatusOK {
			return false
		}
		p.subject.Observe(faults.State{Version: a.Version()})
	}
	a, _ := c.SendTo(ctx, through, faults.WriteRequest(p.subject, p.subject.Newest().Version, l.Names.Name()))
	p.unsure = a.Status != http.StatusOK
	if !p.unsure {
		p.subject.Observe(faults.State{Version: a.Version()})
	}
	return !p.unsure
}

// String describes an outage in a line.
func (o Outage) String() string {
	return fmt.Sprintf("%s %s, which led %d: %v", o.How, o.Node, o.Led, o.Took.Round(time.Millisecond))
}

// Outages is the result of [Failover].
type Outages []Outage

// Wrong implements [faults.Report]. There is no threshold for the length of an outage.
func (outages Outages) Wrong() string { return "" }

// WriteText writes the median, p99 and maximum. With fewer than 100 outages, p99 is the maximum.
func (outages Outages) WriteText(w io.Writer) error {
	if len(outages) == 0 {
		return nil
	}
	took := make([]time.Duration, len(outages))
	for i, o := range outages {
		took[i] = o.Took
	}
	_, err := fmt.Fprintf(w, "%d times: median %v, longest %v\n", len(took),
		outcome.Median(took).Round(time.Millisecond), slices.Max(took).Round(time.Millisecond))
	return err
}
