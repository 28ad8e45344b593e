package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"vertebra/bench/people"
	"vertebra/lab/freeport"
	"vertebra/lab/launch"
	"vertebra/lab/wan"
)

// centresCommand is the first argument of a comparison across data centres.
const centresCommand = "centres"

// centresSettings configures a comparison across data centres.
type centresSettings struct {
	systems []string
	records int
	seed    uint64
	// rate is the number of requests per second that the open loop offers in all data centres together.
	rate int
	// warmUp, measure and loss are the durations of their phases.
	warmUp, measure, loss time.Duration
	// settle limits each wait for Vertebra's background work.
	settle       time.Duration
	binary, json string
}

func parseCentres(arguments []string) (s centresSettings, err error) {
	flags := flag.NewFlagSet("peers "+centresCommand, flag.ContinueOnError)
	systems := flags.String("systems", "vertebra,etcd,postgres-primary,postgres-standbys-http,postgres-standbys",
		"systems, in order")
	quick := flags.Bool("quick", false, "make the other defaults small, for a smoke test whose figures mean nothing")
	flags.IntVar(&s.records, "records", 10_000, "number of patients")
	flags.Uint64Var(&s.seed, "seed", 1, "seed of the patients and of the requests")
	flags.IntVar(&s.rate, "rate", 150, "requests per second in all data centres together")
	flags.DurationVar(&s.warmUp, "warm-up", 3*time.Second, "time before the open loop is counted")
	flags.DurationVar(&s.measure, "measure", 40*time.Second, "duration of the open loop")
	flags.DurationVar(&s.loss, "loss", 7*time.Second, "how long a data centre or a link stays lost; 0 skips the losses")
	flags.DurationVar(&s.settle, "settle", 5*time.Minute, "longest wait for each of vertebra's background tasks")
	flags.StringVar(&s.binary, "binary", "", "the program to measure; by default it is built from the repository")
	flags.StringVar(&s.json, "json", "", "file for the report")
	if err := flags.Parse(arguments); err != nil {
		return s, err
	}
	if *quick {
		s.records, s.settle = 500, time.Second
		s.warmUp, s.measure, s.loss = time.Second/2, 3*time.Second, 5*time.Second
		_ = flags.Parse(arguments) // restores the explicit flags, which are known to be valid
	}
	s.systems = list(*systems)
	return s, s.check(flags.Args())
}

func (s centresSettings) check(rest []string) error {
	switch {
	case len(rest) > 0:
		return fmt.Errorf("unexpected %q", rest)
	case len(s.systems) == 0:
		return errors.New("--systems names no system")
	case s.records <= 0 || s.rate <= 0 || s.measure <= 0:
		return errors.New("--records, --rate and --measure must be positive")
	case s.warmUp < 0 || s.settle < 0:
		return errors.New("--warm-up and --settle must not be negative")
	case s.loss != 0 && s.loss <= recoveredFor:
		return fmt.Errorf("--loss must be 0 or above %v", recoveredFor)
	}
	_, err := s.deployments()
	return err
}

func (s centresSettings) deployments() (all []deployment, err error) {
	for _, name := range s.systems {
		switch name {
		case "vertebra":
			all = append(all, &vertebraCentres{
				vertebra: vertebra{binary: s.binary, defaults: true, isServed: true}, settle: s.settle,
			})
		case "etcd":
			all = append(all, &etcdCentres{})
		case "postgres-primary":
			all = append(all, &postgresCentres{})
		case "postgres-standbys":
			all = append(all, &postgresCentres{readsLocally: true})
		case "postgres-standbys-http":
			all = append(all, &postgresHTTPCentres{postgresCentres: postgresCentres{readsLocally: true}})
		default:
			return nil, fmt.Errorf("there is no system %q; there are vertebra, etcd, postgres-primary, "+
				"postgres-standbys and postgres-standbys-http", name)
		}
	}
	return all, nil
}

// deployment is a system with one member in each data centre. Data centres are numbered from 0.
type deployment interface {
	// describe returns the system's name in the report, and its configuration in a few lines of Markdown.
	describe() (title, configuration string)
	// deploy starts the members behind the links, or returns errMissing if the system is not installed.
	deploy(ctx context.Context, dir string, addresses []string, l links) error
	// load stores the record of every patient.
	load(ctx context.Context, d data, record func(i int) []byte) error
	// placeLeaders brings the leaders to their best data centres, and returns where they are.
	placeLeaders(ctx context.Context) (string, error)
	// open returns the client of a data centre.
	open(ctx context.Context, centre int) (site, error)
	// setCuts replaces the cuts of the links.
	setCuts(cuts []wan.CutRule) error
	// servers returns the server process of each data centre.
	servers() []*launch.Process
	// stop ends whatever deploy started, even if it failed.
	stop() error
}

// site is the client of one data centre. Its functions are safe for concurrent use, except for close.
type site struct {
	read  func(ctx context.Context, key string) ([]byte, error)
	write func(ctx context.Context, key string, value []byte) error
	// search is nil if the system cannot search.
	search func(ctx context.Context, query url.Values) ([]string, error)
	close  func()
}

