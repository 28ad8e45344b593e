package simulation

import (
	"context"
	"fmt"
	"slices"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/placement"
	"vertebra/lab/diskfault"
	"vertebra/lab/simnet"
	"vertebra/storage/record"
)

const (
	// stableFor is how long a lasting fault is left alone before the status must describe it.
	stableFor = time.Minute
	// writableWithin is how long a shard may take to accept a write after a node stops. It covers several elections.
	writableWithin = 30 * time.Second
	// lastingFrom is the length of a run from which its plan ends with a lasting fault.
	lastingFrom = 10 * time.Minute
)

// lastingFaults returns the faults of nodes that still respond. Each stays unchanged for stableFor, and is followed by
// checkStopping. They have no weight: a long plan ends with one of them.
func lastingFaults() []faultKind {
	// servesAll means that every node must keep serving every shard.
	lasting := func(name string, servesAll bool, begin func(injection) (mend func())) faultKind {
		return faultKind{name: name, reach: alone, run: func(b injection) bool {
			mend := begin(b)
			if mend == nil {
				return false
			}
			defer mend()
			b.w.sleep(stableFor)
			for _, m := range b.w.machines {
				if servesAll {
					b.w.checkWritable("not served", m, name)
				}
			}
			b.checkStopping()
			return true
		}}
	}
	oneLink := func(bothWays bool) func(injection) func() {
		return func(b injection) func() {
			return b.degradeLinks([]*machine{oneOf(b.rng, b.w.others(b.m)...)}, true, bothWays, simnet.Conditions{Cut: true})
		}
	}
	return []faultKind{
		lasting("lasting cut", true, oneLink(true)),
		lasting("lasting one-way cut", true, oneLink(false)),
		lasting("lasting delay", true, func(b injection) func() {
			return b.degradeLinks(b.w.others(b.m), true, true, simnet.Conditions{Delay: 150 * time.Millisecond})
		}),
		lasting("lasting narrow link", false, func(b injection) func() {
			return b.degradeLinks(b.w.others(b.m), true, false, simnet.Conditions{BytesPerSecond: oneOf(b.rng, 3_000, 40_000, 300_000)})
		}),
		lasting("lasting hung disk", false, func(b injection) func() {
			if !locksAreWaits {
				return nil
			}
			return b.breakDisk(diskfault.Faults{Hangs: true})
		}),
	}
}

// drawLastingFault returns one of the last faults of a long plan. It has its own named random numbers, so the other
// faults of a seed do not depend on it.
func drawLastingFault(seed uint64, name string, kinds []faultKind, s shape) fault {
	d := newRand(seed, name)
	return fault{Kind: oneOf(d, kinds...).name, Machine: oneOf(d, 0, 1+d.IntN(s.Nodes)), Shard: d.IntN(s.Shards + 1), Seed: d.Uint64()}
}

// checkStopping checks the promise of the status: if any node reports a healthy cluster, or says that a node can be
// stopped, every shard accepts writes without that node. It tries one node, and prefers those without the fault,
// because the shards are more likely to depend on them.
func (b injection) checkStopping() {
	var statuses []placement.Status
	for _, m := range b.w.machines {
		b.w.check(m.ask(func(ctx context.Context, node *cluster.Node) error {
			s, err := node.Status(ctx)
			statuses = append(statuses, s)
			return err
		}))
	}
	candidates := b.w.others(b.m)
	b.rng.Shuffle(len(candidates), func(i, j int) { candidates[i], candidates[j] = candidates[j], candidates[i] })
	for _, victim := range append(candidates, b.m) {
		at := slices.IndexFunc(statuses, func(s placement.Status) bool { return s.Healthy || s.CanStop(victim.name).CanStop })
		if at < 0 {
			continue
		}
		b.w.logf("FAULT %s is stopped, as this status allows:\n%s", victim.name, statuses[at].Text())
		b.w.count("stopped as the status allows")
		if victim == b.m {
			victim.breakDisk(diskfault.Faults{}) // a crash copies the disk, which must not hang
		}
		victim.losePower(100, 0, true)
		defer victim.on()
		client := candidates[0]
		if client == victim {
			client = candidates[1]
		}
		b.w.checkWritable("stop not safe", client, fmt.Sprintf("%s, without %s", b.Kind, victim.name))
		return
	}
}

// checkWritable reports a finding unless a machine's node can commit an entry to every shard.
func (w *world) checkWritable(kind string, m *machine, during string) {
	write := func(ctx context.Context, node *cluster.Node) error {
		for _, s := range node.Table().Shards() {
			if _, err := s.Propose(ctx, record.Command{Kind: record.KindMarker}); err != nil {
				return fmt.Errorf("shard %d: %w", s.ID, err)
			}
		}
		return nil
	}
	err := m.ask(write)
	for limit := w.bus.Now() + writableWithin; err != nil && w.bus.Now() < limit; err = m.ask(write) {
		w.sleep(pollInterval)
	}
	if err != nil {
		w.report(kind, "%s cannot write (%s): %v", m.name, during, err)
	}
}
