package simulation

import (
	"encoding/json"
	"errors"
	"slices"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/stamps"
	"vertebra/lab/labdisk"
	"vertebra/lab/simnet"
)

// revertFaults returns the faults that reuse a snapshot of a disk. Only the option -reverts adds them to a plan.
//
// No design can detect a rollback without a witness, so these faults first wait until every other node is one. Unlike
// "old disk", they then need no working majority.
func revertFaults() []faultKind {
	return []faultKind{
		{name: "reverted", weight: 4, longest: 10 * time.Second, run: injection.revertAmongFaults},
		{name: "reverted without a majority", weight: 2, longest: 20 * time.Second, reach: alone, run: injection.revertAlone},
		{name: "cloned", weight: 2, longest: 20 * time.Second, reach: alone, run: injection.clone},
	}
}

// isRevert reports whether a fault reuses a snapshot of a disk.
func isRevert(f fault) bool {
	return f.Kind == "old disk" || slices.ContainsFunc(revertFaults(), func(k faultKind) bool { return k.name == f.Kind })
}

// revertAmongFaults reverts a machine whatever happens to the others. A cluster cannot survive two such losses at once, so
// it must have been healthy since the previous one.
func (b injection) revertAmongFaults() bool {
	if !b.w.reverting.CompareAndSwap(false, true) {
		return false
	}
	defer b.w.reverting.Store(false)
	if b.w.awaitsRejoin.Load() && b.w.await(0, checkHealthy) != nil {
		return false
	}
	old, ok := b.witnessedSnapshot()
	if !ok {
		return false
	}
	b.hold()
	b.w.awaitsRejoin.Store(true)
	b.revertTo(old)
	b.m.on()
	return true
}

// revertAlone makes one node miss some writes, and then leaves it alone with a reverted node that has forgotten them.
func (b injection) revertAlone() bool {
	old, ok := b.witnessedSnapshot()
	if !ok {
		return false
	}
	behind := b
	behind.m = oneOf(b.rng, b.w.others(b.m)...)
	mend := behind.degradeLinks(b.w.others(behind.m), true, true, simnet.Conditions{Cut: true})
	for range 3 { // long enough to elect leaders and acknowledge writes
		b.w.speedUp()
		b.w.sleep(3 * time.Second)
	}
	rest := slices.DeleteFunc(b.w.others(b.m), func(m *machine) bool { return m == behind.m })
	for _, m := range rest {
		m.losePower(0, 0, false)
	}
	b.revertTo(old)
	mend()
	b.m.on()
	b.w.sleep(5 * time.Second)
	b.w.speedUp()
	b.hold()
	for _, m := range rest {
		m.on()
	}
	return true
}

// revertTo stops the machine, and gives it a snapshot of its disk.
func (b injection) revertTo(old snapshot) {
	b.w.noteLoss(b.m, b.m.unshippedFor())
	b.m.losePower(0, 0, false)
	b.m.emptyDisk()
	b.m.insert(old.disk)
	b.m.rolledBack.Store(&old.server)
	b.m.wasRolledBack.Store(true)
}

// clone starts a snapshot of a running node on another machine. Sometimes the original restarts meanwhile, or the clone
// reaches only one node, which is cut off from the others.
func (b injection) clone() bool {
	old, ok := b.witnessedSnapshot()
	if !ok {
		return false
	}
	clone := b.m.cloneWith(old.disk)
	var mends []func()
	variant := b.rng.IntN(3)
	if variant == 0 {
		inside, beside := b, b
		inside.m, beside.m = oneOf(b.rng, b.w.others(b.m)...), clone
		outside, cut := b.w.others(inside.m), simnet.Conditions{Cut: true}
		mends = append(mends, inside.degradeLinks(outside, true, true, cut), beside.degradeLinks(outside, true, true, cut))
	}
	clone.on()
	if variant == 1 {
		b.w.sleep(upTo(b.rng, 5*time.Second))
		b.m.losePower(100, 0, true)
		b.m.on()
	}
	b.w.speedUp()
	b.hold(mends...)
	for limit := b.w.bus.Now() + time.Minute; !clone.barred.Load() && b.w.bus.Now() < limit; {
		b.w.sleep(pollInterval)
	}
	if !clone.barred.Load() {
		b.w.report("clone not barred", "of %s", b.m.name)
	}
	clone.off()
	clone.host.SetOff(true)
	return true
}

