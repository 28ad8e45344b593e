package harness

import (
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
// TLS and tokens, and its last node is the one that recovers. It takes these steps, at one rate of requests:
//
//  1. The clients run with all nodes up, which gives their usual latencies.
//  2. The node stops, and its files are copied without Vertebra, which shows what the disk can do.
//  3. The clients run while the node is away. It then returns, and catches up.
//  4. In each turn and for each of Pacings, the node starts with an empty data directory, and copies its shards. In the
//     last turn, the clients continue until it has finished its search index.
//
// The clients pause between the steps, so that one step's background work does not count in the next.
type Repair struct {
	// Plan has the cluster, its links, the clients and the duration of step 1. Its people are imported.
	Plan Plan
	// If set, Old is a program that runs a second cluster with the same people. The two clusters take each step one after
	// the other, so that a change in the machine's speed affects both.
	Old string
	// Share is the clients' rate, as a share of the capacity that they first measure.
	Share float64
	// Away is the length of the absence, and Timeout limits each recovery.
	Away, Timeout time.Duration
	// Pacings has the settings of each replacement. The first also applies while the node catches up, and is the only
	// one for Old.
	Pacings []faults.Pacing
	// Turns is the number of replacements with each of Pacings. It must be positive.
	Turns int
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

// repairSide is one program's cluster in a run of [Repair]. Its copy of the settings names that program.
type repairSide struct {
	Repair
	*repairRun
	// program names the side in the results.
	program string
	lab     *faults.Lab
	// node is the one that recovers. It has no clients.
	node  *faults.Node
	stage *Stage
	// usualCores is the CPU time a second that the other nodes use while all are up.
	usualCores float64
}

// repairRun is the state that the sides share.
type repairRun struct {
	// rate is the clients' requests a second, once the capacity is known.
	rate    float64
	results RepairResults
}

// Measure runs the benchmark. After an error, it returns the results so far.
func (r Repair) Measure(ctx context.Context) (RepairResults, error) {
	run := new(repairRun)
	own := &repairSide{Repair: r, repairRun: run}
	if r.Old == "" {
		err := own.withCluster(ctx, func() error { return r.measureSides(ctx, own) })
		return run.results, err
	}
	own.program = "new"
	old := &repairSide{Repair: r, repairRun: run, program: "old"}
	old.Plan.Lab.Binary, old.Pacings = r.Old, r.Pacings[:1]
	err := old.withCluster(ctx, func() error {
		return own.withCluster(ctx, func() error { return r.measureSides(ctx, old, own) })
	})
	return run.results, err
}

// measureSides takes each step with one side after the other. A side is at rest whenever it is not its turn.
func (r Repair) measureSides(ctx context.Context, sides ...*repairSide) error {
	for _, side := range sides {
		if err := side.measureUsual(ctx); err != nil {
			return err
		}
	}
	for _, side := range sides {
		if err := side.measureAbsence(ctx); err != nil {
			return err
		}
	}
	for turn := 1; turn <= r.Turns; turn++ {
		for _, side := range sides {
			for _, pacing := range side.Pacings {
				if err := side.measureReplacement(ctx, pacing, turn == r.Turns); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// withCluster starts and fills the side's cluster, connects its clients, calls measure and stops the cluster.
func (r *repairSide) withCluster(ctx context.Context, measure func() error) error {
	callers, err := profile.New()
	if err != nil {
		return err
	}
	load := &r.Plan.Load
	callers.Seed, callers.NationalDensity = load.Seed, load.NationalDensity
	callers.People, callers.Imported = min(load.People, peopleWithRecords), load.People
	load.Profile = callers

	config := r.Plan.Lab
	config.Secure, config.Bare, config.CopyRate = true, len(r.Plan.Links) == 0, setUpCopyRate
	// Nodes would take delays that begin later for queues, and would not raise the rate of a copy.
	config.Links = r.Plan.Links
	config.Import = func(w io.Writer) error { return r.Plan.writePeople(ctx, w, 0, load.People) }
	r.Plan.OnProgress(fmt.Sprintf("importing %d people", load.People))
	return faults.WithLab(ctx, config, "repair", func(l *faults.Lab) error {
		r.lab, r.node = l, l.Nodes[len(l.Nodes)-1]
		return errors.Join(r.withClients(ctx, measure), errors.Join(l.Crashes()...))
	})
}

// withClients prepares the cluster for its clients, and calls measure while they are connected.
func (r *repairSide) withClients(ctx context.Context, measure func() error) (err error) {
	if err := r.prepare(ctx); err != nil {
		return err
	}
	if err := r.rest(ctx); err != nil {
		return err
	}
	r.stage, err = Prepare(ctx, r.clientsPlan())
	if err != nil {
		return err
	}
	return errors.Join(measure(), r.stage.Close())
}

// prepare registers the callers and loads the other records.
func (r *repairSide) prepare(ctx context.Context) error {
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
	return errors.Join(err, warning)
}

// rest waits until the cluster is healthy, has its leaders in place, and has finished its background work.
func (r *repairSide) rest(ctx context.Context) error {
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

// clientsPlan returns the plan for clients of all nodes but the one that recovers.
func (r *repairSide) clientsPlan() Plan {
	p := r.Plan
	p.TLS, p.Flat, p.Links = r.node.TLS, true, nil
	for _, n := range r.lab.Nodes[:len(r.lab.Nodes)-1] {
		p.Running = append(p.Running, Node{DataCentre: n.DataCentre, HTTP: n.HTTP, GRPC: n.GRPC, process: n.ProcessID()})
	}
	return p
}
