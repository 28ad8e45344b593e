package simulation

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/placement"
	"vertebra/lab/diskfault"
	"vertebra/lab/simnet"
)

// machineFaults returns the faults of power, processes and clocks.
func machineFaults() []faultKind {
	return []faultKind{
		{name: "power", weight: 4, longest: 10 * time.Second, run: injection.losePower},
		{name: "power at a sync", weight: 4, longest: 2 * time.Second, run: func(b injection) bool {
			var syncs atomic.Int64
			syncs.Store(1 + b.rng.Int64N(12))
			reached := make(chan struct{})
			count := func() {
				if syncs.Add(-1) == 0 {
					close(reached)
				}
			}
			b.m.onSync.Store(&count)
			late := b.w.sleepUnless(20*time.Second, reached)
			b.m.onSync.Store(nil)
			b.w.sleep(upTo(b.rng, 2*fsyncTakes)) // during the sync, or right after it
			return locksAreWaits && !late && b.losePower()
		}},
		{name: "power while starting", weight: 1, longest: 2 * time.Second, run: func(b injection) bool {
			b.losePower()
			b.w.sleep(upTo(b.rng, oneOf(b.rng, 50*time.Millisecond, time.Second)))
			return b.losePower()
		}},
		{name: "power for long", weight: 1, longest: 4 * grace, run: injection.losePower},
		{name: "power of all", weight: 2, longest: 2 * time.Second, reach: everywhere, run: func(b injection) bool {
			var all sync.WaitGroup
			for _, m := range b.w.machines {
				each := b
				each.m, each.rng = m, newRand(b.Seed, m.name)
				each.Lasts = upTo(each.rng, b.Lasts)
				all.Go(func() { each.losePower() })
			}
			all.Wait()
			return true
		}},
		{name: "killed", weight: 2, longest: time.Second, run: func(b injection) bool {
			b.m.losePower(100, 0, true)
			return b.hold(b.m.on)
		}},
		{name: "restart", weight: 2, longest: 5 * time.Second, run: func(b injection) bool {
			b.m.off()
			return b.hold(b.m.on)
		}},
		{name: "frozen", weight: 2, longest: 15 * time.Second, run: func(b injection) bool {
			if !locksAreWaits {
				return false
			}
			return b.hold(b.freeze())
		}},
		// A leader that is stuck in a write does not step down. The others elect a new one, and then one of them
		// becomes reachable again.
		{name: "stuck and cut off", weight: 2, longest: 5 * time.Second, run: func(b injection) bool {
			if !locksAreWaits {
				return false
			}
			others, mendDisk := b.w.others(b.m), b.breakDisk(diskfault.Faults{Hangs: true})
			b.w.speedUp()
			b.w.sleep(upTo(b.rng, 500*time.Millisecond))
			first := b.rng.IntN(len(others))
			mendFirst := b.degradeLinks(others[first:first+1], true, true, simnet.Conditions{Cut: true})
			mendRest := b.degradeLinks(slices.Concat(others[:first], others[first+1:]), true, true, simnet.Conditions{Cut: true})
			b.w.sleep(2*time.Second + upTo(b.rng, 4*time.Second))
			mendFirst()
			return b.hold(mendRest, mendDisk)
		}},
		{name: "stalls", weight: 3, longest: 30 * time.Second, run: func(b injection) bool {
			if !locksAreWaits {
				return false
			}
			var mu sync.Mutex
			oneIn, longest := oneOf(b.rng, 3, 30), oneOf(b.rng, 3*time.Millisecond, 50*time.Millisecond, time.Second)
			b.m.clock.OnRead(func() {
				mu.Lock()
				stalls, lasts := b.rng.IntN(oneIn) == 0, upTo(b.rng, upTo(b.rng, longest))
				mu.Unlock()
				if stalls {
					b.w.sleep(lasts)
				}
			})
			return b.hold(func() { b.m.clock.OnRead(nil) })
		}},
		{name: "clock set", weight: 2, longest: time.Minute, run: func(b injection) bool {
			most := oneOf(b.rng, 2*time.Second, time.Minute, 90*time.Minute)
			by := upTo(b.rng, 2*most) - most
			b.w.logf("the clock of %s is set by %v", b.m.name, by)
			b.w.noteSkew(b.Lasts, by)
			b.m.clock.Shift(by)
			return b.hold(func() { b.m.clock.Shift(-by) })
		}},
		{name: "clock fast", weight: 1, longest: time.Minute, run: func(b injection) bool {
			by := 0.4 * b.rng.Float64() // read leases tolerate 50%
			b.w.noteSkew(b.Lasts, time.Duration(by*float64(b.Lasts)))
			return b.hold(b.m.clock.RunFast(by))
		}},
	}
}

