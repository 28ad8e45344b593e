package benchcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	faultlab "vertebra/bench/faults"
	"vertebra/bench/faults/scenarios"
	"vertebra/cmd/vertebra/cli"
)

// scenarios returns the bench subcommands that start their own cluster.
func (p *benchProgram) scenarios() []scenario {
	atLeastASecond := func(s *scenarioSettings, f *cli.SettingErrors) {
		f.Check(s.For >= time.Second && s.For <= time.Hour, "for", "%v is not between 1s and 1h", s.For)
	}
	patience := func(f *pflag.FlagSet) {
		f.Duration("patience", 10*time.Minute, "how long to wait for replicas to move or catch up")
	}
	steadyClients := func(f *pflag.FlagSet) {
		patience(f)
		f.Duration("think", 20*time.Millisecond, "each client's pause between requests")
		f.Duration("steady", 15*time.Second, "duration of each steady-state phase")
	}
	times := func(s *scenarioSettings, f *cli.SettingErrors) {
		f.Check(s.Patience > 0, "patience", "%v is not positive", s.Patience)
		f.Check(s.Think >= 0, "think", "%v is negative", s.Think)
		f.Check(s.Steady >= 0, "steady", "%v is negative", s.Steady)
		f.Check(s.For >= 0, "for", "%v is negative", s.For)
		f.Check(s.Each >= 0 && s.Cut >= 0, "each", "%v and %v: --each and --cut must not be negative", s.Each, s.Cut)
	}
	oldBinary := func(s *scenarioSettings, f *cli.SettingErrors) {
		if s.OldBinary != "" {
			old, err := labConfig(s.OldBinary)
			f.Check(err == nil, "old-binary", "%v", err)
			s.OldBinary = old.Binary
		}
	}
	return []scenario{
		{
			name: "faults", short: "Inject faults into a local cluster and check its consistency", nodes: 1, voters: 1,
			long: `Each run starts a local cluster in temporary directories, connects clients to every node, and
injects random faults. The first run uses --seed, and each later run the next seed. Porcupine
checks each patient's reads, searches and writes for linearizability, and bounded-staleness
reads are checked against their bound. At the end, every node must return the same data,
including every acknowledged write.

The resize mix injects no faults. After an eighth of the run, it gradually splits to four times
as many shards and merges them again. It reports the p99 read latency before and during
resizing, and no request may fail.

A run that completes fewer than --min-load operations per second is void. Histories and logs of
runs with findings are saved in --out.

Exit status: 0 success, 1 error, 2 invalid usage, 3 a run failed or is void.`,
			numbers: []numberFlag{{"runs", 1, 1, 10_000, "number of runs"}, {"clients", 4, 1, 64, "clients per node"},
				{"writes", 0, 0, 100_000, "additional writes per second, in batches of 50 over gRPC"}},
			flags: func(f *pflag.FlagSet) {
				f.Duration("for", time.Minute, "how long each run lasts")
				f.String("mix", "all", "faults: "+strings.Join(faultlab.Mixes(), ", "))
				f.Bool("read-leases", true, "whether the nodes use read leases")
				f.String("old-binary", "", "binary of the previous release that bootstraps the cluster, which is upgraded before the run")
				f.Float64("min-load", 50, "minimum completed operations per second for a valid run")
			},
			check: func(s *scenarioSettings, f *cli.SettingErrors) {
				atLeastASecond(s, f)
				oldBinary(s, f)
				f.Check(s.MinLoad >= 0, "min-load", "%v is negative", s.MinLoad)
			},
			run: p.runFaults,
		},
		{
			name: "restores", short: "Back up a local cluster under faults and verify the restores", nodes: 3, voters: 3,
			long: `Clients use every node of a local cluster while nodes are killed, paused and partitioned, disks
are slow or full, and shards are moved, split and merged. Log shipping is on, and --times
backups are taken at random times, ten per cluster. Each is restored to its own time or a later
one, with and without --exactly, and a node is started on the result. Patients must match the
client histories at that time, a mailbox must have each change exactly once, and later
restrictions must be kept unless --exactly was used.

Exit status: 0 success, 1 error, 2 invalid usage, 3 a check failed.`,
			defaults: map[string]string{"nodes": "4", "shards": "2"},
			numbers:  []numberFlag{{"times", 100, 1, 10_000, "number of backups"}},
			run: func(ctx context.Context, s scenarioSettings, c faultlab.Config) (faultlab.Report, error) {
				return scenarios.Restores(ctx, c, s.Times)
			},
		},
		{
			name: "export", short: "Run bulk exports on a local cluster during writes and node failures", nodes: 3, voters: 3,
			long: `The command starts a local cluster of 'vertebra serve' processes and loads --people patients,
which clients continuously read, update and opt out. It measures the rate of one full export and
the p99 read latency before and during it. Two more exports, one of them pseudonymised, run
while the nodes are killed in turn. Each must be a consistent snapshot taken during its kick-off
request, with no patient duplicated or missing.

Exit status: 0 success, 1 error, 2 invalid usage, 3 a check failed.`,
			numbers: []numberFlag{{"people", 20_000, 1000, 10_000_000, "number of patients"}, {"writes", 1000, 0, 100_000, "writes per second, in batches of 50 over gRPC"}},
			flags: func(f *pflag.FlagSet) {
				f.Duration("for", 30*time.Second, "how long to measure reads before the first export")
				f.Duration("settle", 0, "longest wait for the duplicate checks that follow the load")
				f.Bool("single", false, "run only the identifiable export during which nodes are killed")
			},
			check: func(s *scenarioSettings, f *cli.SettingErrors) {
				atLeastASecond(s, f)
				f.Check(s.Settle >= 0, "settle", "%v is negative", s.Settle)
			},
			run: func(ctx context.Context, s scenarioSettings, c faultlab.Config) (faultlab.Report, error) {
				return scenarios.Exports(ctx, c, scenarios.ExportRun{
					People: s.People, Writes: s.Writes, Steady: s.For, Settle: s.Settle, Single: s.Single,
				})
			},
		},
		isolationScenario(atLeastASecond, oldBinary),
		repairScenario(oldBinary),
		{
			name: "failover", section: clusterMeasurements,
			short: "Measure how long writes are unavailable after a leader fails", nodes: 3, voters: 3,
			long: `The command starts a local cluster of 'vertebra serve' processes. The node that leads the most
shards is then killed (--how kill), paused with SIGSTOP (--how stop), or given a hung disk
(--how hang). Writes to every shard are attempted through the other nodes every 25 ms. The
result is the time from the failure until every shard has acknowledged a write.`,
			numbers: []numberFlag{{"times", 20, 1, 10_000, "number of failovers"}},
			flags:   func(f *pflag.FlagSet) { f.String("how", "kill", "kind of failure: kill, stop or hang") },
			check: func(s *scenarioSettings, f *cli.SettingErrors) {
				f.Check(slices.Contains([]string{"kill", "stop", "hang"}, s.How), "how", "%q is not kill, stop or hang", s.How)
			},
			run: func(ctx context.Context, s scenarioSettings, c faultlab.Config) (faultlab.Report, error) {
				return scenarios.Failover(ctx, c, s.How, s.Times, func(o scenarios.Outage) { fmt.Fprintln(p.Stdout, o) })
			},
			file: func(s scenarioSettings) string { return "failover-" + s.How },
		},
		{
			name: "scale", section: clusterMeasurements,
			short: "Grow, shrink and restart a local cluster under load", nodes: 3, voters: 1,
			long: `The command starts a local cluster of 'vertebra serve' processes and loads --people patients.
Four clients read, two rename patients and one searches, through any ready node, retrying for up
to five seconds. Two nodes then join, the first node is drained and removed, and the rest get a
rolling restart.

With --old-binary, every second node runs that binary until its restart, to test a mixed
cluster.

Exit status: 0 success, 1 error, 2 invalid usage, 3 requests failed.`,
			defaults: map[string]string{"shards": "6"},
			numbers: []numberFlag{
				{"people", 5000, 0, cli.MaxPatients, "number of patients to load, at least 16"},
				{"years", 0, 0, cli.MaxYears, "also load as many patients with this many years of history"},
			},
			flags: func(f *pflag.FlagSet) {
				steadyClients(f)
				f.String("old-binary", "", "binary of the previous release that every second node runs until it is restarted")
			},
			check: func(s *scenarioSettings, f *cli.SettingErrors) {
				times(s, f)
				oldBinary(s, f)
			},
			run: func(ctx context.Context, s scenarioSettings, c faultlab.Config) (faultlab.Report, error) {
				return scenarios.Scale(ctx, c, scenarios.ScaleConfig{
					Old: s.OldBinary, People: max(s.People, 16), Years: s.Years, Think: s.Think, Steady: s.Steady, Timeout: s.Patience,
				})
			},
		},
		{
			name: "wipe", section: clusterMeasurements,
			short: "Erase a node's disk and measure how long the node takes to recover", nodes: 3, voters: 1,
			long: `The command starts a local cluster of 'vertebra serve' processes and loads --file, which comes
from 'vertebra generate'. While clients read, rename and search through the other nodes, the
last node is restarted with an empty data directory. It has recovered when it votes in every
shard, no move is in progress, and it can search all shards locally.

Exit status: 0 success, 1 error, 2 invalid usage, 3 requests failed.`,
			defaults: map[string]string{"patience": "1h0m0s"},
			numbers:  []numberFlag{{"sample", 1000, 0, cli.MaxPatients, "number of patients that the clients read, rename and search for"}},
			flags: func(f *pflag.FlagSet) {
				steadyClients(f)
				f.String("file", "", "NDJSON file of patients (required)")
			},
			check: func(s *scenarioSettings, f *cli.SettingErrors) {
				times(s, f)
				f.Check(s.File != "", "file", "is required: create one with vertebra generate")
			},
			run: func(ctx context.Context, s scenarioSettings, c faultlab.Config) (faultlab.Report, error) {
				return scenarios.WipeNode(ctx, c, scenarios.WipeConfig{File: s.File, Sample: s.Sample, Think: s.Think, Steady: s.Steady, Timeout: s.Patience})
			},
		},
		{
			name: "wan", section: clusterMeasurements,
			short: "Measure latency across three simulated data centres, then partition one", nodes: 3, voters: 1,
			long: `The command starts a local cluster of 'vertebra serve' processes in three data centres with
one-way delays of 10, 20 and 35 ms. Further nodes share those data centres. From each one, it
measures reads and searches with max-age=5, linearizable reads and writes, and compares them
with the network delay alone. The near and far columns count responses from nodes in the same
and in other data centres; proofs counts rounds of leadership confirmation.

Finally, dc3 is partitioned from the others and reconnected.

Exit status: 0 success, 1 error or no recovery, 2 invalid usage, 3 a stale read.`,
			defaults: map[string]string{"nodes": "5", "shards": "6"},
			flags: func(f *pflag.FlagSet) {
				patience(f)
				f.Duration("each", 5*time.Second, "how long to measure each kind of request")
				f.Duration("cut", 20*time.Second, "how long dc3 is partitioned")
			},
			check: times,
			run: func(ctx context.Context, s scenarioSettings, c faultlab.Config) (faultlab.Report, error) {
				return scenarios.MeasureWAN(ctx, c, scenarios.WANConfig{Each: s.Each, Cut: s.Cut, Timeout: s.Patience})
			},
		},
		{
			name: "idle", section: clusterMeasurements,
			short: "Measure the resource use of an idle cluster with many shards", nodes: 1, voters: 1,
			long: `The command starts a local cluster of 'vertebra serve' processes and sends it no requests. The
connection count is the number of inbound peer connections per node.`,
			defaults: map[string]string{"shards": "100"},
			flags: func(f *pflag.FlagSet) {
				patience(f)
				f.Duration("for", 30*time.Second, "how long to measure")
			},
			check: times,
			run: func(ctx context.Context, s scenarioSettings, c faultlab.Config) (faultlab.Report, error) {
				return scenarios.MeasureIdle(ctx, c, s.For)
			},
		},
		{
			name: "mailbox", short: "Send a large mailbox message through a local cluster and verify the download", nodes: 3, voters: 3,
			long: `The command starts a local cluster of 'vertebra serve' processes and uploads the message in
chunks, each through a different node. With --kill, the leader of the mailbox's shard is killed
halfway, and the interrupted chunk is resent. Small messages are timed concurrently. Memory is
each process's peak resident set. The test needs disk space of about fifteen times the message
size.

With --across-centres the nodes are in three data centres with one-way delays of 10, 20 and
35 ms. The leaders are in dc1, and all requests go to dc3.

Exit status: 0 success, 1 error, 2 invalid usage, 3 the download differs.`,
			flags: func(f *pflag.FlagSet) {
				f.Int64("mib", 2048, "message size in MiB")
				f.Int64("chunk-mib", 100, "chunk size in MiB, up to 100")
				f.Bool("kill", true, "kill the leader halfway through the upload")
				f.Bool("across-centres", false, "upload from the farthest of three simulated data centres")
			},
			check: func(s *scenarioSettings, f *cli.SettingErrors) {
				f.Check(s.Chunk >= 1 && s.Chunk <= 100, "chunk-mib", "%d is not between 1 and 100", s.Chunk)
				f.Check(s.MiB >= 1 && s.MiB <= 100<<10, "mib", "%d is not between 1 and 102400", s.MiB)
			},
			run: func(ctx context.Context, s scenarioSettings, c faultlab.Config) (faultlab.Report, error) {
				return scenarios.Mailbox(ctx, c, scenarios.MailboxRun{
					Bytes: s.MiB << 20, ChunkBytes: s.Chunk << 20, Kill: s.Kill, Across: s.Across,
				})
			},
		},
		{
			name: "events", short: "Update patients and verify the events delivered to subscribers", nodes: 1, voters: 1,
			long: `The command starts a local cluster of 'vertebra serve' processes. Each organisation subscribes
to one practice, which has one patient in a hundred, and some patients have individual
subscriptions. Patients are updated through all nodes while, with --faults, nodes are killed,
paused and partitioned. Every acknowledged update must reach every subscribed mailbox exactly
once, in order for each patient.

Exit status: 0 success, 1 error, 2 invalid usage, 3 lost, duplicated or reordered events.`,
			numbers: []numberFlag{
				{"changes", 100_000, 1, 10_000_000, "number of updates"},
				{"people", 20_000, 32, 1_000_000, "number of patients"},
				{"personal", 10_000, 0, 1_000_000, "number of patients with an individual subscription"},
				{"organisations", 200, 0, 9999, "number of subscribing organisations"},
				{"webhooks", 0, 0, 1000, "number of webhooks, each subscribed to one practice"},
			},
			flags: func(f *pflag.FlagSet) {
				f.Int("rate", 0, "updates per second; 0 means unlimited")
				f.Float64("refusing", 0.2, "fraction of requests that each webhook rejects")
				f.Bool("faults", true, "kill, pause and partition nodes during the run")
			},
			check: func(s *scenarioSettings, f *cli.SettingErrors) {
				f.Check(s.Personal <= s.People, "personal", "%d is not between 0 and the people", s.Personal)
				f.Check(s.Rate >= 0, "rate", "%d is negative", s.Rate)
				f.Check(s.Refusing >= 0 && s.Refusing < 1, "refusing", "%v is not between 0 and 1", s.Refusing)
			},
			run: func(ctx context.Context, s scenarioSettings, c faultlab.Config) (faultlab.Report, error) {
				return scenarios.Events(ctx, c, scenarios.EventRun{Changes: s.Changes, People: s.People, Personal: s.Personal,
					Organisations: s.Organisations, Rate: s.Rate, Faults: s.Faults, Webhooks: s.Webhooks, Refusing: s.Refusing})
			},
			file: func(s scenarioSettings) string { return fmt.Sprintf("events-%d", s.Seed) },
		},
		{
			name: "release", short: "Release prescriptions from competing pharmacy tills under faults", nodes: 1, voters: 1,
			whole: `Release nominated prescriptions through all nodes of a local cluster, while nodes are killed,
paused and partitioned.

Each patient starts with one prescription, and surgeries order more during the run. Each
pharmacy's tills release its nominated prescriptions, dispense some and return others. At the
end, every prescription must have gone to exactly one till, every till must know which it
received, the tracker must agree, the replicas must be equal, and each prescription's history
must follow the allowed state transitions.

Exit status: 0 success, 1 error, 2 invalid usage, 3 a check failed.`,
			numbers: []numberFlag{
				{"pharmacies", 50, 1, 1000, "number of pharmacies"}, {"tills", 2, 1, 10, "tills per pharmacy"}, {"people", 1000, 1, 100_000, "number of patients"},
			},
			flags: func(f *pflag.FlagSet) {
				f.Duration("for", time.Minute, "how long to inject faults")
				f.String("mix", "", "fault mix, as in 'bench faults' (default kill, pause and cut)")
			},
			check: atLeastASecond,
			run: func(ctx context.Context, s scenarioSettings, c faultlab.Config) (faultlab.Report, error) {
				c.Duration, c.Mix = s.For, s.Mix
				return scenarios.Release(ctx, c, scenarios.PharmacyConfig{Pharmacies: s.Pharmacies, Tills: s.Tills, Patients: s.People})
			},
		},
		{
			name: "aliases", short: "Check that pointer IDs stay unique under concurrent creation and faults", nodes: 2, voters: 1,
			long: `Two clients upsert the same pointer ID for different patients through different nodes, while
nodes are killed, paused and partitioned. Each retries with the same request ID until it gets a
result. Exactly one of each pair must succeed, and reads must never return the other. At the
end, every node must have only the winning pointer, both by ID and in searches for the two
patients.

Exit status: 0 success, 1 error, 2 invalid usage, 3 a check failed.`,
			numbers: []numberFlag{{"times", 1000, 1, 1_000_000, "number of pointers"}},
			run: func(ctx context.Context, s scenarioSettings, c faultlab.Config) (faultlab.Report, error) {
				return scenarios.Aliases(ctx, c, s.Times)
			},
		},
		{
			name: "bookings", short: "Check that appointment slots are never double-booked under faults", nodes: 3, voters: 3,
			long: `--clients clients compete for each of --times slots through all nodes, five slots at a time,
while nodes are killed, paused and partitioned. Every fourth slot is cancelled and booked again.
Four more clients send and revoke referrals. Exactly one client must get each slot. At the end,
patients must have exactly their uncancelled bookings, and the receiver's mailbox must have each
change exactly once, in order for each patient.

Exit status: 0 success, 1 error, 2 invalid usage, 3 a check failed.`,
			numbers: []numberFlag{{"times", 1000, 1, 100_000, "number of slots"}, {"clients", 200, 2, 1000, "number of clients that compete for each slot"}},
			flags:   func(f *pflag.FlagSet) { f.Duration("for", time.Minute, "minimum duration of the referrals and faults") },
			check:   atLeastASecond,
			run: func(ctx context.Context, s scenarioSettings, c faultlab.Config) (faultlab.Report, error) {
				return scenarios.Bookings(ctx, c, scenarios.BookingRun{Slots: s.Times, Clients: s.Clients, For: s.For})
			},
		},
		{
			name: "submit", section: serviceMeasurements,
			short: "Benchmark a bulk submission and check that each record is stored exactly once", nodes: 1, voters: 1,
			long: `The command starts a local cluster of 'vertebra serve' processes and loads --people patients. A
provider submits --lines Encounters in one gzip file. One in twenty has a name instead of an NHS
number, and one in twenty moves an earlier Encounter to another patient. The time is measured
from the first byte to the report. With --kill, the node that processes the file is killed
halfway.

The report's counts must match those of an undisturbed run. The nodes are then stopped and their
data is read: each Encounter must be stored once, under the patient in its last line.

Exit status: 0 success, 1 error, 2 invalid usage, 3 a check failed.`,
			numbers: []numberFlag{{"lines", 200_000, 1, 10_000_000, "number of lines in the file"}, {"people", 50_000, 100, cli.MaxPatients, "number of patients to load first"}},
			flags: func(f *pflag.FlagSet) {
				f.Bool("kill", false, "kill the node that processes the file halfway through")
				f.Duration("steady", 0, "pause after loading, for data quality checks to finish")
			},
			check: func(s *scenarioSettings, f *cli.SettingErrors) {
				f.Check(s.Steady >= 0, "steady", "%v is negative", s.Steady)
				f.Check(!s.Kill || s.Nodes >= 3 && s.Voters >= 3, "kill", "needs three nodes and three replicas")
			},
			run: func(ctx context.Context, s scenarioSettings, c faultlab.Config) (faultlab.Report, error) {
				return scenarios.Submit(ctx, c, scenarios.SubmitRun{Lines: s.Lines, People: s.People, Kill: s.Kill, Steady: s.Steady})
			},
		},
		{
			name: "pointers", short: "Check that new pointers are immediately searchable through every node", nodes: 2, voters: 1,
			long: `The command starts a local cluster of 'vertebra serve' processes and creates --times pointers
through each node in turn. As soon as one is acknowledged, a consumer searches for it through
every node.

Exit status: 0 success, 1 error, 2 invalid usage, 3 a pointer was not found.`,
			numbers: []numberFlag{{"times", 1000, 1, 1_000_000, "number of pointers"}},
			run: func(ctx context.Context, s scenarioSettings, c faultlab.Config) (faultlab.Report, error) {
				return scenarios.FreshPointers(ctx, c, s.Times)
			},
		},
	}
}

// runFaults performs the fault runs, printing and saving each result as it completes.
func (p *benchProgram) runFaults(ctx context.Context, s scenarioSettings, c faultlab.Config) (faultlab.Report, error) {
	c.Duration, c.Mix, c.Clients, c.MinimumLoad, c.ReadLeases = s.For, s.Mix, s.Clients, s.MinLoad, strconv.FormatBool(s.Leases)
	c.Upgraded = s.OldBinary
	if c.Writes = s.Writes; c.Writes > 0 {
		// Spread the writes over more patients, because a long history is slow to check.
		c.Subjects, c.Life = max(2*faultlab.SteadySubjects, c.Writes), 2*time.Minute
	}
	if err := faultlab.WriteHeader(p.Stdout); err != nil {
		return nil, err
	}
	var results faultlab.Results
	for range s.Runs {
		result, err := faultlab.Run(ctx, c)
		if err != nil {
			return results, fmt.Errorf("run with seed %d: %w", c.Seed, err)
		}
		results = append(results, result)
		if err := errors.Join(faultlab.WriteRow(p.Stdout, result), p.saveReport(s.Out, "faults", results)); err != nil {
			return results, err
		}
		c.Seed++
	}
	return results, nil
}
