package simulation

import (
	"time"

	"vertebra/lab/diskfault"
	"vertebra/lab/simnet"
)

// sicknesses returns the lossy, intermittent and slow conditions that last long enough to make a node unsteady. The
// other nodes must then write to every shard. They have no weight: a long plan has one after its lasting fault.
func sicknesses() []faultKind {
	cut := simnet.Conditions{Cut: true}
	sickness := func(name string, begin func(injection) (mend func())) faultKind {
		return faultKind{name: name, reach: alone, run: func(b injection) bool {
			if !locksAreWaits {
				return false
			}
			defer begin(b)()
			b.w.sleep(stableFor)
			for _, m := range b.w.others(b.m) {
				b.w.checkWritable("not served", m, name)
			}
			return true
		}}
	}
	return []faultKind{
		sickness("lasting loss", func(b injection) func() {
			lossy := simnet.Conditions{Loss: 0.05, Recovery: 40 * time.Millisecond}
			return b.degradeLinks(b.w.others(b.m), true, true, lossy)
		}),
		sickness("lasting flaps", func(b injection) func() {
			others := b.w.others(b.m)
			return simnet.Repeat(3*time.Second, 15*time.Second, func() func() { return b.degradeLinks(others, true, true, cut) })
		}),
		sickness("lasting flaps of one link", func(b injection) func() {
			other := []*machine{oneOf(b.rng, b.w.others(b.m)...)}
			return simnet.Repeat(4*time.Second, 8*time.Second, func() func() { return b.degradeLinks(other, true, true, cut) })
		}),
		sickness("lasting pauses", func(b injection) func() {
			return simnet.Repeat(oneOf(b.rng, 350*time.Millisecond, 600*time.Millisecond), 3*time.Second, b.freeze)
		}),
		sickness("lasting slow disk", func(b injection) func() {
			return b.breakDisk(diskfault.Faults{FsyncDelay: diskfault.Duration(150 * time.Millisecond)})
		}),
	}
}
