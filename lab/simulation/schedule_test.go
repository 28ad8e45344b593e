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
	weight  int           // how often it is drawn, beside the others
	longest time.Duration // that it lasts
	reach   reach
	// fits reports whether a cluster can have it; nil: every one can.
	fits func(shape) bool
	// strike breaks something, and returns when that is mended: false if it could not be done as things were.
	strike func(blow) bool
}

// reach says what else may be wrong beside a fault.
type reach int

const (
	// overlapping: other machines may have faults, so that a majority is lost now and then.
	overlapping reach = iota
	// everywhere: it strikes all machines, so none has another fault.
	everywhere
	// alone: a disk forgets what its node has promised. Two such disks of three are more than a cluster survives, so the
	// cluster is whole before, and nothing else fails until it is again.
	alone
)

// faultKinds lists them all.
func faultKinds() []faultKind {
	return slices.Concat(machineFaults(), networkFaults(), diskFaults(), operatorFaults(), backupFaults())
}

// blow is a fault as it strikes.
type blow struct {
	fault
	w    *world
	m    *machine
	dice *rand.Rand
}

// hold lets the fault last, and then mends it.
func (b blow) hold(mend ...func()) bool {
	b.w.pass(b.Lasts)
	if b.Rush {
		b.w.hurry()
	}
	for _, m := range mend {
		m()
	}
	return true
}

// healedWithin is how long a cluster may take to be whole again after its last fault.
const healedWithin = 10 * time.Minute

// suffer carries out the plan's faults, and returns when the cluster is whole again, or has had its time for that.
func (w *world) suffer() {
	var under sync.WaitGroup
	heals := func() bool {
		under.Wait()
		err := w.await(healedWithin, isWell)
		if err != nil {
			w.find("not healed", "%v", err)
		}
		return err == nil
	}
	kinds, atOnce := faultKinds(), make(chan struct{}, w.plan.Shape.Voters/2+1)
	for _, f := range w.plan.Faults {
		known := slices.IndexFunc(kinds, func(k faultKind) bool { return k.name == f.Kind })
		if known < 0 {
			w.find("simulator", "there is no fault %q", f.Kind)
			continue
		}
		kind := kinds[known]
		if w.hasFailed() {
			break
		}
		w.pass(f.After)
		if kind.reach == everywhere {
			under.Wait()
		}
		if kind.reach == alone && !heals() {
			return
		}
		atOnce <- struct{}{}
		b := blow{fault: f, w: w, m: w.machines[max(f.Machine-1, 0)], dice: dice(f.Seed, f.Kind)}
		for _, m := range w.machines {
			if node := m.running(); f.Machine == 0 && node != nil {
				if shards := node.Shards(); shards[f.Shard%len(shards)].Leads() != nil { // merges leave fewer
					b.m = m
				}
			}
		}
		b.m.struck <- struct{}{}
		if f.Rush {
			w.hurry()
			w.pass(rushLasts / 8)
		}
		under.Go(func() {
			w.say("FAULT %s %s begins", f.Kind, b.m.name)
			if b.inject(kind) {
				w.count(f.Kind)
			}
			w.say("FAULT %s %s ends", f.Kind, b.m.name)
			<-b.m.struck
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

// operate has some node carry out an operator's call, and reports whether one did in time.
func (b blow) operate(patience time.Duration, call func(context.Context, *cluster.Node) error) bool {
	for limit := b.w.bus.Now() + patience; ; b.w.pass(time.Second) {
		err := oneOf(b.dice, b.w.machines...).ask(call)
		if err == nil {
			return true
		}
		if b.w.bus.Now() >= limit {
			b.w.say("%s: %v", b.Kind, err)
			return false
		}
	}
}

func (b blow) shard() placement.ShardID { return placement.ShardID(b.Shard) }
