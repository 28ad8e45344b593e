package benchcmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"vertebra/api/server/release"
	"vertebra/bench"
	faultlab "vertebra/bench/faults"
	"vertebra/bench/faults/scenarios"
	"vertebra/bench/harness"
	"vertebra/bench/outcome"
	"vertebra/cmd/vertebra/cli"
)

// runSettings holds the settings of bench run. bench compare embeds them.
type runSettings struct {
	Workload string        `koanf:"workload"`
	Client   string        `koanf:"client"`
	Clients  int           `koanf:"clients"`
	Rate     float64       `koanf:"rate"`
	Share    float64       `koanf:"capacity-share"`
	Steps    []string      `koanf:"steps"`
	Search   bool          `koanf:"search"`
	Reads    time.Duration `koanf:"p99-reads"`
	Writes   time.Duration `koanf:"p99-writes"`
	Flat     bool          `koanf:"flat"`
	Batch    int           `koanf:"batch"`
	Uniform  bool          `koanf:"uniform"`
	MaxAge   time.Duration `koanf:"max-age"`
	People   int           `koanf:"people"`
	Seed     uint64        `koanf:"seed"`
	National bool          `koanf:"national-density"`
	Years    int           `koanf:"years"`
	WarmUp   time.Duration `koanf:"warm-up"`
	Settle   time.Duration `koanf:"settle"`
	Import   bool          `koanf:"import"`
	Drain    time.Duration `koanf:"drain"`
	Measure  time.Duration `koanf:"measure"`
	Turns    int           `koanf:"turns"`
	Nodes    int           `koanf:"nodes"`
	Centres  int           `koanf:"data-centres"`
	Apart    bool          `koanf:"apart"`
	Links    []string      `koanf:"link"`
	Break    []string      `koanf:"break"`
	Shards   int           `koanf:"shards"`
	Voters   int           `koanf:"replicas"`
	Binary   string        `koanf:"binary"`
	HTTP     []string      `koanf:"http"`
	GRPC     []string      `koanf:"grpc"`
	Admin    []string      `koanf:"admin"`
	Token    string        `koanf:"token"`
	JSON     string        `koanf:"json"`
	HTML     string        `koanf:"html"`

	HTTPVersion  string            `koanf:"http-version"`
	ControlRate  float64           `koanf:"control-rate"`
	Attempts     int               `koanf:"attempts"`
	Access       accessSettings    `koanf:",squash"`
	Generator    generatorSettings `koanf:",squash"`
	CheckTargets bool              `koanf:"check-targets"`
	// hasTarget is set if the user gave --p99-reads or --p99-writes.
	hasTarget bool
	// markdown is set only by bench report.
	markdown bool
}