// freeze stops the machine's links, its disk, and the goroutines that read its clock.
func (b injection) freeze() (thaw func()) {
	thawed := make(chan struct{})
	b.m.clock.OnRead(func() { <-thawed })
	mendLinks := b.degradeLinks(b.w.others(b.m), true, true, simnet.Conditions{Cut: true})
	mendDisk := b.breakDisk(diskfault.Faults{Hangs: true, ReadsHang: true})
	return func() {
		mendLinks()
		mendDisk()
		b.m.clock.OnRead(nil)
		close(thawed)
	}
}

// losePower cuts the machine's power for the duration of the fault.
func (b injection) losePower() bool {
	b.m.losePower(oneOf(b.rng, 0, b.rng.IntN(100)), b.rng.Uint64(), false)
	return b.hold(b.m.on)
}

// networkFaults returns the faults of the links between machines. Clients can always reach every machine.
func networkFaults() []faultKind {
	cut := simnet.Conditions{Cut: true}
	around := func(in, out bool, c func(injection) simnet.Conditions) func(injection) bool {
		return func(b injection) bool { return b.hold(b.degradeLinks(b.w.others(b.m), in, out, c(b))) }
	}
	isCut := func(injection) simnet.Conditions { return cut }
	return []faultKind{
		{name: "cut off", weight: 3, longest: 20 * time.Second, run: around(true, true, isCut)},
		{name: "deaf", weight: 2, longest: 20 * time.Second, run: around(true, false, isCut)},
		{name: "mute", weight: 2, longest: 20 * time.Second, run: around(false, true, isCut)},
		{name: "one link cut", weight: 2, longest: 40 * time.Second, run: func(b injection) bool {
			return b.hold(b.degradeLinks([]*machine{oneOf(b.rng, b.w.others(b.m)...)}, true, b.rng.IntN(3) > 0, cut))
		}},
		{name: "split", weight: 2, longest: 40 * time.Second, fits: func(s shape) bool { return s.Nodes > 3 }, run: func(b injection) bool {
			all := slices.Clone(b.w.machines)
			b.rng.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
			var mends []func()
			for _, b.m = range all[:len(all)/2] {
				mends = append(mends, b.degradeLinks(all[len(all)/2:], true, true, cut))
			}
			return b.hold(mends...)
		}},
		{name: "flapping", weight: 2, longest: 20 * time.Second, run: func(b injection) bool {
			for until := b.w.bus.Now() + b.Lasts; b.w.bus.Now() <= until; b.w.sleep(upTo(b.rng, time.Second)) {
				mend := b.degradeLinks(b.w.others(b.m), true, true, cut)
				b.w.sleep(upTo(b.rng, 2*time.Second))
				mend()
			}
			return true
		}},
		{name: "far away", weight: 2, longest: 40 * time.Second, run: around(true, true, func(b injection) simnet.Conditions {
			delay := upTo(b.rng, oneOf(b.rng, 30*time.Millisecond, 250*time.Millisecond))
			return simnet.Conditions{Delay: delay, Jitter: delay}
		})},
		{name: "packets lost", weight: 2, longest: 40 * time.Second, run: around(true, true, func(b injection) simnet.Conditions {
			return simnet.Conditions{Loss: b.rng.Float64() / 3}
		})},
		{name: "duplicates", weight: 1, longest: 30 * time.Second, run: func(b injection) bool {
			mend := b.degradeLinks(b.w.others(b.m), true, true, simnet.Conditions{Echo: true})
			b.m.host.Reset() // force new connections
			return b.hold(mend)
		}},
		{name: "connections forgotten", weight: 1, run: func(b injection) bool { return b.hold(b.m.host.Forget) }},
		{name: "connections reset", weight: 2, longest: 3 * time.Second, run: func(b injection) bool {
			for until := b.w.bus.Now() + b.Lasts; b.w.bus.Now() <= until; b.w.sleep(upTo(b.rng, 500*time.Millisecond)) {
				b.m.host.Reset()
			}
			return true
		}},
	}
}

// degradeLinks degrades the links between the machine and others, in one or both directions.
func (b injection) degradeLinks(others []*machine, in, out bool, c simnet.Conditions) (mend func()) {
	var mends []func()
	for _, other := range others {
		if in {
			mends = append(mends, other.host.To(b.m.host).Degrade(c))
		}
		if out {
			mends = append(mends, b.m.host.To(other.host).Degrade(c))
		}
	}
	return func() {
		for _, mend := range mends {
			mend()
		}
	}
}

// upgraded is the fault that gives a machine the current release. A plan has one for each machine that starts with an
// older release.
const upgraded = "upgraded"

