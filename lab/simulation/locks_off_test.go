//go:build !simulation

package simulation

// locksAreWaits is false without the build tag. Disks then take no time, because a contended lock would stop the clock.
const locksAreWaits = false

func countLocksAsWaits() {}
