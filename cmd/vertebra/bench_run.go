package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"vertebra/bench"
	faultlab "vertebra/bench/faults"
	"vertebra/bench/harness"
	"vertebra/bench/outcome"
	"vertebra/bench/page"
)

// runSettings holds the settings of bench run. bench compare embeds them.
type runSettings struct {
	Workload string        `koanf:"workload"`
	Client   string        `koanf:"client"`
	Clients  int           `koanf:"clients"`
	Rate     float64       `koanf:"rate"`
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
	WarmUp   time.Duration `koanf:"warm-up"`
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
	// markdown is set only by bench report.
	markdown bool
}

func (p *program) benchRunCommand() *cobra.Command {
	var mixes strings.Builder
	for _, m := range bench.Mixes() {
		fmt.Fprintf(&mixes, "  %-16s %s\n", m.Name, m.Says)
	}
	cmd := &cobra.Command{
		Use:   "run",
		Short: "Run a workload against a cluster of real processes, and keep what was seen",
		Long: `Run a workload against a cluster of real processes, and keep what was seen.

A cluster of --nodes 'vertebra serve' processes is started on loopback and given --people,
and the pointers and summaries that the workload needs; or --http, --grpc and --admin name
nodes that run already and hold the people of --people and --seed.

Without --rate it is a closed loop: each of --clients asks again as soon as it is answered.
With --rate operations arrive at that rate whoever is busy, and latencies count from when
they arrived. --steps plays several rates, --search looks for the highest at which the p99
of reads and of writes stay within --p99-reads and --p99-writes.

Workloads:
` + mixes.String() + `
Operations and traces can be run alone by their own names, as trace-exact.

A fault is what:whom:at:for, as kill:leader:10s:5s or cut:dc3:30s:15s.

Exit status: 0 measured, 1 stopped, 2 wrong use, 3 something was answered wrongly or no rate
held what was asked for.`,
		Args: cobra.NoArgs,
	}
	flags := cmd.Flags()
	addRunFlags(flags)
	flags.StringSlice("steps", nil, "rates to play one after the other")
	flags.Bool("search", false, "look for the highest rate that holds the p99s, from --rate on")
	flags.Duration("p99-reads", 10*time.Millisecond, "the longest p99 of reads and searches")
	flags.Duration("p99-writes", 50*time.Millisecond, "the longest p99 of writes")
	flags.Bool("apart", false, "put the data centres 10, 20 and 35 ms apart")
	flags.StringSlice("link", nil, "what is between two data centres: from:to:delay:jitter:loss, as dc1:dc2:10ms:1ms:0.001")
	flags.StringSlice("break", nil, "faults beside the load; what they did is told: errors, silence, time to normal")
	flags.StringSlice("http", nil, "FHIR addresses of nodes that run already")
	flags.StringSlice("grpc", nil, "their gRPC addresses, in the same order")
	flags.StringSlice("admin", nil, "their metrics' addresses, in the same order")
	flags.String("token", "", "bearer token; better given as VERTEBRA_TOKEN; without, nodes are asked as by a gateway in front")
	flags.String("binary", "", "the vertebra that is run; empty is this one")
	flags.String("json", "", "file for what was seen")
	flags.String("html", "", "file for the page of it")
	cmd.RunE = configured(p, func(s *runSettings) (harness.Plan, error) { return s.plan(p) }, p.runWorkload)
	return cmd
}

// addRunFlags adds the flags shared by bench run and bench compare.
func addRunFlags(flags *pflag.FlagSet) {
	flags.String("workload", "reads", "what is asked")
	flags.String("client", "http", "http, grpc, unary or stream; what a protocol does not have goes over HTTP")
	flags.Int("clients", 16, "clients that ask at the same time, 1024 at most")
	flags.Float64("rate", 0, "operations a second that arrive; 0 is a closed loop")
	flags.Bool("flat", false, "keep the rate, though the workload follows a day's curve")
	flags.Int("batch", 1, "operations that a call over the stream carries")
	flags.Bool("uniform", false, "ask for everybody as often as for anybody; else as Zipf has it")
	flags.Duration("max-age", 0, "how old reads may be; 0 is linearizable")
	flags.Int("people", 2000, "people that are held")
	flags.Uint64("seed", 1, "what people, operations and arrivals are drawn from")
	flags.Duration("warm-up", 2*time.Second, "what passes before anything is counted")
	flags.Duration("measure", 10*time.Second, "how long is measured: each step, or all turns")
	flags.Int("turns", 10, "how many turns a measure is divided into, for bench compare; not at a day's curve")
	flags.Int("nodes", 3, "nodes of the cluster")
	flags.Int("data-centres", 0, "data centres that they are dealt to; 0 is one for each")
	flags.Int("shards", 4, "data shards of the cluster")
	flags.Int("replicas", 3, "voters of each shard, as many as nodes at most")
}

