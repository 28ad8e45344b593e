package main

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"vertebra/bench/people"
)

// The workloads.
const (
	workloadRead  = "read"
	workloadWrite = "write"
	// workloadPatch is a FHIR PATCH over HTTP for the systems that have one, and workloadWrite for the others.
	workloadPatch = "patch"
	// workloadFHIRRead is a FHIR read over HTTP for the systems that have one, and workloadRead for the others.
	workloadFHIRRead = "fhir-read"
	workloadTrace    = "trace"
)

// settings configures a comparison.
type settings struct {
	Peers    []string
	Workload string
	Client   clientKind
	Clients  int
	Turns    int
	Seconds  int
	WarmUp   int
	Records  int
	Seed     uint64
	JSON     string

	// Through lists the search paths. If Updates is set, searches are measured again under that many updates per
	// second.
	Through []through
	Updates int
	Wait    bool

	shapes []shape
	// shape, through and updating describe the current measurement.
	shape    shape
	through  through
	updating bool

	// firstWarmUp lengthens the warm-up of each system's first turn. A new process spends up to a fifth of its CPU time
	// on page faults until its heap has stopped growing.
	firstWarmUp time.Duration

	settle time.Duration
	binary string
	shards int
	// pool limits the connections of the handler in front of PostgreSQL.
	pool int
	// If national is set, the patients are generated at national density.
	national bool
	// leases enables Vertebra's read leases.
	leases bool
	// If leads is set, clients send writes directly to the leader.
	leads bool
	// If it has a directory, running replaces the cluster that the comparison would start.
	running runningCluster
}

func (s settings) measure() time.Duration { return time.Duration(s.Seconds) * time.Second }

// warmUp returns how long a turn runs before it is counted. The first turn has the number 0.
func (s settings) warmUp(turn int) time.Duration {
	each := time.Duration(s.WarmUp) * time.Second
	if turn == 0 {
		return max(each, s.firstWarmUp)
	}
	return each
}

// serve runs the server that the arguments select, and exits if it fails. It returns if they select none.
func serve(arguments []string) {
	var err error
	switch {
	case len(arguments) == 3 && arguments[0] == bareFlag:
		err = serveBare(arguments[1], arguments[2])
	case len(arguments) == 4 && arguments[0] == handlerFlag:
		err = serveHandler(arguments[1], arguments[2], arguments[3])
	case len(arguments) == 4 && arguments[0] == standbyHandlerFlag:
		err = serveStandbyHandler(arguments[1], arguments[2], arguments[3])
	case len(arguments) == 2 && arguments[0] == floorFlag:
		err = listenAndServe(arguments[1], "", floorHandler())
	default:
		return
	}
	fmt.Fprintln(os.Stderr, err)
	os.Exit(1)
}

