package harness

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"time"

	"vertebra/bench"
	"vertebra/bench/care"
	"vertebra/bench/drive"
	"vertebra/bench/faults"
	"vertebra/bench/meter"
	"vertebra/bench/outcome"
)

// Stage is a loaded cluster together with its clients.
type Stage struct {
	plan     Plan
	measure  time.Duration   // of a phase
	cluster  *faults.Cluster // nil for an existing cluster
	existing []meter.Server  // the nodes of an existing cluster
	load     *bench.LoadGenerator
	clients  []drive.Client
	recorder *outcome.Recorder
	samples  *samples
	began    time.Time
	run      outcome.Run
	// notLocal lists the nodes whose reads were not local at some reading, with repetitions.
	notLocal []string
	// control and controlServer are set if the plan has a ControlRate.
	control       *bench.Control
	controlServer *exec.Cmd
	// If set, signOut ends the sessions of the profile's callers.
	signOut func()
	// progress ticks when a progress message is due.
	progress <-chan time.Time
}

// Prepare starts the plan's cluster, loads people, and connects clients.
func Prepare(ctx context.Context, p Plan) (s *Stage, err error) {
	if p.OnProgress == nil {
		p.OnProgress = func(string) {}
	}
	s = &Stage{plan: p, measure: p.Measure}
	defer func() {
		if err != nil {
			err = errors.Join(err, s.Close())
		}
	}()
	targets, err := s.targets(ctx)
	if err != nil {
		return s, err
	}
	if err := s.startControl(ctx, targets[0]); err != nil {
		return s, err
	}
	s.began, s.progress = time.Now(), time.Tick(progressEvery)
	s.recorder = outcome.NewRecorder(s.began)
	if s.load, err = bench.NewLoadGenerator(targets, p.Load, s.recorder); err != nil {
		return s, err
	}
	if err := s.load.OpenServices(ctx, targets[0]); err != nil {
		return s, err
	}
	s.clients = s.load.Clients()
	s.run = outcome.Run{Environment: p.Environment, Settings: p.settings("vertebra", targets)}
	s.samples = &samples{servers: s.servers, end: make(chan struct{}), cores: make([][]float64, len(s.servers()))}
	s.samples.done.Go(func() { s.samples.sample(s.began) })
	return s, nil
}

// Close closes the clients, and stops the cluster if Prepare started it.
func (s *Stage) Close() (err error) {
	if s.samples != nil {
		close(s.samples.end)
		s.samples.done.Wait()
	}
	s.stopControl()
	if s.load != nil {
		s.load.Close()
	}
	if s.signOut != nil {
		s.signOut()
	}
	if s.cluster != nil {
		err = s.cluster.Stop()
	}
	return err
}

// targets returns the nodes' addresses, after starting and loading a cluster if necessary.
func (s *Stage) targets(ctx context.Context) (targets []bench.Target, err error) {
	if len(s.plan.Running) > 0 {
		return s.connect(ctx)
	}
	lab := s.plan.Lab
	lab.Bare = len(s.plan.Links) == 0 && len(s.plan.Faults) == 0
	if s.plan.Import {
		s.plan.OnProgress(fmt.Sprintf("importing %d people", s.plan.Load.People))
	}
	if s.cluster, err = s.plan.startCluster(ctx, lab); err != nil {
		return nil, err
	}
	for _, n := range nodesOf(s.cluster) {
		targets = append(targets, s.plan.target(n).BehindGateway())
	}
	if err := s.populate(ctx); err != nil || len(s.plan.Links) == 0 {
		return targets, err
	}
	return targets, s.cluster.SetLinks(s.plan.Links)
}

// connect signs in to the running nodes if there is a profile, and checks that they hold the patients.
func (s *Stage) connect(ctx context.Context) (targets []bench.Target, err error) {
	for _, n := range s.plan.Running {
		t := s.plan.target(n)
		if t.Token = s.plan.Token; t.Token == "" {
			t = t.BehindGateway()
		}
		targets = append(targets, t)
		s.existing = append(s.existing, meter.Server{
			Name: n.HTTP, DataCentre: n.DataCentre, Admin: n.Admin, TLS: s.plan.AdminTLS, Process: n.process,
		})
	}
	if s.plan.Load.Listed != nil { // the caller has loaded them
		return targets, nil
	}
	if p := s.plan.Load.Profile; p != nil {
		if s.signOut, err = bench.SignIn(ctx, targets, p); err != nil {
			return nil, err
		}
	}
	s.locate(ctx, targets)
	return targets, bench.Check(ctx, targets[0], s.plan.Load.Population())
}

// populate loads patients, and any other data that the mix needs, into a new cluster.
func (s *Stage) populate(ctx context.Context) error {
	began, mix := time.Now(), s.plan.Load.Mix
	if err := s.plan.loadPeople(ctx, s.cluster, 0, s.plan.Load.People); err != nil {
		return err
	}
	if err := fill(ctx, s.cluster, func(w io.Writer) error { return writeRecords(w, s.plan.Load) }); err != nil {
		return err
	}
	if !s.plan.Import {
		s.plan.OnProgress(fmt.Sprintf("%d people loaded in %v", s.plan.Load.People, time.Since(began).Round(100*time.Millisecond)))
	}
	if mix.NeedsRecords() {
		if err := s.cluster.Permit(ctx, bench.PointerPermission); err != nil {
			return err
		}
	}
	if mix.NeedsMailbox() {
		if err := s.cluster.Subscribe(ctx, bench.Mailbox()); err != nil {
			return err
		}
	}
	return s.plan.settle(ctx, s.servers(), s.plan.Load.People)
}

