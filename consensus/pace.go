package consensus

import "time"

const (
	// paceTick is the distance between held entries.
	paceTick = 5 * time.Millisecond
	// paceCrowd is how many proposals make an entry cheap enough for each: it is not held for more.
	paceCrowd = 16

	// A proposal that meets another adds companyGain to the score, and one that is alone takes one off. So the score
	// stays up while more than one in five meet another, and a single meeting starts nothing.
	companyGain   = 4
	companyEnough = 12
	companyMost   = 16
	// pacePause is the time without a proposal that ends holding: the writers have left, or are too few to share entries.
	pacePause = 10 * paceTick

	// Nothing is held in the first paceProbe of each pacePeriod.
	pacePeriod, paceProbe = 8 * time.Second, time.Second
	// Holding ends when arrivals are behind pacePercent of the probe's rate by what arrives in paceSlack.
	pacePercent, paceSlack = 95, 80 * time.Millisecond
)

// pace decides how long a proposal waits for others to share its entry. An entry costs every replica a sync and two
// messages whatever it holds, so while several clients write, entries leave on the ticks of the wall clock only. All groups
// use the same ticks, so their entries share syncs and writes to the network too.
//
// Holding must not lower the rate. It would for clients that send their next write when the last is answered, and a
// group cannot tell those from others by how they arrive: they may come from another shard. So each period begins with a probe
// that measures the rate without holding, in all groups at once. If the rate then falls, nothing is held for the rest of the period.
//
// Nothing but speed depends on the clocks of two nodes agreeing. The queue's lock guards all fields.
type pace struct {
	last    time.Time // of the latest arrival
	company int       // the score

	// Of the period of the latest arrival:
	probed, since int // arrivals in the probe and after it
	gaveUp        bool
}

// arrive notes a caller's proposals, which met those of another or not, and returns when their entry may leave.
func (p *pace) arrive(now time.Time, met bool) time.Time {
	period := now.Truncate(pacePeriod)
	if !period.Equal(p.last.Truncate(pacePeriod)) {
		p.probed, p.since, p.gaveUp = 0, 0, false
	}
	p.gaveUp = p.gaveUp || now.Sub(p.last) > pacePause
	p.last = now
	if met {
		p.company = min(p.company+companyGain, companyMost)
	} else {
		p.company = max(p.company-1, 0)
	}
	holding := now.Sub(period) - paceProbe
	if holding < 0 {
		p.probed++
		return now
	}
	p.since++
	p.gaveUp = p.gaveUp || float64(p.since) < float64(p.probed)*(holding*pacePercent/100-paceSlack).Seconds()/paceProbe.Seconds()
	if p.gaveUp || p.company < companyEnough {
		return now
	}
	return now.Add(paceTick - now.Sub(now.Truncate(paceTick)))
}
