package simulation

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/placement"
)

// faultKind is a kind of fault.
type faultKind struct {
	name    string
	weight  int           // relative frequency
	longest time.Duration // maximum duration
	reach   reach
	// If set, fits reports whether the fault applies to a cluster.
	fits func(shape) bool
	// run injects the fault and returns after repairing it. It reports false if the fault could not be injected.
	run func(injection) bool
}

// reach determines which other faults may be active at the same time.
type reach int

const (
	// overlapping allows faults on other machines, so the majority is sometimes lost.
	overlapping reach = iota
	// everywhere affects all machines and excludes other faults.
	everywhere
	// alone is for faults in which a disk loses acknowledged data. A cluster cannot survive two of these at once, so it
	// must be healthy before the fault, and again before the next. Lasting faults need the same.
	alone
)

// faultKinds returns every kind of fault, except auditFaults.
func faultKinds() []faultKind {
	return slices.Concat(drawnKinds(), dirtyLinkFaults(), pauseFaults(), clockServerFaults(), revertFaults())
}

// drawnKinds returns the kinds from which a plan's first faults are drawn. Adding one would change every seed's plan.
func drawnKinds() []faultKind {
	return slices.Concat(machineFaults(), networkFaults(), diskFaults(), operatorFaults(), backupFaults(), archiveFaults(), lastingFaults(), sicknesses())
}

// injection is a fault that is being injected.
type injection struct {
	fault
	w   *world
	m   *machine
	rng *rand.Rand
}

// hold waits for the fault's duration, and then repairs it.
func (b injection) hold(mend ...func()) bool {
	b.w.sleep(b.Lasts)
	if b.Rush {
		b.w.speedUp()
	}
	for _, m := range mend {
		m()
	}
	return true
}

// healedWithin is how long a cluster may take to become healthy after its last fault.
const healedWithin = 10 * time.Minute

// injectFaults injects the plan's faults. It returns when the cluster is healthy again, or healedWithin has passed.
func (w *world) injectFaults() {
	var under sync.WaitGroup
	heals := func() bool {
		under.Wait()
		err := w.await(healedWithin, checkHealthy)
		if err != nil {
			w.report("not healed", "%v", err)
		}
		return err == nil
	}
	kinds, atOnce := slices.Concat(faultKinds(), auditFaults()), make(chan struct{}, w.plan.Shape.Voters/2+1)
	for _, f := range w.plan.Faults {
		known := slices.IndexFunc(kinds, func(k faultKind) bool { return k.name == f.Kind })
		if known < 0 {
			w.report("simulator", "there is no fault %q", f.Kind)
			continue
		}
		kind := kinds[known]
		if w.hasFailed() {
			break
		}
		w.sleep(f.After)
		if kind.reach == everywhere {
			under.Wait()
		}
		if kind.reach == alone && !heals() {
			return
		}
		atOnce <- struct{}{}
		b := injection{fault: f, w: w, m: w.machines[max(f.Machine-1, 0)], rng: newRand(f.Seed, f.Kind)}
		for _, m := range w.machines {
			if node := m.running(); f.Machine == 0 && node != nil {
				if shards := node.Table().Shards(); shards[f.Shard%len(shards)].LocalLeader() != nil { // merges leave fewer
					b.m = m
				}
			}
		}
		b.m.faultLock <- struct{}{}
		if f.Rush {
			w.speedUp()
			w.sleep(rushLasts / 8)
		}
		under.Go(func() {
			w.logf("FAULT %s %s begins", f.Kind, b.m.name)
			if b.inject(kind) {
				w.count(f.Kind)
			}
			w.logf("FAULT %s %s ends", f.Kind, b.m.name)
			<-b.m.faultLock
			<-atOnce
		})
		if kind.reach == everywhere {
			under.Wait()
		}
		if kind.reach == alone && !heals() {
			return
		}
	}
	heals()
}

// operate retries an operator's request on random nodes, and reports whether it succeeded in time.
func (b injection) operate(patience time.Duration, call func(context.Context, *cluster.Node) error) bool {
	for limit := b.w.bus.Now() + patience; ; b.w.sleep(time.Second) {
		err := oneOf(b.rng, b.w.machines...).ask(call)
		if err == nil {
			return true
		}
		if b.w.bus.Now() >= limit {
			b.w.logf("%s: %v", b.Kind, err)
			return false
		}
	}
}

func (b injection) shard() placement.ShardID { return placement.ShardID(b.Shard) }