// largeLoad is the number of patients from which a run waits for the work that follows their load. Smaller runs are
// quick checks, which the wait would make many times longer.
const largeLoad = 5000

// settle waits for the work that follows a load of the given number of patients.
func (p Plan) settle(ctx context.Context, servers []meter.Server, loaded int) error {
	for began := time.Now(); p.Import; { // no checks are left, but the search index may take longer than one wait
		busy := false
		err := awaitIdle(ctx, servers, func(line string) { busy = true; p.OnProgress(line) })
		if err != nil || !busy || time.Since(began) >= p.Settle {
			return err
		}
	}
	if (loaded >= largeLoad || p.Load.Years > 0) && !meter.AwaitDuplicateChecks(ctx, servers, p.Settle) {
		p.OnProgress("duplicate checks may still be running")
	}
	return awaitIdle(ctx, servers, p.OnProgress)
}

// fill loads the lines that write writes.
func fill(ctx context.Context, cluster *faults.Cluster, write func(io.Writer) error) error {
	input, out := io.Pipe()
	go func() { _ = out.CloseWithError(write(out)) }() // the loader reports the error
	summary, err := cluster.Load(ctx, input)
	_ = input.Close()
	if err == nil && summary.Bad > 0 {
		err = fmt.Errorf("%d lines were rejected", summary.Bad)
	}
	if err != nil {
		return fmt.Errorf("harness: loading: %w", err)
	}
	return nil
}

// writeRecords writes the records that the mix needs.
func writeRecords(w io.Writer, c bench.LoadSettings) error {
	buffered, records, generator := bufio.NewWriterSize(w, 1<<18), bench.NewRecords(c.Seed), c.Population().Generator()
	var line []byte
	for i := range c.People {
		line = line[:0]
		if c.Mix.NeedsRecords() {
			var err error
			if line, err = records.AppendPointers(line, i); err != nil {
				return err
			}
			if records.HasSummary(i) {
				line = records.AppendSummary(line, i)
			}
		}
		if c.Mix.NeedsVaccinations() {
			line = care.AppendVaccinations(line, generator.Person(i), care.VaccinationsEach)
		}
		if _, err := buffered.Write(line); err != nil {
			return err
		}
	}
	return buffered.Flush()
}

// paced returns the pacing of a phase. A warm-up uses the phase's initial rate.
func (s *Stage) paced(rate float64, d time.Duration, warmUp bool) drive.Pacing {
	p := drive.Pacing{Seed: s.plan.Load.Seed + uint64(len(s.run.Phases)) + uint64(s.plan.Load.Generator)<<32}
	switch {
	case rate == 0:
		return p
	case s.plan.Load.Mix.Day && !s.plan.Flat && warmUp:
		p.Rate = drive.Steady(drive.Day(rate, s.measure)(0))
	case s.plan.Load.Mix.Day && !s.plan.Flat:
		p.Rate = drive.Day(rate, d)
	default:
		p.Rate = drive.Steady(rate)
	}
	return p
}

// startFaults starts injecting faults in the first phase. The returned function stops them and marks them on the timeline.
func (s *Stage) startFaults(ctx context.Context, began time.Time) func() error {
	if len(s.plan.Faults) == 0 || s.cluster == nil || len(s.run.Phases) > 0 {
		return func() error { return nil }
	}
	ctx, cancel := context.WithCancel(ctx)
	var marks []outcome.FaultMarker
	ended := make(chan error, 1)
	go func() {
		var err error
		marks, err = s.cluster.InjectFaults(ctx, s.plan.Faults, began)
		ended <- err
	}()
	return func() error {
		cancel()
		err := <-ended
		for _, m := range marks {
			m.At, m.Until = m.At+s.recorder.Since(began), m.Until+s.recorder.Since(began)
			s.run.Marks = append(s.run.Marks, m)
		}
		return err
	}
}

func (s *Stage) read(ctx context.Context) (all []meter.Usage) {
	for _, server := range s.servers() {
		usage := server.Read(ctx)
		all = append(all, usage)
		s.notLocal = append(s.notLocal, usage.NotLocal...)
	}
	return all
}

// servers returns the current processes, which change when a fault restarts a node.
func (s *Stage) servers() []meter.Server {
	if s.cluster == nil {
		return s.existing
	}
	return serversOf(s.cluster)
}

func serversOf(cluster *faults.Cluster) (all []meter.Server) {
	for _, place := range cluster.Nodes() {
		all = append(all, meter.Server{Name: place.ID, DataCentre: place.DataCentre, Process: place.Process, Admin: place.Admin})
	}
	return all
}

// Run returns the results so far.
func (s *Stage) Run() outcome.Run {
	now := time.Now()
	r := s.run
	r.Timeline = outcome.Timeline{Operations: s.recorder.Series(now), Servers: s.samples.series()}
	r.Findings = append(r.Findings, findings(r)...)
	r.Findings = append(r.Findings, clockWarnings(s.notLocal)...)
	if s.cluster != nil {
		for _, err := range s.cluster.Crashes() {
			r.Findings = append(r.Findings, err.Error())
		}
	}
	return r
}