func (p *benchProgram) benchRunCommand() *cobra.Command {
	var mixes, operations strings.Builder
	for _, m := range bench.Mixes() {
		fmt.Fprintf(&mixes, "  %-16s %s\n", m.Name, m.Description)
	}
	for names := range slices.Chunk(bench.OperationNames(), 4) {
		fmt.Fprintf(&operations, "  %s\n", strings.Join(names, " "))
	}
	cmd := &cobra.Command{
		Use:   "run",
		Short: "Run a workload against a cluster and report the results",
		Long: `Run a workload against a cluster and report the results.

The command starts a local cluster of 'vertebra serve' processes and loads --people patients,
with any pointers and summaries that the workload needs.

To measure a running cluster, run 'vertebra bench prepare', then pass its --profile and list nodes
in --http. The clients are spread over those nodes. They sign in, and read each patient before
their first write to check that the record is the benchmark's own. Other hosts need --certs and
--allow-remote. Without a profile, the nodes must be local and hold the patients of --people and
--seed. Server CPU time, and the share of reads that waited for another data centre, are measured
only with --admin.

The report begins with its verdict. It counts incorrect responses, failures during an injected
fault and other failures apart, and any of them fails the run.

Retries are reported, and a request's latency includes them. The report shows a dash for a
percentile with too few requests: p50 needs 10, p99 needs 500 and p99.9 needs 5,000.

Without --rate, the load is a closed loop: each client sends its next request when it receives a
response. With --rate, operations arrive on schedule even if all clients are busy, and latency
includes the wait. --steps runs several rates. --search finds the highest rate that meets
--p99-reads and --p99-writes. With --check-targets, any other run fails if it misses either target:
over all its turns together, or at any of its --steps.

With --control-rate 50, the generator also calls a local server that does no work, with the same
HTTP version and use of TLS. The report shows that latency and the generator's own lateness, and
subtracts neither.

To run several generators, give them the same --generators and --start-at, and each its own
--generator. --rate and --clients apply to each one. 'vertebra bench report' merges their results.

Writes leave work behind. --drain 15s counts CPU time until the nodes are idle again, which
includes duplicate checks and indexing; --drain 80s also includes removing old versions. Use
--warm-up 0s with it, or the work that the warm-up leaves behind is counted too.

Workloads:
` + mixes.String() + `
You can also name one operation, or several with relative weights, as in
patient-read=80,patient-update=20. An operation that lacks its input runs the one that creates it:
a release orders a prescription if none is waiting.

Operations:
` + operations.String() + `
A fault is kind:target:start:duration, such as kill:leader:10s:5s or cut:dc3:30s:15s. The start
counts from the end of the warm-up. The target is leader, follower or a node. The last four kinds
also accept a data centre, or a link like dc1-dc2.

  kill       kills the process, and then restarts it
  pause      stops the process
  stutter    stops the process for 0.35 s in every 5
  slow-disk  makes each sync take 200 ms
  cut        stalls all traffic
  flap       stalls all traffic for 3 s in every 15
  detour     makes round trips 200 ms longer
  lossy      loses 5% of the packets

Exit status: 0 success, 1 error, 2 invalid usage, 3 incorrect responses, failed requests, a rate
that could not be sustained, or a missed target.`,
		Args: cobra.NoArgs,
	}
	flags := cmd.Flags()
	addRunFlags(flags)
	addGeneratorFlags(flags)
	addAccessFlags(flags, "file from 'vertebra bench prepare', with the patients and credentials for the --http nodes")
	flags.Int("attempts", 0, "attempts per request, all at the same node; streams make one (default 1, or 3 with --profile)")
	flags.String("http-version", "1.1", "HTTP version: 1.1, or 2 with --certs")
	flags.Float64("control-rate", 0, "requests per second to a bare HTTP server, as a control for the latencies")
	flags.StringSlice("steps", nil, "rates to run in sequence")
	flags.Float64("capacity-share", 0, "measure the capacity in a closed loop, then offer this share of it, such as 0.5")
	flags.Bool("search", false, "find the highest rate that meets the p99 targets, starting from --rate")
	flags.Duration("p99-reads", 10*time.Millisecond, "p99 latency target for reads and searches")
	flags.Duration("p99-writes", 50*time.Millisecond, "p99 latency target for writes")
	flags.Bool("check-targets", false, "exit with status 3 if the run misses --p99-reads or --p99-writes")
	flags.Bool("import", false, "import the patients instead of loading them, which is faster for many; needs --nodes 1")
	flags.Duration("drain", 0, "also count the CPU time of deferred work, for at least this long after the run")
	flags.Bool("apart", false, "simulate delays of 10, 20 and 35 ms between three data centres")
	flags.StringSlice("link", nil, "simulated link, as from:to:delay:jitter:loss, such as dc1:dc2:10ms:1ms:0.001")
	flags.StringSlice("break", nil, "faults to inject; the report shows errors, downtime and recovery time")
	flags.StringSlice("http", nil, "FHIR addresses of running nodes to use instead of a new cluster")
	flags.StringSlice("grpc", nil, "gRPC addresses of the --http nodes, in the same order; optional with --profile")
	flags.StringSlice("admin", nil, "admin addresses of the --http nodes, in the same order")
	flags.String("token", "", "bearer token; prefer VERTEBRA_TOKEN; if empty, requests carry gateway headers")
	flags.String("binary", "", "vertebra binary to run (default this one)")
	flags.String("json", "", "write the results to this file, or with - as the last line of the output")
	flags.String("html", "", "write an HTML report to this file")
	cmd.RunE = cli.WithSettings(p.Program, func(s *runSettings) (harness.Plan, error) {
		s.hasTarget = flags.Changed("p99-reads") || flags.Changed("p99-writes")
		plan, err := s.plan(p)
		invalid := slices.Concat(s.planRunning(&plan, flags), s.planGenerator(&plan), s.planControl(&plan))
		return plan, errors.Join(err, errors.Join(invalid...))
	}, p.runWorkload)
	return cmd
}

