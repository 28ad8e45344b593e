package shard

// Assert ends the process if an invariant of cluster/DESIGN.md does not hold. Callers ask Asserts first, so that the
// condition costs nothing in any other build than the simulator's.
func Assert(holds bool, invariant string) {
	if !holds {
		panic("cluster: invariant broken: " + invariant)
	}
}
