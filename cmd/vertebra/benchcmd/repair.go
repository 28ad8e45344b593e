package benchcmd

import (
	"context"
	"os"
	"slices"
	"time"

	"github.com/spf13/pflag"

	"vertebra/bench"
	faultlab "vertebra/bench/faults"
	"vertebra/bench/faults/scenarios"
	"vertebra/bench/harness"
	"vertebra/cluster/background"
	"vertebra/cmd/vertebra/cli"
)

// maxAway keeps an absence and its recovery well within the longest maintenance window.
const maxAway = 24 * time.Hour

// repairScenario returns the command bench repair. The checks validate the flags that it shares with others.
func repairScenario(checks ...func(*scenarioSettings, *cli.SettingErrors)) scenario {
	return scenario{
		name: "repair", section: clusterMeasurements,
		short: "Measure how quickly an absent node catches up, and a lost one is replaced", nodes: 3, voters: 3,
		long: `The command imports --people into a local cluster with TLS and tokens. Clients send the spine day
to all nodes but the last, at --capacity-share of their capacity, and never retry.

The last node is stopped for --away, and returns. It is then started with an empty data directory,
once for each --copy-rate and --bulk-share. The report has the time until it is ready again, the
bytes that it received, the CPU time, and the clients' p99 and failures meanwhile. The next row has the
time until it has also rebuilt its search index, and so serves every search. A plain copy of the node's
files shows what the disk can do.

The recovering node has no clients, so on Linux it gets only idle CPU time. Each of the others takes
its --bulk-share of this machine's cores. Divide the share by their number to leave requests as much
CPU time as they have on a machine of their own.

With --old-binary, that program runs a second cluster, with the first value of each setting. The two
take turns, because a machine's speed varies. --runs repeats the replacements, and only the last run
waits for the search index.

The data is in TMPDIR, and needs about 6 kB for each person. For a large population, set
VERTEBRA_MEMORY to each node's share of the memory.

Exit status: 0 success, 1 error, 2 invalid usage, 3 requests failed.`,
		numbers: []numberFlag{
			{"people", 100_000, 1000, cli.MaxPatients, "number of patients, at national density"},
			{"clients", 128, 1, 240, "number of concurrent clients"},
			{"runs", 1, 1, 100, "number of replacements with each program and setting"},
		},
		flags: func(f *pflag.FlagSet) {
			f.Float64("capacity-share", 0.25, "share of the measured capacity to offer")
			f.Duration("steady", 30*time.Second, "how long to measure the usual latencies")
			f.Duration("away", 2*time.Minute, "how long the node is away")
			f.IntSlice("copy-rate", []int{0}, "values of the nodes' copy-rate, in MiB per second; 0 means their default")
			f.Float64Slice("bulk-share", []float64{background.DefaultShare}, "values of the nodes' bulk-share")
			f.Duration("patience", 2*time.Hour, "longest wait for a recovery, or for background work")
			f.Bool("across-centres", false, "add one-way delays of 10, 20 and 35 ms between three data centres")
			f.String("old-binary", "", "binary of this or the previous release to compare with")
		},
		check: func(s *scenarioSettings, f *cli.SettingErrors) {
			for _, check := range checks {
				check(s, f)
			}
			f.Check(s.Share > 0 && s.Share <= 1, "capacity-share", "%v must be above 0 and at most 1", s.Share)
			f.Check(s.Steady > 0, "steady", "%v is not above 0", s.Steady)
			f.Check(s.Away > 0 && s.Away <= maxAway, "away", "%v must be above 0 and at most %v", s.Away, maxAway)
			f.Check(s.Patience > 0, "patience", "%v is not above 0", s.Patience)
			f.Check(len(s.CopyRates) > 0 && slices.Min(s.CopyRates) >= 0, "copy-rate", "must list one or more rates of at least 0")
			f.Check(os.Getenv("VERTEBRA_COPY_RATE") == "", "copy-rate", "unset VERTEBRA_COPY_RATE, which the nodes would prefer")
			f.Check(len(s.BulkShares) > 0 && slices.Min(s.BulkShares) >= 0.01 && slices.Max(s.BulkShares) <= 1,
				"bulk-share", "must list one or more shares between 0.01 and 1")
			f.Check(os.Getenv("VERTEBRA_BULK_SHARE") == "", "bulk-share", "unset VERTEBRA_BULK_SHARE, which the nodes would prefer")
		},
		run: runRepair,
	}
}

func runRepair(ctx context.Context, s scenarioSettings, c faultlab.Config) (faultlab.Report, error) {
	mix, err := bench.LookupMix(bench.SpineDay)
	if err != nil {
		return nil, err
	}
	c.Centres = 3
	plan := harness.Plan{
		Lab: c, WarmUp: min(s.Steady, 5*time.Second), Measure: s.Steady, Settle: s.Patience, OnProgress: c.Progress,
		Load: bench.LoadSettings{
			Mix: mix, Protocol: bench.HTTP, Clients: s.Clients, People: s.People, Seed: s.Seed, Uniform: true,
			NationalDensity: true, Nonce: uint64(time.Now().UnixNano()),
		},
	}
	if s.Across {
		plan.Links = scenarios.ThreeCentres()
	}
	repair := harness.Repair{
		Plan: plan, Old: s.OldBinary, Share: s.Share, Away: s.Away, Timeout: s.Patience, Turns: s.Runs, Apart: true,
	}
	for _, share := range s.BulkShares {
		for _, rate := range s.CopyRates {
			repair.Pacings = append(repair.Pacings, faultlab.Pacing{CopyRate: rate, BulkShare: share})
		}
	}
	return repair.Measure(ctx)
}