// addRunFlags adds the flags shared by bench run and bench compare.
func addRunFlags(flags *pflag.FlagSet) {
	flags.String("workload", "reads", "workload to run, or operations with weights, such as patient-read=80,patient-update=20")
	flags.String("client", "http", "protocol: http, grpc, unary or stream; unsupported operations use HTTP")
	flags.Int("clients", 16, "number of concurrent clients, up to 1024")
	flags.Float64("rate", 0, "operations per second; 0 runs a closed loop")
	flags.Bool("flat", false, "keep the rate constant, even if the workload has a daily pattern")
	flags.Int("batch", 1, "operations per stream request")
	flags.Bool("uniform", false, "choose patients uniformly instead of from a Zipf distribution")
	flags.Duration("max-age", 0, "maximum staleness of reads; 0 means linearizable")
	flags.Int("people", 2000, "number of patients")
	flags.Int("years", 0, cli.YearsUsage)
	flags.Bool("national-density", false, cli.NationalDensityUsage)
	flags.Uint64("seed", 1, "random seed for patients, operations and arrival times")
	flags.Duration("settle", 5*time.Minute, "longest wait for the duplicate checks that follow a load of 5,000 patients or more")
	flags.Duration("warm-up", 2*time.Second, "how long to run before measuring")
	flags.Duration("measure", 10*time.Second, "how long to measure each step, or all turns together")
	flags.Int("turns", 10, "number of samples to divide the run into, for bench compare; ignored with a daily pattern")
	flags.Int("nodes", 3, "number of nodes")
	flags.Int("data-centres", 0, "number of data centres; 0 means one per node")
	flags.Int("shards", 4, "number of data shards")
	flags.Int("replicas", 3, "voters per shard, limited to the number of nodes")
}