// centresRun is a comparison across data centres. It measures one system at a time:
//
//  1. Start the members behind the simulated links, load the patients and place the leaders.
//  2. Run an open loop, equally in each data centre, and record the latencies. The default rate is low, so that requests
//     seldom wait for the cores that all members share.
//  3. Lose and restore, in turn, the farthest data centre, its link to the leaders, and the leaders' data centre.
type centresRun struct {
	centresSettings
	data  data
	links links
}

// compareCentres prints the report. If a system fails, it still measures and reports the others.
func compareCentres(ctx context.Context, s centresSettings) (err error) {
	dir, err := os.MkdirTemp("", "vertebra-peers-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if s.binary == "" {
		s.binary, err = build(ctx, dir)
	} else {
		s.binary, err = filepath.Abs(s.binary)
	}
	if err != nil {
		return err
	}
	all, err := s.deployments()
	if err != nil {
		return err
	}
	c := &centresRun{centresSettings: s, data: newData(s.records, people.New(s.seed))}
	if c.links, err = newLinks(); err != nil {
		return err
	}
	r := centresReport{
		Records: s.records, LossSeconds: s.loss.Seconds(), Links: c.links.String(),
		CPUs: runtime.NumCPU(), Started: time.Now().UTC(),
	}
	for i, d := range all {
		result, failed := c.measureSystem(ctx, d, filepath.Join(dir, fmt.Sprint(s.systems[i], i)))
		result.System, result.Configuration = d.describe()
		result.Linearizable = !strings.HasPrefix(s.systems[i], "postgres-standbys")
		if failed != nil {
			result.Error = failed.Error()
		}
		if failed != nil && !errors.Is(failed, errMissing) {
			err = errors.Join(err, fmt.Errorf("%s: %w", s.systems[i], failed))
		}
		r.Systems = append(r.Systems, result)
		if ctx.Err() != nil {
			break
		}
	}
	fmt.Print(r.markdown())
	if s.json != "" {
		err = errors.Join(err, writeJSON(s.json, r))
	}
	return err
}

// measureSystem starts a system, measures it and stops it. After an error it returns the results so far.
func (c *centresRun) measureSystem(ctx context.Context, d deployment, dir string) (r centresResult, err error) {
	title, _ := d.describe()
	began := time.Now()
	say := func(phase string) {
		fmt.Fprintf(os.Stderr, "%s, %.0f s: %s\n", title, time.Since(began).Seconds(), phase)
	}
	if err := os.Mkdir(dir, 0o755); err != nil {
		return r, err
	}
	row, err := freeport.Reserve(freeport.Most)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, d.stop(), row.Close()) }()
	say("starting")
	if err := d.deploy(ctx, dir, row.Addresses(), c.links); err != nil {
		return r, err
	}
	say("loading")
	w, err := newCentresWorkload(c.data, c.seed)
	if err != nil {
		return r, err
	}
	if err := d.load(ctx, c.data, w.initial); err != nil {
		return r, err
	}
	for centre := range voters {
		s, err := d.open(ctx, centre)
		if err != nil {
			return r, err
		}
		defer s.close()
		w.sites = append(w.sites, s)
	}
	say("measuring the latencies")
	if err := c.measureLatencies(ctx, d, w, &r); err != nil || c.loss == 0 {
		return r, err
	}
	for _, lost := range []outage{frozenCentre(d, farthestCentre), cutLink(d), frozenCentre(d, bestCentre)} {
		say("losing " + lost.name)
		losses, err := c.measureLoss(ctx, d, w, lost)
		r.Losses = append(r.Losses, losses...)
		if err != nil {
			return r, err
		}
	}
	say("stopping")
	return r, nil
}

// measureLatencies runs the open loop once the servers are at rest.
func (c *centresRun) measureLatencies(ctx context.Context, d deployment, w *centresWorkload, r *centresResult) error {
	cpuUntilIdle(ctx, pidsOf(d.servers()))
	leaders, err := d.placeLeaders(ctx)
	if err != nil {
		return err
	}
	r.Offered = float64(c.rate)
	latencies := w.offer(ctx, r.Offered, c.warmUp, c.measure)
	if err := errors.Join(ctx.Err(), checkDelayed(latencies, c.links.shortestRoundTrip())); err != nil {
		return err
	}
	r.Leaders, r.Seconds, r.Latencies = leaders, c.measure.Seconds(), latencies
	return nil
}

// checkDelayed returns an error if writes were faster than any round trip, which means that they were not replicated
// over the simulated links.
func checkDelayed(latencies []latency, roundTrip time.Duration) error {
	for _, l := range latencies {
		if l.Kind == kindWrite && l.P50 < milliseconds(roundTrip) {
			return fmt.Errorf("writes in %s took %.1f ms, less than the shortest round trip", l.Centre, l.P50)
		}
	}
	return nil
}