// cloneWith returns a stopped machine with the same node and another address. It is not among the world's machines, so no
// client uses it.
func (m *machine) cloneWith(disk *labdisk.Volatile) *machine {
	const firstCloneAddress = 100
	clone := &machine{
		world: m.world, number: m.number, name: m.name, host: m.world.net.Host(ipOf(firstCloneAddress + m.number)),
		dir: m.dir + "-clone", clock: simnet.NewClock(), settings: m.settings, joins: true, isClone: true,
	}
	m.world.check(disk.Rename(m.dir, clone.dir)) // the search index is on the real disk, which both share
	clone.insert(disk)
	return clone
}

// mayEndWith reports whether the machine's faults explain why its node has ended by itself.
func (m *machine) mayEndWith(why error) bool {
	if m.isClone && errors.Is(why, base.ErrDuplicateNode) {
		m.barred.Store(true)
		return true
	}
	isDamaged := errors.Is(why, base.ErrDamaged) && m.damaged.Load()
	// A wrong byte in the store's last log file looks like a torn write, so the synced writes after it are lost.
	isOld := m.isClone || m.rolledBack.Load() != nil || m.damaged.Load()
	return isDamaged || isOld && errors.Is(why, base.ErrReverted)
}

// snapshot is a copy of a machine's disk, and the identity that it has.
type snapshot struct {
	disk   *labdisk.Volatile
	server string
}

// snapshot copies the machine's disk. The identity is empty unless its node runs.
func (m *machine) snapshot() (s snapshot) {
	var err error
	s.disk, err = m.disk.AfterCrash(100, 0)
	m.world.check(err)
	if node := m.running(); node != nil {
		s.server = node.Identity().String()
	}
	return s
}

// witnessedWithin is how long a fault waits for the witnesses of a snapshot.
const witnessedWithin = 15 * time.Second

// witnessedSnapshot copies the machine's disk, and waits until every other machine has synced a stamp that the copy
// lacks. It reports false if that takes too long.
func (b injection) witnessedSnapshot() (snapshot, bool) {
	old := b.m.snapshot()
	own, _ := b.m.storedStamps() // read after the copy, so it has every stamp of the copy
	if !locksAreWaits || own.Server == "" || own.Server != old.server {
		return snapshot{}, false
	}
	waiting, first := b.w.others(b.m), map[*machine]string{}
	isWitness := func(m *machine) bool {
		theirs, raw := m.storedStamps()
		shown, held := own.Ledger.NoteFor(theirs.Server).Shown, theirs.Ledger.NoteFor(old.server).Held
		if !shown.Lacks(held) {
			delete(first, m)
			return false
		}
		if first[m] == "" {
			first[m] = raw
		}
		return raw != first[m] // a value is readable before it is synced, but the next one is written only afterwards
	}
	for limit := b.w.bus.Now() + witnessedWithin; len(waiting) > 0 && b.w.bus.Now() < limit; {
		b.w.sleep(pollInterval)
		waiting = slices.DeleteFunc(waiting, isWitness)
	}
	return old, len(waiting) == 0
}

// storedStamps is the part of a directory that remembers stamps.
type storedStamps struct {
	Server string
	Ledger stamps.Ledger
}

// storedStamps returns the stamps in the machine's store, also as JSON. They are empty unless its node runs.
func (m *machine) storedStamps() (state storedStamps, raw string) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	node := m.running()
	if node == nil {
		return state, ""
	}
	stored, err := node.Host().Store.Log(0).Stable("stamps")
	if err != nil || stored == nil {
		return state, ""
	}
	m.world.check(json.Unmarshal(stored, &state))
	return state, string(stored)
}

// addReverts inserts a revert or a clone before a third of the plan's faults.
func (p *plan) addReverts() {
	d := newRand(p.Seed, "reverts")
	p.Shape.Reverts = true
	var kinds []faultKind
	for _, k := range revertFaults() {
		kinds = append(kinds, slices.Repeat([]faultKind{k}, k.weight)...)
	}
	for i := len(p.Faults) - 1; i >= 0; i-- {
		if d.IntN(3) != 0 {
			continue
		}
		kind, next := oneOf(d, kinds...), &p.Faults[i]
		revert := fault{
			Kind: kind.name, After: next.After, Lasts: upTo(d, kind.longest).Round(time.Millisecond),
			Machine: oneOf(d, 0, 1+d.IntN(p.Shape.Nodes)), Shard: d.IntN(p.Shape.Shards + 1), Rush: true, Seed: d.Uint64(),
		}
		next.After = (3*time.Second + upTo(d, revert.Lasts+time.Second)).Round(time.Millisecond) // about when it reverts
		p.Faults = slices.Insert(p.Faults, i, revert)
	}
}
