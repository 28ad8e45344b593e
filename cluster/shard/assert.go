package shard

// Assert panics if an invariant from cluster/DESIGN.md does not hold. Callers check [Asserts] first, so that the
// condition is evaluated only in simulation builds.
func Assert(holds bool, invariant string) {
	if !holds {
		panic("cluster: invariant broken: " + invariant)
	}
}