// plan validates the settings and converts them to a benchmark plan.
func (s *runSettings) plan(p *program) (plan harness.Plan, err error) {
	var f faults
	f.check(s.Clients >= 1 && s.Clients <= 1024, "clients", "%d is not between 1 and 1024", s.Clients)
	f.check(s.Rate >= 0 && s.Rate <= maxRate, "rate", "%v is not between 0 and %d", s.Rate, maxRate)
	for _, text := range s.Steps {
		_, err := parseRate(text)
		f.check(err == nil, "steps", "%v", err)
	}
	f.check(s.People >= 16 && s.People <= maxPatients, "people", "%d is not between 16 and %d", s.People, maxPatients)
	f.check(s.Batch >= 1 && s.Batch <= 1000, "batch", "%d is not between 1 and 1000", s.Batch)
	f.check(s.MaxAge >= 0 && s.MaxAge%time.Second == 0, "max-age", "%v is no number of seconds", s.MaxAge)
	f.check(s.WarmUp >= 0, "warm-up", "%v is below 0", s.WarmUp)
	f.check(s.Measure > 0, "measure", "%v is not above 0", s.Measure)
	f.check(s.Turns >= 1 && s.Turns <= 60, "turns", "%d is not between 1 and 60", s.Turns)
	f.check(s.Nodes >= 1 && s.Nodes <= maxNodes, "nodes", "%d is not between 1 and %d", s.Nodes, maxNodes)
	f.check(s.Centres >= 0 && s.Centres <= s.Nodes, "data-centres", "%d is not between 0 and the number of nodes", s.Centres)
	f.check(s.Shards >= 1 && s.Shards <= maxMeasuredShards, "shards", "%d is not between 1 and %d", s.Shards, maxMeasuredShards)
	f.check(s.Voters >= 1 && s.Voters <= maxNodes, "replicas", "%d is not between 1 and %d", s.Voters, maxNodes)
	f.check(!s.Search || s.Rate > 0, "search", "it needs a --rate to begin at")
	mix, err := bench.MixOf(s.Workload)
	f.check(err == nil, "workload", "%v", err)
	protocol, err := bench.ProtocolOf(s.Client)
	f.check(err == nil, "client", "%v", err)
	config, err := labConfig(s.Binary)
	f.check(err == nil, "binary", "%v", err)
	config.Nodes, config.Shards, config.Replicas, config.Seed, config.Centres = s.Nodes, s.Shards, min(s.Voters, s.Nodes), s.Seed, s.Centres
	plan = harness.Plan{
		Lab: config, Token: s.Token, MaxAge: s.MaxAge, Rate: s.Rate, Flat: s.Flat, WarmUp: s.WarmUp, Measure: s.Measure,
		Crowd: bench.CrowdSettings{Mix: mix, Protocol: protocol, Clients: s.Clients, People: s.People, Seed: s.Seed, Batch: s.Batch,
			Nonce: uint64(time.Now().UnixNano()), Uniform: s.Uniform},
		Said: func(line string) { fmt.Fprintf(p.stderr, "  %s\n", line) }, Environment: runEnvironment(), Command: os.Args[1:],
	}
	f.check(len(s.GRPC) == len(s.HTTP) && (len(s.Admin) == 0 || len(s.Admin) == len(s.HTTP)), "grpc", "there have to be as many addresses as of --http")
	for i := range min(len(s.HTTP), len(s.GRPC)) {
		n := harness.Node{HTTP: s.HTTP[i], GRPC: s.GRPC[i]}
		if i < len(s.Admin) {
			n.Admin = s.Admin[i]
		}
		f.check(isLoopback(n.HTTP) && isLoopback(n.GRPC), "http", "%q is not loopback: this command has no TLS, and people do not travel without", n.HTTP)
		plan.Running = append(plan.Running, n)
	}
	if s.Apart {
		f.check(s.Running() || s.centres() == 3, "apart", "it needs three data centres")
		plan.Links = faultlab.ThreeCentres()
	}
	for _, text := range s.Links {
		both, err := faultlab.ParseLink(text)
		f.check(err == nil, "link", "%v", err)
		plan.Links = append(plan.Links, both...)
	}
	for _, text := range s.Break {
		b, err := faultlab.ParseBreakage(text)
		f.check(err == nil, "break", "%v", err)
		plan.Breakages = append(plan.Breakages, b)
	}
	f.check(len(plan.Running) == 0 || len(plan.Links)+len(plan.Breakages) == 0, "break", "nodes that run already are not broken or put apart")
	return plan, errors.Join(f...)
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
		Started: time.Now().UTC(), Version: buildVersion(info), Go: runtime.Version(),
		System: runtime.GOOS + "/" + runtime.GOARCH, CPUs: runtime.GOMAXPROCS(0),
	}
}