// operatorFaults returns the operator actions, which run concurrently with other faults.
func operatorFaults() []faultKind {
	hasSpare := func(s shape) bool { return s.Nodes > s.Voters }
	restarted := func(change func(injection)) func(injection) bool {
		return func(b injection) bool {
			b.m.off()
			change(b)
			return b.hold(b.m.on)
		}
	}
	return []faultKind{
		{name: "leader moved", weight: 3, run: func(b injection) bool {
			return b.operate(0, func(ctx context.Context, node *cluster.Node) error {
				return node.TransferLeader(ctx, b.shard(), oneOf(b.rng, b.w.others(b.m)...).name)
			})
		}},
		{name: "replica moved", weight: 6, fits: hasSpare, run: func(b injection) bool {
			return b.operate(3*time.Second, func(ctx context.Context, node *cluster.Node) error {
				votes := func(m *machine) bool {
					return slices.ContainsFunc(node.Control().Directory.Load().Placement.ReplicasOf(b.shard()), func(r placement.Replica) bool {
						return r.Server.Node == m.name && r.Role == placement.Voter
					})
				}
				from, to := b.m, oneOf(b.rng, b.w.machines...)
				for range 20 {
					if !votes(from) {
						from = oneOf(b.rng, b.w.machines...)
					}
					if votes(to) {
						to = oneOf(b.rng, b.w.machines...)
					}
				}
				_, err := node.MoveReplica(ctx, b.shard(), from.name, to.name)
				return err
			})
		}},
		{name: "drained", weight: 2, longest: 30 * time.Second, fits: hasSpare, run: func(b injection) bool {
			drains := b.operate(0, func(ctx context.Context, node *cluster.Node) error { return node.DrainNode(ctx, b.m.name) })
			return b.hold(b.add) && drains
		}},
		{name: "replaced", weight: 1, longest: time.Minute, reach: alone, fits: hasSpare, run: func(b injection) bool {
			b.w.noteLoss(b.m, b.m.unshippedFor())
			b.m.losePower(0, 0, false)
			if !b.operate(healedWithin, func(ctx context.Context, node *cluster.Node) error { return node.RemoveNode(ctx, b.m.name, true) }) {
				b.w.report("operator refused", "%s is not removed", b.m.name)
			}
			b.m.Knows = 0 // the cluster version may have advanced in its absence
			return b.hold(b.m.emptyDisk, b.m.on, b.add)
		}},
		{name: shardSplit, run: func(b injection) bool {
			return b.operate(3*time.Second, func(ctx context.Context, node *cluster.Node) error {
				now := node.Control().Directory.Load().Placement
				if len(now.Shards) < 2 || len(now.Shards)+len(now.Splits) > maxShards {
					return errors.New("there are enough shards, or none")
				}
				_, err := node.SplitShard(ctx, oneOf(b.rng, now.Shards[1:]...).ID)
				return err
			})
		}},
		{name: shardMerge, run: func(b injection) bool {
			return b.operate(3*time.Second, func(ctx context.Context, node *cluster.Node) error {
				_, err := b.mergeAny(ctx, node)
				return err
			})
		}},
		{name: missedMerge, reach: alone, run: injection.missMerge},
		{name: upgraded, run: restarted(func(b injection) { b.m.Knows = 0 })},
		{name: "read leases switched", weight: 1, longest: time.Second, run: restarted(func(b injection) { b.m.drawLeases(b.rng) })},
		{name: "election timeout changed", weight: 1, longest: time.Second, run: restarted(func(b injection) {
			b.m.ElectionTimeout = oneOf(b.rng, electionTimeouts...)
		})},
	}
}

// shardSplit is not drawn with the other faults. The flag -splits inserts it before them, up to maxShards shards.
const shardSplit, maxShards = "shard split", 8

// shardMerge is also inserted by -splits.
const shardMerge = "shard merge"

// mergeAny starts a merge of two adjacent shards.
func (b injection) mergeAny(ctx context.Context, node *cluster.Node) (placement.Merge, error) {
	shards := slices.Clone(node.Control().Directory.Load().Placement.Shards)
	if len(shards) < 3 {
		return placement.Merge{}, errors.New("there are no two shards")
	}
	slices.SortFunc(shards, func(a, b placement.Shard) int { return int(a.Low) - int(b.Low) }) // the control group is last
	at := b.rng.IntN(len(shards) - 2)
	return node.MergeShards(ctx, shards[at].ID, shards[at+1].ID)
}

// add activates the machine's node.
func (b injection) add() {
	if !b.operate(healedWithin, func(ctx context.Context, node *cluster.Node) error { return node.AddNode(ctx, b.m.name) }) {
		b.w.report("operator refused", "%s is not added", b.m.name)
	}
}
