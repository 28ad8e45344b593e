package harness

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"vertebra/bench"
	"vertebra/bench/faults"
	"vertebra/bench/meter"
	"vertebra/bench/profile"
)

// Repair measures how quickly a node recovers, and what the clients of the other nodes see meanwhile. The cluster has
// TLS and tokens, and its last node is the one that recovers. Each program takes these steps, at one rate of requests:
//
//  1. The clients run with all nodes up, which gives their usual latencies.
//  2. The node stops, and its files are copied without Vertebra, which shows what the disk can do.
//  3. The clients run while the node is away. It then returns, and catches up.
//  4. For each of Pacings, the node starts with an empty data directory, and copies its shards. It then
//     finishes its search index.
//
// The clients pause between the steps, so that one step's background work does not count in the next.
type Repair struct {
	// Plan has the cluster, its links, the clients and the duration of step 1. Its people are imported.
	Plan Plan
	// If set, Old is a program that takes the steps first. The cluster is then upgraded to the plan's.
	Old string
	// Share is the clients' rate, as a share of the capacity that they first measure.
	Share float64
	// Away is the length of the absence, and Timeout limits each recovery.
	Away, Timeout time.Duration
	// Pacings has the settings of each replacement. The first also applies while the node catches up, and is the only
	// one for Old.
	Pacings []faults.Pacing
	// Apart gives the recovering node only idle CPU time. Like a node on a machine of its own, it then takes none from
	// the requests at the others.
	Apart bool
}

const (
	// setUpCopyRate applies outside the measurements. It shortens the first copies, and the scrub after each start.
	setUpCopyRate = 1024
	// peopleWithRecords limits the patients who also have pointers, summaries and prescriptions.
	peopleWithRecords = 5000
	// leadingCentre has the shortest round trips to the others.
	leadingCentre = "dc1"
)

// repairRun is the state of one run of [Repair].
type repairRun struct {
	Repair
	lab *faults.Lab
	// node is the one that recovers. It has no clients.
	node  *faults.Node
	stage *Stage
	// rate is the clients' requests a second, once the capacity is known.
	rate float64
	// usualCores is the CPU time a second that the other nodes use while all are up.
	usualCores float64
	// program names the running program in the results.
	program string
	results RepairResults
}

// Measure runs the benchmark. After an error, it returns the results so far.
func (r Repair) Measure(ctx context.Context) (RepairResults, error) {
	callers, err := profile.New()
	if err != nil {
		return nil, err
	}
	load := &r.Plan.Load
	callers.Seed, callers.NationalDensity = load.Seed, load.NationalDensity
	callers.People, callers.Imported = min(load.People, peopleWithRecords), load.People
	load.Profile = callers

	config := r.Plan.Lab
	config.Binary = cmp.Or(r.Old, config.Binary)
	config.Secure, config.Bare, config.CopyRate = true, len(r.Plan.Links) == 0, setUpCopyRate
	config.Import = func(w io.Writer) error { return r.Plan.writePeople(ctx, w, 0, load.People) }
	r.Plan.OnProgress(fmt.Sprintf("importing %d people", load.People))
	run := &repairRun{Repair: r}
	err = faults.WithLab(ctx, config, "repair", func(l *faults.Lab) error {
		run.lab, run.node = l, l.Nodes[len(l.Nodes)-1]
		return errors.Join(run.measurePrograms(ctx), errors.Join(l.Crashes()...))
	})
	return run.results, err
}

func (r *repairRun) measurePrograms(ctx context.Context) error {
	if err := r.prepare(ctx); err != nil {
		return err
	}
	if r.Old == "" {
		return r.measureProgram(ctx, r.Pacings)
	}
	r.program = "old"
	if err := r.measureProgram(ctx, r.Pacings[:1]); err != nil {
		return err
	}
	r.Plan.OnProgress("upgrading")
	if err := r.rest(ctx); err != nil {
		return err
	}
	if err := r.lab.Upgrade(ctx, r.Plan.Lab.Binary); err != nil {
		return err
	}
	r.program = "new"
	return r.measureProgram(ctx, r.Pacings)
}

// prepare registers the callers, loads the other records, and separates the data centres.
func (r *repairRun) prepare(ctx context.Context) error {
	r.Plan.OnProgress("loading their other records")
	first := r.lab.Nodes[0]
	var warning error
	err := bench.Preparation{
		Target:  bench.Target{HTTP: first.HTTP, GRPC: first.GRPC, TLS: first.TLS},
		Profile: r.Plan.Load.Profile,
		Admin: func(ctx context.Context, method, path string, body any) error {
			discard := func(*json.Decoder) error { return nil }
			return first.CallAdmin(ctx, faults.CheckTimeout, method, "/admin/v1/"+path, body, discard)
		},
		Checkpoint: func() error { return nil },
		Warn:       func(err error) { warning = err },
	}.Run(ctx)
	if err := errors.Join(err, warning); err != nil {
		return err
	}
	if len(r.Plan.Links) == 0 {
		return nil
	}
	return r.lab.SetLinks(r.Plan.Links)
}

// rest waits until the cluster is healthy, has its leaders in place, and has finished its background work.
func (r *repairRun) rest(ctx context.Context) error {
	if err := r.lab.SetPacing(ctx, faults.Pacing{CopyRate: setUpCopyRate}); err != nil {
		return err
	}
	if err := r.lab.WaitHealthy(ctx, r.Timeout); err != nil {
		return err
	}
	if len(r.Plan.Links) > 0 {
		if err := r.lab.GatherLeaders(ctx, leadingCentre); err != nil {
			return err
		}
	}
	var servers []meter.Server
	for _, n := range r.lab.Nodes {
		servers = append(servers, meter.Server{Process: n.ProcessID()})
	}
	plan := r.Plan
	plan.Import = true
	return plan.settle(ctx, servers, plan.Load.People)
}

// measureProgram takes all steps with the program that the nodes are running.
func (r *repairRun) measureProgram(ctx context.Context, pacings []faults.Pacing) (err error) {
	if err := r.rest(ctx); err != nil {
		return err
	}
	r.stage, err = Prepare(ctx, r.clientsPlan())
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.stage.Close()) }()
	if err := r.measureUsual(ctx); err != nil {
		return err
	}
	if err := r.measureAbsence(ctx); err != nil {
		return err
	}
	for _, pacing := range pacings {
		if err := r.measureReplacement(ctx, pacing); err != nil {
			return err
		}
	}
	return nil
}

// clientsPlan returns the plan for clients of all nodes but the one that recovers.
func (r *repairRun) clientsPlan() Plan {
	p := r.Plan
	p.TLS, p.Flat, p.Links = r.node.TLS, true, nil
	p.Load.Nonce += uint64(len(r.results)) // each program needs prescriptions of its own
	for _, n := range r.lab.Nodes[:len(r.lab.Nodes)-1] {
		p.Running = append(p.Running, Node{DataCentre: n.DataCentre, HTTP: n.HTTP, GRPC: n.GRPC, process: n.ProcessID()})
	}
	return p
}
