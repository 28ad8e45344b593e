package simulation

import "time"

// switchLeases makes random nodes decline and accept read leases until the cluster has healed, if the plan says so.
func (w *world) switchLeases() {
	rng := newRand(w.plan.Seed, "declines")
	for w.plan.Shape.Declines && w.sleepUnless(upTo(rng, oneOf(rng, 300*time.Millisecond, 5*time.Second)), w.healed) {
		if node := oneOf(rng, w.machines...).running(); node != nil {
			node.DeclineLeases(rng.IntN(3) == 0)
		}
	}
}
