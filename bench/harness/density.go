package harness

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/bench"
	"vertebra/bench/call"
	"vertebra/bench/faults"
	"vertebra/bench/meter"
	"vertebra/bench/outcome"
)

// Density configures a benchmark that compares populations. Each has a node of its own, because they may use the same
// NHS numbers, and only one node has work at a time.
//
//  1. Each node in turn loads its patients and some duplicates, and completes its duplicate checks.
//  2. The nodes serve each kind of search in alternating turns.
//  3. Each node serves reads, first alone and then during a burst of expensive searches.
//
// Reads are an open loop at one rate throughout. They accompany only a part of the load and of the checks, because
// background work slows down while requests arrive.
type Density struct {
	// Plan is the base plan. Measure limits each period of reads, and Settle the wait for the duplicate checks.
	Plan Plan
	// Populations must not be empty. The first is the control.
	Populations []NamedPopulation
	// Duplicates is the number of duplicates to add to each population.
	Duplicates int
	// ReadShare is the read rate as a share of the control's capacity.
	ReadShare float64
	// Each kind of search runs Turns times on each node, for Turn each time.
	Turns int
	Turn  time.Duration
}

// NamedPopulation is a population of at least [MinDensityPeople] patients, with its name in the report.
type NamedPopulation struct {
	Name   string
	People Population
}

// MinDensityPeople is the size of the smallest population, which has enough names for searches that never repeat one.
const MinDensityPeople = 1000

// The numbers of clients for each kind of request.
const readClients, searchClients, burstClients = 32, 4, 64

// densityNode is the node of one population.
type densityNode struct {
	plan    Plan
	cluster *faults.Cluster
	people  Population
	// stages lists all sets of clients. reader is the one that reads by NHS number.
	stages []*Stage
	reader *Stage
	result DensityResult
}

// Measure runs the benchmark. On error it returns the results so far.
func (d Density) Measure(ctx context.Context) (results DensityResults, err error) {
	var nodes []*densityNode
	defer func() {
		for _, n := range nodes {
			for _, stage := range n.stages {
				err = errors.Join(err, stage.Close())
			}
			results, err = append(results, n.result), errors.Join(err, n.cluster.Stop())
		}
	}()
	d.Plan.Lab.Nodes, d.Plan.Lab.Replicas, d.Plan.Lab.Bare = 1, 1, true
	for _, p := range d.Populations {
		n := &densityNode{plan: d.Plan, people: p.People}
		n.plan.OnProgress = func(line string) { d.Plan.OnProgress(p.Name + ": " + line) }
		n.result = DensityResult{Name: p.Name, People: len(p.People), PerBirthDate: p.People.perBirthDate()}
		if n.cluster, err = faults.StartCluster(ctx, d.Plan.Lab); err != nil {
			return nil, err
		}
		nodes = append(nodes, n)
		n.result.ReadRate = nodes[0].result.ReadRate
		if err := d.populate(ctx, n); err != nil {
			return nil, fmt.Errorf("%s: %w", p.Name, err)
		}
	}
	for _, search := range densitySearches() {
		if err := d.compareSearch(ctx, nodes, search); err != nil {
			return nil, fmt.Errorf("%s: %w", search.title, err)
		}
	}
	for _, n := range nodes {
		if err := n.measureBurst(ctx); err != nil {
			return nil, fmt.Errorf("%s: %w", n.result.Name, err)
		}
	}
	return nil, nil
}

// populate measures the load and the duplicate checks. It first loads a few patients for the reads to request.
func (d Density) populate(ctx context.Context, n *densityNode) (err error) {
	r, readable, servers := &n.result, n.people[:len(n.people)/50], serversOf(n.cluster)
	if err := fill(ctx, n.cluster, readable.write); err != nil {
		return err
	}
	if n.reader, err = n.connect(ctx, "reads", readClients, readable); err != nil {
		return err
	}
	if r.ReadRate == 0 {
		if r.ReadRate, err = n.reader.Calibrate(ctx, d.ReadShare, d.Plan.Measure/4); err != nil {
			return err
		}
	}
	originals, copies := n.people.duplicates(d.Duplicates)
	rest := slices.Concat(n.people[len(readable):], copies)
	before, began := servers[0].Read(ctx), time.Now()
	r.DuringLoad, err = n.readDuring(ctx, func(startReads func()) error {
		defer func() { r.Load = time.Since(began) }()
		return fill(ctx, n.cluster, func(w io.Writer) error {
			err := rest[:len(rest)/2].write(w)
			startReads()
			return errors.Join(err, rest[len(rest)/2:].write(w))
		})
	})
	if err != nil {
		return err
	}
	n.plan.OnProgress(fmt.Sprintf("loaded in %v", r.Load.Round(100*time.Millisecond)))
	r.DuringChecks, err = n.readDuring(ctx, func(startReads func()) error {
		if !meter.WatchDuplicateChecks(ctx, servers, d.Plan.Settle, startReads) {
			return errors.Join(ctx.Err(), fmt.Errorf("the duplicate checks did not complete within %v", d.Plan.Settle))
		}
		r.Checked, r.CPU = time.Since(began), servers[0].Read(ctx).CPUBefore-before.CPU
		return nil
	})
	if err != nil {
		return err
	}
	n.plan.OnProgress(fmt.Sprintf("checked after %v, with %v of CPU", r.Checked.Round(time.Second), r.CPU.Round(time.Second)))
	r.Planted = len(copies)
	if r.Flagged, err = countFlagged(ctx, n.cluster.Nodes()[0].HTTP, originals, copies); err != nil {
		return err
	}
	return awaitIdle(ctx, servers, n.plan.OnProgress)
}