// plan validates the settings and converts them to a benchmark plan.
func (s *runSettings) plan(p *benchProgram) (plan harness.Plan, err error) {
	var f cli.SettingErrors
	f.Check(s.Clients >= 1 && s.Clients <= 1024, "clients", "%d is not between 1 and 1024", s.Clients)
	f.Check(s.Rate >= 0 && s.Rate <= maxRate, "rate", "%v is not between 0 and %d", s.Rate, maxRate)
	for _, text := range s.Steps {
		_, err := parseRate(text)
		f.Check(err == nil, "steps", "%v", err)
	}
	f.Check(s.People >= 16 && s.People <= cli.MaxPatients, "people", "%d is not between 16 and %d", s.People, cli.MaxPatients)
	f.Check(s.Batch >= 1 && s.Batch <= 1000, "batch", "%d is not between 1 and 1000", s.Batch)
	f.Check(s.MaxAge >= 0 && s.MaxAge%time.Second == 0, "max-age", "%v is not a whole number of seconds", s.MaxAge)
	f.Check(s.Settle >= 0, "settle", "%v is negative", s.Settle)
	f.Check(!s.Import || s.Nodes == 1 && len(s.HTTP) == 0, "import", "requires a new cluster with --nodes 1")
	cli.CheckYears(&f, s.Years)
	f.Check(s.Years == 0 || !s.Running(), "years", "cannot be used with --http: load the history beforehand")
	f.Check(s.Drain >= 0, "drain", "%v is negative", s.Drain)
	f.Check(s.WarmUp >= 0, "warm-up", "%v is negative", s.WarmUp)
	f.Check(s.Measure > 0, "measure", "%v is not positive", s.Measure)
	f.Check(s.Turns >= 1 && s.Turns <= 60, "turns", "%d is not between 1 and 60", s.Turns)
	f.Check(s.Nodes >= 1 && s.Nodes <= cli.MaxNodes, "nodes", "%d is not between 1 and %d", s.Nodes, cli.MaxNodes)
	f.Check(s.Centres >= 0 && s.Centres <= s.Nodes, "data-centres", "%d is not between 0 and the number of nodes", s.Centres)
	f.Check(s.Shards >= 1 && s.Shards <= maxMeasuredShards, "shards", "%d is not between 1 and %d", s.Shards, maxMeasuredShards)
	f.Check(s.Voters >= 1 && s.Voters <= cli.MaxNodes, "replicas", "%d is not between 1 and %d", s.Voters, cli.MaxNodes)
	f.Check(!s.Search || s.Rate > 0, "search", "requires a starting --rate")
	f.Check(s.Share >= 0 && s.Share <= 1, "capacity-share", "%v is not between 0 and 1", s.Share)
	f.Check(s.Share == 0 || s.Rate == 0 && len(s.Steps)+len(s.Break) == 0, "capacity-share", "cannot be used with --rate, --steps or --break")
	mix, err := bench.LookupMix(s.Workload)
	f.Check(err == nil, "workload", "%v", err)
	protocol, err := bench.ParseProtocol(s.Client)
	f.Check(err == nil, "client", "%v", err)
	config, err := labConfig(s.Binary)
	f.Check(err == nil, "binary", "%v", err)
	config.Nodes, config.Shards, config.Replicas, config.Seed, config.Centres = s.Nodes, s.Shards, min(s.Voters, s.Nodes), s.Seed, s.Centres
	plan = harness.Plan{
		Lab: config, Token: s.Token, MaxAge: s.MaxAge, Rate: s.Rate, Flat: s.Flat,
		WarmUp: s.WarmUp, Measure: s.Measure, Settle: s.Settle, Import: s.Import,
		Load: bench.LoadSettings{Mix: mix, Protocol: protocol, Clients: s.Clients, People: s.People, Seed: s.Seed, Batch: s.Batch,
			Nonce: uint64(time.Now().UnixNano()), Uniform: s.Uniform, NationalDensity: s.National, Years: s.Years},
		OnProgress: func(line string) { fmt.Fprintf(p.Stderr, "  %s\n", line) }, Environment: runEnvironment(), Command: withoutToken(os.Args[1:]),
	}
	if s.Apart {
		f.Check(s.Running() || s.centres() == 3, "apart", "requires three data centres")
		plan.Links = scenarios.ThreeCentres()
	}
	for _, text := range s.Links {
		both, err := faultlab.ParseLink(text)
		f.Check(err == nil, "link", "%v", err)
		plan.Links = append(plan.Links, both...)
	}
	for _, text := range s.Break {
		b, err := faultlab.ParseFaultSpec(text)
		f.Check(err == nil, "break", "%v", err)
		plan.Faults = append(plan.Faults, b)
	}
	f.Check(!s.Running() || len(plan.Links)+len(plan.Faults) == 0, "break", "faults and simulated links cannot be used with --http")
	return plan, errors.Join(f...)
}

// withoutToken returns a command line for a report, with the value of --token hidden.
func withoutToken(args []string) []string {
	args = slices.Clone(args)
	for i, arg := range args {
		if strings.HasPrefix(arg, "--token=") {
			args[i] = "--token=TOKEN"
		} else if i > 0 && args[i-1] == "--token" {
			args[i] = "TOKEN"
		}
	}
	return args
}

// Running reports whether the benchmark targets existing nodes.
func (s *runSettings) Running() bool { return len(s.HTTP) > 0 }

// centres returns the number of data centres in the cluster that the benchmark starts.
func (s *runSettings) centres() int {
	if s.Centres == 0 {
		return s.Nodes
	}
	return s.Centres
}

func runEnvironment() outcome.Environment {
	info, _ := debug.ReadBuildInfo()
	return outcome.Environment{
		Started: time.Now().UTC(), Version: cli.BuildVersion(info), Go: runtime.Version(), Build: release.Kind(),
		System: runtime.GOOS + "/" + runtime.GOARCH, CPUs: runtime.GOMAXPROCS(0),
	}
}

