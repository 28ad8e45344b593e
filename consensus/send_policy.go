package consensus

import "time"

const (
	// maxInFlight is the limit on entries in flight between distant nodes.
	maxInFlight = 16
	// minSpacing is the least network latency that justifies each of them.
	minSpacing = time.Millisecond
	// usualExcess is the excess that jitter explains. At that excess, a pipelined entry needs one proposal for each
	// earlier entry in flight.
	usualExcess = 4 * time.Millisecond
)

// sendPolicy decides when queued proposals are sent as an entry: now, or not until another proposal arrives or an
// entry completes. It has no lock or timer.
//
// An entry costs the replicas several times as much as a proposal, so normally one is in flight while the next fills.
// Two rules modify that:
//
//   - Distance. If the majority is in another data centre, entries are pipelined, so that a write does not wait for the
//     previous round trip. That would only add work to a slow disk or to busy cores.
//   - Excess. While entries take longer than the distance explains, they are waiting for cores or disks, and each
//     further one needs more proposals. The need grows with the square of the excess, so that jitter delays few
//     proposals and a flood gets full entries.
type sendPolicy struct {
	inFlight int           // entries in flight
	flight   minLatency    // time from proposing an entry to its result
	syncing  minLatency    // duration of a local append
	excess   time.Duration // moving average of the time by which entries exceed flight
	near     bool          // pings show that a majority is nearby, however long the entries take
}

// sends reports whether to begin an entry. large means that the queued proposals gain little by waiting for more.
func (p *sendPolicy) sends(queued int, large bool) bool {
	if queued == 0 || p.inFlight >= p.window() {
		return false
	}
	slowness := float64(p.excess) / float64(usualExcess)
	return large || queued >= int(float64(p.inFlight)*slowness*slowness)
}

// window returns how many entries may be in flight. It estimates the network's latency by subtracting two syncs, the
// leader's and a follower's, from an entry's time, which assumes similar disks.
func (p *sendPolicy) window() int {
	distance := p.flight - 2*p.syncing
	if p.near || !distance.isFar() {
		return 1
	}
	entries := int(distance / max(minLatency(minSpacing), p.syncing))
	return min(max(entries, 1), maxInFlight)
}

func (p *sendPolicy) noteSent() { p.inFlight++ }

// noteResult records the duration of an entry that has completed.
func (p *sendPolicy) noteResult(took time.Duration) {
	p.inFlight--
	p.flight = p.flight.after(took)
	p.excess += (took - time.Duration(p.flight) - p.excess) / 8
}

// noteSync records the duration of an append to this node's log.
func (p *sendPolicy) noteSync(took time.Duration) { p.syncing = p.syncing.after(took) }

// noteMajority records the round trip to a majority. If entries used to be quicker than that, a nearer voter has been
// lost, and their longer time is no excess.
func (p *sendPolicy) noteMajority(trip time.Duration, known bool) {
	p.near = known && trip < farFlight
	if trip-time.Duration(p.flight) > farFlight {
		p.flight, p.excess = minLatency(trip), 0
	}
}

// noteTerm replaces the times of an earlier term, whose majority may have been nearer, with that of the marker.
func (p *sendPolicy) noteTerm(took time.Duration) {
	if p.flight != 0 {
		p.flight, p.excess = minLatency(took), 0
	}
}