// runWorkload runs the benchmark. It reports the completed phases even if a later one fails.
func (p *program) runWorkload(ctx context.Context, s runSettings, plan harness.Plan) error {
	stage, err := harness.Prepare(ctx, plan)
	if err != nil {
		return err
	}
	err = p.play(ctx, s, stage, plan)
	seen := stage.Run()
	if err = errors.Join(err, stage.Close()); len(seen.Phases) == 0 {
		return err
	}
	if err := errors.Join(err, p.keepRuns(s, []outcome.Run{seen})); err != nil {
		return err
	}
	return failedIn(seen, s.Search || len(s.Steps) > 0)
}

// play runs a rate search, a series of rates or a single rate, depending on the settings.
func (p *program) play(ctx context.Context, s runSettings, stage *harness.Stage, plan harness.Plan) error {
	switch {
	case s.Search:
		aim := harness.Aim{Reads: s.Reads, Writes: s.Writes}
		highest, err := harness.Search(ctx, s.Rate, 0.05, func(rate float64) (bool, error) {
			phase, err := stage.Play(ctx, fmt.Sprintf("%.0f/s", rate), rate)
			if err != nil {
				return false, err
			}
			held, why := aim.Held(phase)
			result := "held"
			if !held {
				result = "not held: " + why
			}
			reads, writes := harness.Latencies(phase)
			fmt.Fprintf(p.stderr, "  %6.0f/s: p99 of reads %v, of writes %v: %s\n", rate, reads.At(99).Round(10*time.Microsecond), writes.At(99).Round(10*time.Microsecond), result)
			return held, nil
		})
		if err != nil {
			return err
		}
		if highest == 0 {
			return &statusError{exitFindings, fmt.Errorf("no rate holds a p99 of %v for reads and %v for writes", s.Reads, s.Writes)}
		}
		fmt.Fprintf(p.stdout, "%.0f/s is the highest rate that holds a p99 of %v for reads and %v for writes\n", highest, s.Reads, s.Writes)
		return nil
	case len(s.Steps) > 0:
		for _, text := range s.Steps {
			rate, err := parseRate(text)
			if err != nil {
				return err
			}
			if _, err := stage.Play(ctx, text+"/s", rate); err != nil {
				return err
			}
		}
		return nil
	}
	turns := s.Turns
	if plan.Crowd.Mix.Day && !s.Flat && s.Rate > 0 || len(s.Break) > 0 {
		turns = 1
	}
	return stage.PlayTurns(ctx, turns)
}

// maxRate is the upper limit of --rate. One machine cannot generate more.
const maxRate = 1_000_000

func parseRate(text string) (rate float64, err error) {
	if rate, err = strconv.ParseFloat(text, 64); err != nil || !(rate > 0 && rate <= maxRate) {
		return 0, fmt.Errorf("%q is no rate up to %d", text, maxRate)
	}
	return rate, nil
}

// keepRuns prints the runs and writes the requested report files.
func (p *program) keepRuns(s runSettings, runs []outcome.Run) error {
	var failed []error
	if s.markdown {
		failed = append(failed, page.WriteMarkdown(p.stdout, runs))
	} else {
		for _, r := range runs {
			failed = append(failed, page.WriteText(p.stdout, r), outcome.WriteRecoveries(p.stdout, r))
		}
	}
	if s.JSON != "" {
		failed = append(failed, p.writeTo(s.JSON, runs[0].Write))
	}
	if s.HTML != "" {
		failed = append(failed, p.writeTo(s.HTML, func(w io.Writer) error { return page.Write(w, runs) }))
	}
	return errors.Join(failed...)
}

// failedIn returns an error if any operation failed or could not be sent. If rates is true, the run was probing for the
// highest sustainable rate, so unsent operations are expected.
func failedIn(r outcome.Run, rates bool) error {
	wrong, unsent := int64(0), int64(0)
	for _, phase := range r.Phases {
		wrong, unsent = wrong+phase.Wrong(), unsent+phase.Unsent
	}
	switch {
	case wrong > 0:
		return &statusError{exitFindings, fmt.Errorf("%d operations were answered wrongly or not at all", wrong)}
	case unsent > 0 && !rates:
		return &statusError{exitFindings, fmt.Errorf("%d operations arrived and could not be begun: the rate was not held", unsent)}
	}
	return nil
}