// runWorkload runs the benchmark. It reports the completed phases even if a later one fails.
func (p *benchProgram) runWorkload(ctx context.Context, s runSettings, plan harness.Plan) error {
	stage, err := harness.Prepare(ctx, plan)
	if err != nil {
		return err
	}
	seen, err := stage.RunGenerator(ctx, s.Generator.generator(), func() error {
		if err := p.runPhases(ctx, s, stage, plan); err != nil || s.Drain == 0 {
			return err
		}
		return stage.Drain(ctx, s.Drain)
	})
	err = errors.Join(err, stage.Close())
	if len(seen.Phases) == 0 && seen.Generator == nil {
		return err
	}
	s.recordGoals(&seen.Settings)
	if err != nil {
		seen.Interruption = err.Error()
	}
	if err := errors.Join(err, p.saveRuns(s, []outcome.Run{seen})); err != nil {
		return err
	}
	if s.hasTarget && seen.Settings.Targets == nil {
		fmt.Fprintln(p.Stderr, "note: the p99 targets were not checked; add --check-targets to fail a run that misses them")
	}
	return RunError(seen)
}

// targets returns the latency targets, whether or not they are checked.
func (s *runSettings) targets() outcome.Objective {
	return outcome.Objective{Reads: s.Reads, Writes: s.Writes}
}

// recordGoals adds what the run must achieve to its results, so that a later report reaches the same verdict.
func (s *runSettings) recordGoals(to *outcome.Settings) {
	to.Search, to.Steps = s.Search, len(s.Steps) > 0
	if s.Search || s.CheckTargets {
		to.Targets = new(s.targets())
	}
}

// runPhases runs a rate search, a series of rates or a single rate, depending on the settings.
func (p *benchProgram) runPhases(ctx context.Context, s runSettings, stage *harness.Stage, plan harness.Plan) error {
	switch {
	case s.Search:
		// The report finds the highest rate among the phases.
		_, err := harness.Search(ctx, s.Rate, 0.05, func(rate float64) (bool, error) {
			phase, err := stage.RunPhase(ctx, fmt.Sprintf("%.0f/s", rate), rate)
			if err != nil {
				return false, err
			}
			held, why := s.targets().Met(phase)
			result := "met"
			if !held {
				result = "not met: " + why
			}
			reads, writes := phase.Latencies()
			fmt.Fprintf(p.Stderr, "  %6.0f/s: p99 of reads %v, of writes %v: %s\n",
				rate, reads.Describe(99), writes.Describe(99), result)
			return held, nil
		})
		return err
	case len(s.Steps) > 0:
		for _, text := range s.Steps {
			rate, err := parseRate(text)
			if err != nil {
				return err
			}
			if _, err := stage.RunPhase(ctx, text+"/s", rate); err != nil {
				return err
			}
		}
		return nil
	case s.Share > 0:
		var err error
		if s.Rate, err = stage.Calibrate(ctx, s.Share, min(s.Measure, maxCalibration)); err != nil {
			return err
		}
	}
	turns := s.Turns
	if plan.Load.Mix.Day && !s.Flat && s.Rate > 0 || len(s.Break) > 0 {
		turns = 1
	}
	return stage.RunTurns(ctx, turns)
}

// maxCalibration limits the closed loop of --capacity-share. It is long enough to include the duplicate checks that
// follow writes.
const maxCalibration = 30 * time.Second

// maxRate is the upper limit of --rate. One machine cannot generate more.
const maxRate = 1_000_000

func parseRate(text string) (rate float64, err error) {
	if rate, err = strconv.ParseFloat(text, 64); err != nil || !(rate > 0 && rate <= maxRate) {
		return 0, fmt.Errorf("%q is not a rate between 0 and %d", text, maxRate)
	}
	return rate, nil
}

// RunError returns the error with which a run exits, or nil if it passed.
func RunError(r outcome.Run) error {
	problems := r.Assess().Problems()
	if len(problems) == 0 {
		return nil
	}
	return &cli.StatusError{Status: cli.ExitFindings, Err: errors.New(strings.Join(problems, "; "))}
}