func main() {
	serve(os.Args[1:])
	command, err := commandOf(os.Args[1:])
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := command(ctx); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// commandOf returns the comparison that the arguments select.
func commandOf(arguments []string) (func(context.Context) error, error) {
	if len(arguments) > 0 && arguments[0] == centresCommand {
		s, err := parseCentres(arguments[1:])
		return func(ctx context.Context) error { return compareCentres(ctx, s) }, err
	}
	s, err := parse(arguments)
	return func(ctx context.Context) error { return compare(ctx, s) }, err
}

func parse(arguments []string) (s settings, err error) {
	flags := flag.NewFlagSet("peers", flag.ContinueOnError)
	peers := flags.String("peers", "defaults,etcd,postgres,bare",
		"systems to compare with; defaults is vertebra with its default shards and read leases; "+
			"fhir-read and trace also have postgres-http, postgres-http-async and floor, and patch has postgres-http")
	flags.StringVar(&s.Workload, "workload", workloadRead, "read, write, patch, fhir-read or trace")
	kind := flags.String("client", string(unary), "unary, or stream to batch the operations of vertebra, etcd and postgres")
	flags.IntVar(&s.Clients, "clients", 64, "clients that ask at the same time")
	flags.IntVar(&s.Turns, "turns", 5, "turns of each system; the result is the median")
	flags.IntVar(&s.Seconds, "seconds", 5, "seconds of a turn")
	flags.IntVar(&s.WarmUp, "warm-up", 1, "seconds of a turn before it is counted")
	flags.DurationVar(&s.firstWarmUp, "first-warm-up", 0, "a longer warm-up for each system's first turn, such as 15s")
	flags.IntVar(&s.Records, "records", 10_000, "how many records there are")
	flags.Uint64Var(&s.Seed, "seed", 1, "seed of the data and of the choice among it")
	flags.BoolVar(&s.national, "national-density", false, "2,500 patients share each birth date, and many family names are rare")
	flags.StringVar(&s.JSON, "json", "", "file for the report")
	flags.StringVar(&s.binary, "binary", "", "the program to measure; by default it is built from the folder above")
	flags.BoolVar(&s.leads, "leaders", true, "gRPC clients of vertebra and etcd write to the leader; otherwise each writes to its own node")
	flags.BoolVar(&s.leases, "read-leases", true, "vertebra answers linearizable reads by leases; without them every read is proved, as etcd's are")
	flags.IntVar(&s.shards, "shards", 1, "shards of vertebra, or 0 for its default; the other systems have one log")
	flags.StringVar(&s.running.dir, "running", "", "directory of a running cluster of bench/centres, whose people are read with TLS and tokens")
	flags.Func("node", "ADDRESS=PID of each node of the running cluster", s.running.addNode)
	flags.IntVar(&s.pool, "pool", 32, "connections of the handler in front of postgres, limited to --clients")
	flags.DurationVar(&s.settle, "settle", 5*time.Minute, "longest wait for the duplicate checks that follow the load")
	shapes := flags.String("shapes", "", "only these searches of a trace, such as trace-exact,trace-typo")
	ways := flags.String("through", "api,bounded,index", "what searches of a trace go through: api, bounded (the API with max-age=5), index")
	flags.IntVar(&s.Updates, "updates", 0, "measure searches again while so many people a second are changed")
	flags.BoolVar(&s.Wait, "wait", false, "wait for a line on standard input when all is loaded, so that a busy machine can be left alone from then on")
	if err := flags.Parse(arguments); err != nil {
		return s, err
	}
	s.Peers, s.Client = list(*peers), clientKind(*kind)
	for _, t := range list(*ways) {
		s.Through = append(s.Through, through(t))
	}
	s.shapes, err = traceShapes(list(*shapes))
	if s.Workload != workloadTrace {
		s.shapes, s.Through, s.Updates = []shape{{}}, []through{""}, 0
	}
	return s, errors.Join(err, s.check(flags.Args()))
}

func list(text string) (items []string) {
	for item := range strings.SplitSeq(text, ",") {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}

func (s settings) check(rest []string) error {
	switch {
	case len(rest) > 0:
		return fmt.Errorf("unexpected %q", rest)
	case !slices.Contains([]string{workloadRead, workloadWrite, workloadPatch, workloadFHIRRead, workloadTrace}, s.Workload):
		return fmt.Errorf("--workload %q is not read, write, patch, fhir-read or trace", s.Workload)
	case s.Workload == workloadFHIRRead && s.Client != unary:
		return errors.New("--workload fhir-read needs --client unary")
	case s.running.dir != "" && (s.Workload != workloadFHIRRead || len(s.running.pids) == 0):
		return errors.New("--running needs --node and --workload fhir-read")
	case s.Workload == workloadPatch && (s.Client != unary || s.Records < s.Clients):
		return errors.New("--workload patch needs --client unary, and at least as many records as clients")
	case s.Client != unary && s.Client != streamed:
		return fmt.Errorf("--client %q is not unary or stream", s.Client)
	case s.Clients < 1 || s.Turns < 1 || s.Seconds < 1 || s.WarmUp < 0 || s.Records < 1 || s.Updates < 0 || s.pool < 1:
		return errors.New("--clients, --turns, --seconds, --records and --pool are at least 1")
	}
	for _, t := range s.Through {
		if t != throughAPI && t != throughBounded && t != throughIndex && s.Workload == workloadTrace {
			return fmt.Errorf("--through %q is not api, bounded or index", t)
		}
	}
	_, err := systems(s.Peers, s)
	return err
}

// build builds the shipped program.
func build(ctx context.Context, dir string) (string, error) {
	binary := filepath.Join(dir, "vertebra.bin")
	command := exec.CommandContext(ctx, "sh", "docs/deploy/shipped", "go", "build", "-o", binary, "./cmd/vertebra")
	command.Dir = filepath.Join("..", "..")
	if out, err := command.CombinedOutput(); err != nil {
		return "", fmt.Errorf("building vertebra (run this in bench/peers, or give --binary): %w: %s", err, out)
	}
	return binary, nil
}

func compare(ctx context.Context, s settings) (err error) {
	dir, err := os.MkdirTemp("", "vertebra-peers-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	c := &comparison{say: func(format string, arguments ...any) { fmt.Fprintf(os.Stderr, format+"\n", arguments...) }}
	if s.running.dir != "" {
		if err := s.running.signIn(ctx); err != nil {
			return err
		}
		defer s.running.security.sessions.Close()
		c.data, c.records = s.running.population()
	} else {
		c.data = newData(s.Records, people.New(s.Seed).WithNationalDensity(s.national))
		if s.binary == "" {
			if s.binary, err = build(ctx, dir); err != nil {
				return err
			}
		}
	}
	c.settings = s
	all, err := systems(s.Peers, s)
	if err != nil {
		return err
	}
	running, err := c.start(ctx, all, dir)
	defer func() {
		for _, s := range running {
			err = errors.Join(err, s.stop())
		}
		for _, row := range c.ports {
			err = errors.Join(err, row.Close())
		}
	}()
	if err != nil {
		return err
	}
	if err := c.awaitChecks(ctx, running); err != nil {
		return err
	}
	if s.Wait {
		c.say("loaded; waiting for a line")
		if _, err := bufio.NewReader(os.Stdin).ReadString('\n'); err != nil {
			return err
		}
	}
	r := report{
		Records: len(c.data.keys), TLS: s.running.dir != "", Turns: s.Turns, Seconds: s.Seconds,
		CPUs: runtime.NumCPU(), Started: time.Now().UTC(),
	}
	if err := c.measureAll(ctx, running, &r); err != nil {
		return err
	}
	if err := table(os.Stdout, append(r.Results, r.Shapes...)); err != nil {
		return err
	}
	for _, a := range r.Agreements {
		fmt.Println(a)
	}
	if s.JSON == "" {
		return nil
	}
	return writeJSON(s.JSON, r)
}

// measureAll runs the workload. Traces are measured for every shape and path, with and without concurrent updates.
func (c *comparison) measureAll(ctx context.Context, running []system, r *report) error {
	if c.settings.Workload != workloadTrace {
		return c.measure(ctx, running, &r.Results)
	}
	for _, c.settings.updating = range passes(c.settings.Updates) {
		for _, c.settings.through = range c.settings.Through {
			for _, c.settings.shape = range c.settings.shapes {
				if err := c.compareShape(ctx, c.settings.tracersAmong(running), r); err != nil {
					return fmt.Errorf("%s: %w", c.settings.shape.name, err)
				}
			}
		}
	}
	r.Results = overShapes(throughFirst(r.Shapes, c.settings.Through[0]))
	return nil
}

// passes returns the values of settings.updating to measure.
func passes(updates int) []bool {
	if updates == 0 {
		return []bool{false}
	}
	return []bool{false, true}
}

func (c *comparison) compareShape(ctx context.Context, running []system, r *report) error {
	if !c.settings.updating { // updates make the systems' data diverge
		for _, peer := range running[1:] {
			if _, replays := peer.(*floor); replays {
				continue
			}
			a, err := c.agree(ctx, running[0], peer)
			if err != nil {
				return err
			}
			r.Agreements = append(r.Agreements, a)
			c.say("%v", a)
		}
	}
	return c.measure(ctx, running, &r.Shapes)
}

func (c *comparison) measure(ctx context.Context, running []system, results *[]result) error {
	turns, err := c.run(ctx, running)
	if err != nil {
		return err
	}
	for _, s := range running {
		*results = append(*results, resultOf(s.name(), c.settings, turns[s.name()]))
	}
	return nil
}

// tracersAmong returns the systems that take part in the current measurement of searches.
func (s settings) tracersAmong(all []system) (able []system) {
	for _, one := range all {
		_, ok := one.(tracer)
		switch one.(type) {
		case *postgresHTTP:
			ok = s.through == throughAPI
		case *floor:
			ok = s.through == throughAPI && !s.updating
		}
		if ok {
			able = append(able, one)
		}
	}
	return able
}
