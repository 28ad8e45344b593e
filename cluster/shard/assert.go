package shard

// assertions is set to "on" by the linker's flag -X. A build tag would make Go compile every importing package again.
var assertions string

// Asserts reports whether the program checks its invariants, as the simulator's campaigns do.
var Asserts = assertions == "on"

// Assert panics if an invariant from cluster/DESIGN.md does not hold. Callers check [Asserts] first, so that the
// condition is evaluated only in the simulator.
func Assert(holds bool, invariant string) {
	if !holds {
		panic("cluster: invariant broken: " + invariant)
	}
}
