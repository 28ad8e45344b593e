package benchcmd

import (
	"context"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	faultlab "vertebra/bench/faults"
	"vertebra/bench/faults/scenarios"
	"vertebra/cmd/vertebra/cli"
)

// isolationScenario returns the command bench isolation. The checks validate the flags that it shares with others.
func isolationScenario(checks ...func(*scenarioSettings, *cli.SettingErrors)) scenario {
	kinds := scenarios.IsolationKinds()
	return scenario{
		name: "isolation", section: clusterMeasurements,
		short: "Measure read latency beside background work and beside a write overload", nodes: 1, voters: 1,
		long: `Every measurement starts a new cluster on loopback and loads --people while no requests
arrive. It then sends linearizable reads to all nodes at --rate, first alone and then beside
one kind of work, which is repeated for at least --for. Latency counts from when a read was due.
The reads come from a process of their own, and are for patients whom no client changes.

With --across-centres the nodes are in three data centres with one-way delays of 10, 20 and
35 ms, and the leaders gather in dc1. Each gets as many exact searches as reads, and 40 writes a
second, and has its own rows in the report. --beside then also accepts a fault of dc1's links:
detour, flap or cut, as in 'bench run --break'. Requests to dc1 may fail during it.

The faults below run with TLS and users' tokens. One healthy node gets all reads and searches,
and 10 writes a second. None may fail. A neighbour is another node in its data centre, so the last
four rows need at least six nodes. Use --nodes 9 --shards 18 --rate 40.

  centre-link, centre-lost             dc1 is cut off from dc3, or from both others
  link-congested, centre-congested     the same, after two seconds in which round trips take
                                       1 s or 0.5 s longer
  link-lossy, centre-lossy             dc1's link to dc3, or both its links, lose 30% of packets
  centre-forgotten, all-forgotten      a firewall silently drops the connections of dc3, or all
  neighbour-link, leader-link          the link to a neighbour or to a distant leader is cut
  neighbour-stranded, leader-stranded  a neighbour, which may lead, reaches no other data centre
  neighbour-paused, leader-paused      such a neighbour is paused
  neighbour-slow, neighbour-killed     a neighbour's round trips take 300 ms, or it is killed

For an overload it raises the rate of PATCH requests until no more succeed, and then offers
three times that capacity. It compares the throughput of 64 clients before the overload and
within five seconds after it. A flood is a closed loop of 1,024 writers, which is compared with
one of 32. Streams are 96 loads at once. During all three, a second application writes 20 times
a second. A write that gets 429 counts as rejected, not as failed.

With --old-binary the two programs take turns. The report shows medians of --runs turns, and
the totals of failures and leader changes.

Duplicate checks begin 15 seconds after the load. Use --steady 2m to keep them out of long runs.

Exit status: 0 success, 1 stopped, 2 usage error, 3 a request failed or an overload moved a leader.`,
		numbers: []numberFlag{
			{"runs", 3, 1, 100, "number of turns"},
			{"people", 10_000, 200, 1_000_000, "patients to load first, and the size of each load, submission and batch trace"},
			{"rate", 700, 1, 100_000, "reads per second"},
		},
		flags: func(f *pflag.FlagSet) {
			f.StringSlice("beside", kinds, "kinds of work to measure")
			f.Duration("for", 30*time.Second, "minimum duration of each kind of work")
			f.Duration("each", 3*time.Second, "duration of each baseline measurement: write capacity, and reads without other work")
			f.Duration("steady", 0, "how long to wait after the first load")
			f.Bool("across-centres", false, "put the nodes in three simulated data centres, and add searches")
			f.String("old-binary", "", "binary of this or the previous release to compare with")
		},
		check: func(s *scenarioSettings, f *cli.SettingErrors) {
			for _, check := range checks {
				check(s, f)
			}
			f.Check(s.Each > 0, "each", "%v is not above 0", s.Each)
			f.Check(s.Steady >= 0, "steady", "%v is below 0", s.Steady)
			f.Check(!s.Across || s.Nodes >= 3, "across-centres", "three data centres need at least three nodes")
			f.Check(len(s.Beside) > 0, "beside", "name at least one kind of work")
			for _, kind := range s.Beside {
				isFault := slices.Contains(scenarios.IsolationFaults(), kind)
				f.Check(isFault || slices.Contains(kinds, kind), "beside", "%q is not one of %s", kind, strings.Join(kinds, ", "))
				f.Check(!isFault || s.Across, "beside", "%q needs --across-centres", kind)
				least := scenarios.IsolationNodes(kind)
				f.Check(s.Nodes >= least, "beside", "%q needs at least %d nodes", kind, least)
			}
		},
		run: func(ctx context.Context, s scenarioSettings, c faultlab.Config) (faultlab.Report, error) {
			// The kernel divides the cores by thread. With too few threads, requests queue here instead of at the nodes.
			defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(4 * runtime.NumCPU()))
			program, err := os.Executable()
			if err != nil {
				return nil, err
			}
			readers := func(ctx context.Context) *exec.Cmd { return exec.CommandContext(ctx, program, "bench", readersCommand) }
			return scenarios.Isolation(ctx, c, scenarios.IsolationRun{
				Kinds: s.Beside, OldBinary: s.OldBinary, Turns: s.Runs, People: s.People, ReadRate: float64(s.Rate),
				For: s.For, Baseline: s.Each, Settle: s.Steady, Readers: readers, Across: s.Across,
			})
		},
	}
}

// readersCommand is the hidden command with which bench isolation starts its readers.
const readersCommand = "isolation-readers"

func (p *benchProgram) benchReadersCommand() *cobra.Command {
	cmd := cli.Command(readersCommand, "Send the reads of bench isolation", cobra.NoArgs,
		func(ctx context.Context, _ []string) error { return scenarios.IsolationReads(ctx, p.Stdin, p.Stdout) })
	cmd.Hidden = true
	return cmd
}