// connect creates clients that run a workload on the given patients.
func (n *densityNode) connect(ctx context.Context, workload string, clients int, patients Population) (s *Stage, err error) {
	p := n.plan
	p.Running, p.OnProgress = nodesOf(n.cluster), nil
	p.Load.Clients, p.Load.People, p.Load.Listed = clients, len(patients), patients
	if p.Load.Mix, err = bench.LookupMix(workload); err != nil {
		return nil, err
	}
	if s, err = Prepare(ctx, p); err == nil {
		n.stages = append(n.stages, s)
	}
	return s, err
}

// readDuring runs work, and measures reads from its first call of startReads until it returns or the plan's time is up.
// The phase is empty if work never calls startReads.
func (n *densityNode) readDuring(ctx context.Context, work func(startReads func()) error) (phase outcome.Phase, err error) {
	working, done := context.WithCancel(ctx)
	started := make(chan struct{})
	var reading sync.WaitGroup
	reading.Go(func() {
		select {
		case <-started:
			in := interval{names: []string{"reads"}, rate: n.result.ReadRate, length: n.plan.Measure, until: working}
			phase, err = n.reader.runInterval(ctx, in)
		case <-working.Done():
		}
	})
	workErr := work(sync.OnceFunc(func() { close(started) }))
	done()
	reading.Wait()
	return phase, errors.Join(workErr, err)
}

// countFlagged returns the number of pairs in which both records are flagged as possible duplicates.
func countFlagged(ctx context.Context, address string, originals, copies Population) (pairs int, err error) {
	client := call.NewClient(bench.Target{}.BehindGateway().Header, time.Minute)
	defer client.Close()
	for i := range originals {
		both := true
		for _, p := range (Population{originals[i], copies[i]}) {
			resp, err := client.Send(ctx, address, call.New(http.MethodGet, "/data-quality/v1/Patient/"+string(p.Number)))
			if resp.Status != http.StatusOK {
				return pairs, errors.Join(err, fmt.Errorf("cannot read a patient's data-quality issues: status %d", resp.Status))
			}
			both = both && gjson.GetBytes(resp.Body, `issues.#(code=="possible-duplicate")`).Exists()
		}
		if both {
			pairs++
		}
	}
	return pairs, nil
}

// densitySearch is a kind of search whose cost is compared.
type densitySearch struct {
	title, workload string
	frequentNames   bool
}

func densitySearches() []densitySearch {
	return []densitySearch{
		{"exact search", "trace-exact", false},
		{"fuzzy search for a new misspelling", "trace-unseen", false},
		{"fuzzy search for a common name", "trace-typo", true},
	}
}

// compareSearch measures one kind of search in a closed loop, rotating the order of the nodes in each turn.
func (d Density) compareSearch(ctx context.Context, nodes []*densityNode, search densitySearch) (err error) {
	d.Plan.OnProgress(search.title)
	stages := make([]*Stage, len(nodes))
	for i, n := range nodes {
		patients := n.people
		if search.frequentNames {
			patients = patients.withFrequentNames()
		}
		if stages[i], err = n.connect(ctx, search.workload, searchClients, patients); err != nil {
			return err
		}
	}
	for turn := range d.Turns {
		for i := range stages {
			in := interval{names: []string{search.title}, length: d.Turn}
			if _, err := stages[(i+turn)%len(stages)].runInterval(ctx, in); err != nil {
				return err
			}
		}
	}
	for i, n := range nodes {
		n.result.Searches = append(n.result.Searches, stages[i].run.Phases...)
	}
	return nil
}

// measureBurst measures reads on the idle node, and then beside a closed loop of expensive searches.
func (n *densityNode) measureBurst(ctx context.Context) error {
	n.plan.OnProgress("reads, alone and during a burst of searches")
	searcher, err := n.connect(ctx, "trace-any-age", burstClients, n.people.withFrequentNames())
	if err != nil {
		return err
	}
	if err := awaitIdle(ctx, serversOf(n.cluster), n.plan.OnProgress); err != nil {
		return err
	}
	if n.result.Quiet, err = n.reader.RunPhase(ctx, "reads", n.result.ReadRate); err != nil {
		return err
	}
	n.result.DuringBurst, err = n.readDuring(ctx, func(startReads func()) (err error) {
		startReads()
		n.result.Burst, err = searcher.RunPhase(ctx, "burst", 0)
		return err
	})
	return err
}
