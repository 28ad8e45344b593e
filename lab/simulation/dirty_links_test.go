package simulation

import (
	"slices"
	"time"

	"vertebra/lab/simnet"
)

// dirtyLinkFaults returns the faults in which links neither work nor are simply cut. Each affects one link of a machine,
// or all of them.
func dirtyLinkFaults() []faultKind {
	return []faultKind{
		{name: "slow and then cut", weight: 1, longest: 15 * time.Second, run: func(b injection) bool {
			others := b.oneOrAllOthers()
			quicken := b.degradeLinks(others, true, true, simnet.Conditions{Delay: upTo(b.rng, 600*time.Millisecond)})
			b.w.sleep(upTo(b.rng, 5*time.Second))
			return b.hold(quicken, b.degradeLinks(others, true, true, simnet.Conditions{Cut: true}))
		}},
		{name: "heavy loss", weight: 1, longest: 30 * time.Second, run: func(b injection) bool {
			loss := simnet.Conditions{Loss: 0.3, Timeout: 240 * time.Millisecond}
			return b.hold(b.degradeLinks(b.oneOrAllOthers(), true, true, loss))
		}},
		{name: "connections dropped", weight: 1, longest: 3 * time.Second, run: func(b injection) bool {
			for _, other := range b.oneOrAllOthers() {
				b.m.host.To(other.host).DropConnections()
			}
			return b.hold()
		}},
	}
}

// oneOrAllOthers returns one of the other machines, or all of them.
func (b injection) oneOrAllOthers() []*machine {
	others := b.w.others(b.m)
	return oneOf(b.rng, others, []*machine{oneOf(b.rng, others...)})
}

// addDirtyLinks puts a dirty fault shortly before some of a plan's faults. It has random numbers of its own, so that a
// recorded seed keeps its other faults.
func (p *plan) addDirtyLinks() {
	d := newRand(p.Seed, "dirty links")
	for i := len(p.Faults) - 1; i >= 0; i-- {
		if d.IntN(5) > 0 {
			continue
		}
		kind, next := oneOf(d, dirtyLinkFaults()...), &p.Faults[i]
		dirty := fault{
			Kind: kind.name, After: next.After, Lasts: upTo(d, kind.longest).Round(time.Millisecond),
			Machine: oneOf(d, 0, 1+d.IntN(p.Shape.Nodes)), Shard: d.IntN(p.Shape.Shards + 1), Seed: d.Uint64(),
		}
		next.After = upTo(d, 2*time.Second).Round(time.Millisecond)
		p.Faults = slices.Insert(p.Faults, i, dirty)
	}
}
