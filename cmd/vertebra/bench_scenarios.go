package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	faultlab "vertebra/bench/faults"
)

// scenarios returns the bench subcommands that start their own cluster.
func (p *program) scenarios() []scenario {
	atLeastASecond := func(s *scenarioSettings, f *faults) {
		f.check(s.For >= time.Second && s.For <= time.Hour, "for", "%v is not between 1s and 1h", s.For)
	}
	patience := func(f *pflag.FlagSet) {
		f.Duration("patience", 10*time.Minute, "how long moves may take, and a node that catches up")
	}
	steadyClients := func(f *pflag.FlagSet) {
		patience(f)
		f.Duration("think", 20*time.Millisecond, "how long each client waits between two calls")
		f.Duration("steady", 15*time.Second, "how long phases last in which nothing is going on")
	}
	times := func(s *scenarioSettings, f *faults) {
		f.check(s.Patience > 0, "patience", "%v is not above 0", s.Patience)
		f.check(s.Think >= 0, "think", "%v is below 0", s.Think)
		f.check(s.Steady >= 0, "steady", "%v is below 0", s.Steady)
		f.check(s.For >= 0, "for", "%v is below 0", s.For)
		f.check(s.Each >= 0 && s.Cut >= 0, "each", "%v and %v: neither it nor --cut can be below 0", s.Each, s.Cut)
	}
	oldBinary := func(s *scenarioSettings, f *faults) {
		if s.OldBinary != "" {
			old, err := labConfig(s.OldBinary)
			f.check(err == nil, "old-binary", "%v", err)
			s.OldBinary = old.Binary
		}
	}
	return []scenario{
		{
			name: "faults", short: "Break a cluster of real processes and judge what its clients saw", nodes: 1, voters: 1,
			long: `Each run starts 'vertebra serve' processes on loopback in temporary folders, gives them
clients at every node, and carries out faults drawn from the seed: the first run has
--seed, the next one more, and so on. Reads, searches and writes are judged by porcupine
as a register for each person; bounded reads against their bound; in the end everything
acknowledged has to be there through every node, the same on each.

The mix resize breaks nothing. After an eighth of the run it makes four times as many shards
and merges them again, one step at a time, spread over most of the rest. It reports the p99 of
reads before and meanwhile, and no request may fail.

A run below --min-load answered operations a second is void. Histories and logs of runs
with findings are kept in --out.

Exit status: 0 all runs passed, 1 stopped, 2 wrong use, 3 a run failed or is void.`,
			numbers: []numberFlag{{"runs", 1, 1, 10_000, "how many runs"}, {"clients", 4, 1, 64, "clients at each node"},
				{"writes", 0, 0, 100_000, "writes a second beside those of the clients, in batches of 50 over gRPC"}},
			flags: func(f *pflag.FlagSet) {
				f.Duration("for", time.Minute, "how long each run lasts")
				f.String("mix", "all", "faults: "+strings.Join(faultlab.Mixes(), ", "))
				addLeaseFlag(f, "whether the nodes answer reads by leases: true, false or auto")
				f.String("old-binary", "", "an older vertebra that forms the cluster, which is upgraded before the run")
				f.Float64("min-load", 50, "answered operations a second below which a run is void")
			},
			check: func(s *scenarioSettings, f *faults) {
				atLeastASecond(s, f)
				oldBinary(s, f)
				f.check(s.MinLoad >= 0, "min-load", "%v is below 0", s.MinLoad)
			},
			run: p.runFaults,
		},
		{
			name: "restores", short: "Back up real processes under faults, restore them, and judge what comes back", nodes: 3, voters: 3,
			long: `Clients work at every node of a cluster of 'vertebra serve' processes while nodes are killed,
paused and cut off, disks are slow or full, and shards are moved, split and merged. The log
is shipped, and --times backups are taken at random moments, ten of each cluster. For each,
its own moment or a later one is restored, with --exactly and without, and a node is started
on it. People have to be as the clients' histories allow for that moment, a mailbox has to
have each of their changes once, and later restrictions have to stand unless it was exact.

Exit status: 0 nothing wrong, 1 stopped, 2 wrong use, 3 something was wrong.`,
			defaults: map[string]string{"nodes": "4", "shards": "2"},
			numbers:  []numberFlag{{"times", 100, 1, 10_000, "how many backups"}},
			run: func(ctx context.Context, s scenarioSettings, c faultlab.Config) (faultlab.Seen, error) {
				return faultlab.Restores(ctx, c, s.Times)
			},
		},
		{
			name: "export", short: "Take extracts of real processes beside writes, and while they are killed", nodes: 3, voters: 3,
			long: `--people are loaded into a cluster of 'vertebra serve' processes. Clients read, change and
opt them out all the time. One extract of all is measured: its rate, and the p99 of reads before
and meanwhile. Two more, with and without names, run while the nodes are killed in turn. Each has
to be the state of one moment within its kick-off, with nobody doubled or missing.

Exit status: 0 nothing wrong, 1 stopped, 2 wrong use, 3 something was wrong.`,
			numbers: []numberFlag{{"people", 20_000, 1000, 10_000_000, "how many people"}, {"writes", 1000, 0, 100_000, "writes a second, in batches of 50 over gRPC"}},
			flags: func(f *pflag.FlagSet) {
				f.Duration("for", 30*time.Second, "how long reads are measured before the first extract")
			},
			check: atLeastASecond,
			run: func(ctx context.Context, s scenarioSettings, c faultlab.Config) (faultlab.Seen, error) {
				return faultlab.Extracts(ctx, c, faultlab.ExtractRun{People: s.People, Writes: s.Writes, Steady: s.For})
			},
		},
		isolationScenario(atLeastASecond, oldBinary),
		{
			name: "failover", short: "Lose the leader of real processes and measure until its shards take writes again", nodes: 3, voters: 3,
			long: `A cluster of 'vertebra serve' processes is started on loopback, and the node that leads
most shards is killed (--how kill), stopped with SIGSTOP (--how stop), or left with a disk
from which no write returns (--how hang), --times times.
Through the other nodes writes are tried every 25 ms on every shard; the time is from
the loss to when the last shard acknowledged one.`,
			numbers: []numberFlag{{"times", 20, 1, 10_000, "how often a leader is lost"}},
			flags:   func(f *pflag.FlagSet) { f.String("how", "kill", "kill, stop or hang") },
			check: func(s *scenarioSettings, f *faults) {
				f.check(slices.Contains([]string{"kill", "stop", "hang"}, s.How), "how", "%q is none of kill, stop and hang", s.How)
			},
			run: func(ctx context.Context, s scenarioSettings, c faultlab.Config) (faultlab.Seen, error) {
				return faultlab.Failover(ctx, c, s.How, s.Times, func(o faultlab.Outage) { fmt.Fprintln(p.stdout, o) })
			},
			file: func(s scenarioSettings) string { return "failover-" + s.How },
		},
		{
			name: "scale", short: "Grow, shrink and restart a cluster of real processes under load", nodes: 3, voters: 1,
			long: `A cluster of 'vertebra serve' processes is started on loopback and given --people. Four
clients read, two rename people and one searches, each call through any node that is
ready; one without an answer is tried again for five seconds. Meanwhile two nodes join,
the first one is drained and removed, and all others are restarted one after the other.

With --old-binary every second node runs that binary until its restart, so that old and
new ones work together.

Exit status: 0 no request failed, 1 stopped, 2 wrong use, 3 requests failed.`,
			defaults: map[string]string{"shards": "6"},
			numbers:  []numberFlag{{"people", 5000, 0, maxPatients, "people who are created before, 16 at least"}},
			flags: func(f *pflag.FlagSet) {
				steadyClients(f)
				f.String("old-binary", "", "an older vertebra that every second node runs until it is restarted")
			},
			check: func(s *scenarioSettings, f *faults) {
				times(s, f)
				oldBinary(s, f)
			},
			run: func(ctx context.Context, s scenarioSettings, c faultlab.Config) (faultlab.Seen, error) {
				return faultlab.Scale(ctx, c, faultlab.Growth{Old: s.OldBinary, People: max(s.People, 16), Think: s.Think, Steady: s.Steady, Patience: s.Patience})
			},
		},
		{
			name: "wipe", short: "Take a node's disk away and measure how it comes back", nodes: 3, voters: 1,
			long: `A cluster of 'vertebra serve' processes is started on loopback, and the people of --file,
as 'vertebra generate' makes them, are loaded. While clients read, rename and search
people through the others, the last node is stopped, its folder emptied, and started
again. It is back when it votes in all shards, nothing moves, and it answers a search of
all shards without asking another node.

Exit status: 0 no request failed, 1 stopped, 2 wrong use, 3 requests failed.`,
			defaults: map[string]string{"patience": "1h0m0s"},
			numbers:  []numberFlag{{"sample", 1000, 0, maxPatients, "how many of them the clients read, rename and search"}},
			flags: func(f *pflag.FlagSet) {
				steadyClients(f)
				f.String("file", "", "people, one Patient a line; needed")
			},
			check: func(s *scenarioSettings, f *faults) {
				times(s, f)
				f.check(s.File != "", "file", "is needed: vertebra generate makes one")
			},
			run: func(ctx context.Context, s scenarioSettings, c faultlab.Config) (faultlab.Seen, error) {
				return faultlab.WipeNode(ctx, c, faultlab.Wipe{File: s.File, Sample: s.Sample, Think: s.Think, Steady: s.Steady, Patience: s.Patience})
			},
		},
		{
			name: "wan", short: "Measure clients of three data centres that are apart, and cut one off", nodes: 3, voters: 1,
			long: `A cluster of 'vertebra serve' processes is started on loopback, its nodes in three data
centres that are 10, 20 and 35 ms apart, one way; nodes beyond the third stand beside the
first ones and hold what they are given. In each data centre reads and searches of
max-age=5, linearizable reads and writes are measured, beside what the distances alone
make of them. near and far count what nodes of the same and of other data centres
answered, proofs the rounds that asked whether something is current.

Then dc3 is cut off from both others, and healed.

Exit status: 0 measured, 1 stopped or not healed, 2 wrong use, 3 a stale read.`,
			defaults: map[string]string{"nodes": "5", "shards": "6"},
			flags: func(f *pflag.FlagSet) {
				patience(f)
				f.Duration("each", 5*time.Second, "how long each kind of call is measured")
				f.Duration("cut", 20*time.Second, "how long dc3 is cut off")
			},
			check: times,
			run: func(ctx context.Context, s scenarioSettings, c faultlab.Config) (faultlab.Seen, error) {
				return faultlab.MeasureDistance(ctx, c, faultlab.Distance{Each: s.Each, Cut: s.Cut, Patience: s.Patience})
			},
		},
		{
			name: "idle", short: "Measure what a cluster of many shards costs that nobody asks for anything", nodes: 1, voters: 1,
			long: `A cluster of 'vertebra serve' processes is started on loopback and left alone. Connections
are those that the other nodes have to a node. An older --binary is given the flags that
it knows.`,
			defaults: map[string]string{"shards": "100"},
			flags: func(f *pflag.FlagSet) {
				patience(f)
				f.Duration("for", 30*time.Second, "how long it is measured")
			},
			check: times,
			run: func(ctx context.Context, s scenarioSettings, c faultlab.Config) (faultlab.Seen, error) {
				return faultlab.MeasureIdle(ctx, c, s.For)
			},
		},
		{
			name: "mailbox", short: "Send one large message through a cluster of real processes and compare what comes out", nodes: 3, voters: 3,
			long: `A cluster of 'vertebra serve' processes is started on loopback in temporary folders. The
message is sent in chunks, each through another node; half way, with --kill, the node
that leads the mailbox's shard is killed while a chunk is under way, which is then sent again.
Small messages are sent beside it and timed. Memory is each process's largest resident
set. The disk needs about fifteen times the message's size.

Exit status: 0 all right, 1 stopped, 2 wrong use, 3 what was downloaded differs.`,
			flags: func(f *pflag.FlagSet) {
				f.Int64("mib", 2048, "size of the message in MiB")
				f.Int64("chunk-mib", 100, "size of a chunk in MiB, 100 at most")
				f.Bool("kill", true, "kill a leader half way")
			},
			check: func(s *scenarioSettings, f *faults) {
				f.check(s.Chunk >= 1 && s.Chunk <= 100, "chunk-mib", "%d is not between 1 and 100", s.Chunk)
				f.check(s.MiB >= 1 && s.MiB <= 100<<10, "mib", "%d is not between 1 and 102400", s.MiB)
			},
			run: func(ctx context.Context, s scenarioSettings, c faultlab.Config) (faultlab.Seen, error) {
				return faultlab.Mailbox(ctx, c, faultlab.MailboxRun{Bytes: s.MiB << 20, ChunkBytes: s.Chunk << 20, Kill: s.Kill})
			},
		},
		{
			name: "events", short: "Change people, and compare what subscribers' mailboxes are told with the changes", nodes: 1, voters: 1,
			long: `A cluster of 'vertebra serve' processes is started on loopback in temporary folders, where
organisations subscribe to the people of a practice each, one in a hundred, and some people
are asked about by themselves. People are changed through all nodes while, with --faults,
nodes are killed, paused and cut off. Every acknowledged change has to be in every mailbox
that it is for, once, and those of one person in their order.

Exit status: 0 all right, 1 stopped, 2 wrong use, 3 something was lost, twice or out of order.`,
			numbers: []numberFlag{
				{"changes", 100_000, 1, 10_000_000, "changes of people"},
				{"people", 20_000, 32, 1_000_000, "people who are changed"},
				{"personal", 10_000, 0, 1_000_000, "people who are asked about by themselves"},
				{"organisations", 200, 0, 9999, "organisations that subscribe"},
				{"webhooks", 0, 0, 1000, "webhooks, for the people of a practice each"},
			},
			flags: func(f *pflag.FlagSet) {
				f.Int("rate", 0, "changes a second; 0 is as fast as clients can")
				f.Float64("refusing", 0.2, "share of its requests that a webhook refuses")
				f.Bool("faults", true, "kill, pause and cut off nodes meanwhile")
			},
			check: func(s *scenarioSettings, f *faults) {
				f.check(s.Personal <= s.People, "personal", "%d is not between 0 and the people", s.Personal)
				f.check(s.Rate >= 0, "rate", "%d is below 0", s.Rate)
				f.check(s.Refusing >= 0 && s.Refusing < 1, "refusing", "%v is not between 0 and 1", s.Refusing)
			},
			run: func(ctx context.Context, s scenarioSettings, c faultlab.Config) (faultlab.Seen, error) {
				return faultlab.Events(ctx, c, faultlab.EventRun{Changes: s.Changes, People: s.People, Personal: s.Personal,
					Organisations: s.Organisations, Rate: s.Rate, Faults: s.Faults, Webhooks: s.Webhooks, Refusing: s.Refusing})
			},
			file: func(s scenarioSettings) string { return fmt.Sprintf("events-%d", s.Seed) },
		},
		{
			name: "release", short: "Have pharmacies release prescriptions through a cluster that is broken meanwhile", nodes: 1, voters: 1,
			whole: `Have pharmacies release nominated prescriptions through all nodes of a cluster of
'vertebra serve' processes, while nodes are killed and paused and links are cut.

--people have a prescription each to begin with; surgeries send more meanwhile. Each
pharmacy has --tills that release what is nominated to it, hand some over and give some
back. In the end every prescription has to have been given to exactly one till, every
till has to know what it was given, the tracker has to show what was done, replicas have
to be equal, and on each node the log of each prescription has to obey the table of the
service.

Exit status: 0 nothing is wrong, 1 stopped, 2 wrong use, 3 something is.`,
			numbers: []numberFlag{
				{"pharmacies", 50, 1, 1000, "pharmacies"}, {"tills", 2, 1, 10, "tills of each pharmacy"}, {"people", 1000, 1, 100_000, "patients"},
			},
			flags: func(f *pflag.FlagSet) {
				f.Duration("for", time.Minute, "how long faults are carried out")
				f.String("mix", "", "faults, as bench faults has them; empty is kill, pause and cut")
			},
			check: atLeastASecond,
			run: func(ctx context.Context, s scenarioSettings, c faultlab.Config) (faultlab.Seen, error) {
				c.Duration, c.Mix = s.For, s.Mix
				return faultlab.Release(ctx, c, faultlab.HighStreet{Pharmacies: s.Pharmacies, Tills: s.Tills, Patients: s.People})
			},
		},
		{
			name: "aliases", short: "Create pointers of one id twice at the same moment while real processes break", nodes: 2, voters: 1,
			long: `Two clients upsert the same id through two nodes about different people, --times times,
while nodes are killed, stopped and cut off. Each asks again with its request id until
it is told. Exactly one of each pair has to be told that it made the pointer, reads
have to show that one or none, and in the end every node has exactly that one, by its id
and by searches for both people.

Exit status: 0 nothing wrong, 1 stopped, 2 wrong use, 3 something was wrong.`,
			numbers: []numberFlag{{"times", 1000, 1, 1_000_000, "how many"}},
			run: func(ctx context.Context, s scenarioSettings, c faultlab.Config) (faultlab.Seen, error) {
				return faultlab.Aliases(ctx, c, s.Times)
			},
		},
		{
			name: "bookings", short: "Have many clients book one slot at once, and refer people, while real processes break", nodes: 3, voters: 3,
			long: `--clients book one slot at the same moment through all nodes, --times times and five slots
at a time, while nodes are killed, stopped and cut off. Every fourth slot is cancelled and
booked again. Four more clients send and revoke referrals meanwhile. Exactly one client has
to get each slot. In the end people have to have the bookings that stand and no others, and
the receiver's mailbox each change once, those of one person in their order.

Exit status: 0 nothing wrong, 1 stopped, 2 wrong use, 3 something was wrong.`,
			numbers: []numberFlag{{"times", 1000, 1, 100_000, "how many slots"}, {"clients", 200, 2, 1000, "clients that want each slot"}},
			flags:   func(f *pflag.FlagSet) { f.Duration("for", time.Minute, "how long referrals and faults go on at least") },
			check:   atLeastASecond,
			run: func(ctx context.Context, s scenarioSettings, c faultlab.Config) (faultlab.Seen, error) {
				return faultlab.Bookings(ctx, c, faultlab.BookingRun{Slots: s.Times, Clients: s.Clients, For: s.For})
			},
		},
		{
			name: "submit", short: "Submit a file of activity to real processes: records a second, each stored once with its person", nodes: 1, voters: 1,
			long: `A cluster of 'vertebra serve' processes is started on loopback and given --people. A provider
sends --lines Encounters as one gzip file. One in twenty has a name in place of an NHS number,
and one in twenty moves an earlier Encounter to another person. The time is from the first byte
sent to the report. With --kill, the node that works on the file is killed half way.

The report has to count the lines as an undisturbed run does. Then the nodes are stopped and
their folders read: each Encounter has to be there once, with the person of its last line.

Exit status: 0 nothing wrong, 1 stopped, 2 wrong use, 3 something was wrong.`,
			numbers: []numberFlag{{"lines", 200_000, 1, 10_000_000, "lines of the file"}, {"people", 50_000, 100, maxPatients, "people who are loaded before"}},
			flags: func(f *pflag.FlagSet) {
				f.Bool("kill", false, "kill the node that works on the file, half way")
				f.Duration("steady", 0, "how long to wait after the load, which data quality works off at 400 people a second")
			},
			check: func(s *scenarioSettings, f *faults) {
				f.check(s.Steady >= 0, "steady", "%v is below 0", s.Steady)
				f.check(!s.Kill || s.Nodes >= 3 && s.Voters >= 3, "kill", "needs three nodes and three replicas")
			},
			run: func(ctx context.Context, s scenarioSettings, c faultlab.Config) (faultlab.Seen, error) {
				return faultlab.Submit(ctx, c, faultlab.SubmitRun{Lines: s.Lines, People: s.People, Kill: s.Kill, Steady: s.Steady})
			},
		},
		{
			name: "pointers", short: "Create pointers on real processes and search for each at once through every node", nodes: 2, voters: 1,
			long: `A cluster of 'vertebra serve' processes is started on loopback. --times pointers are
created through one node after another; as soon as one is acknowledged, a consumer
searches for it through every node.

Exit status: 0 all found, 1 stopped, 2 wrong use, 3 one was not found.`,
			numbers: []numberFlag{{"times", 1000, 1, 1_000_000, "how many"}},
			run: func(ctx context.Context, s scenarioSettings, c faultlab.Config) (faultlab.Seen, error) {
				return faultlab.FreshPointers(ctx, c, s.Times)
			},
		},
	}
}

// runFaults performs the fault runs, printing and saving each result as it completes.
func (p *program) runFaults(ctx context.Context, s scenarioSettings, c faultlab.Config) (faultlab.Seen, error) {
	c.Duration, c.Mix, c.Clients, c.MinimumLoad, c.ReadLeases = s.For, s.Mix, s.Clients, s.MinLoad, s.Leases.chosen()
	c.Upgraded = s.OldBinary
	if c.Writes = s.Writes; c.Writes > 0 {
		// Spread the writes over more patients, because a long history is slow to check.
		c.Subjects, c.Life = max(2*faultlab.SteadySubjects, c.Writes), 2*time.Minute
	}
	if err := faultlab.WriteHead(p.stdout); err != nil {
		return nil, err
	}
	var results faultlab.Results
	for range s.Runs {
		result, err := faultlab.Run(ctx, c)
		if err != nil {
			return results, fmt.Errorf("run with seed %d: %w", c.Seed, err)
		}
		results = append(results, result)
		if err := errors.Join(faultlab.WriteRow(p.stdout, result), p.keepMeasured(s.Out, "faults", results)); err != nil {
			return results, err
		}
		c.Seed++
	}
	return results, nil
}
