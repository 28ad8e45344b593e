package health

import (
	"time"

	"vertebra/cluster/placement"
	"vertebra/cluster/shard/leasepolicy"
	"vertebra/consensus/transport"
)

// Observation is what a node has seen of one peer in a round of about a second.
type Observation struct {
	Server     placement.Server
	DataCentre string
	// Started identifies the peer's process.
	Started time.Time
	// RoundTrip is the shortest recent round trip, or 0 if there is no connection.
	RoundTrip time.Duration
	Link      transport.LinkCounts
	Acks      leasepolicy.Acks
	// SlowDisk means that the peer's own [SlowDetector] has quarantined it.
	SlowDisk bool
	// Busy means that the cores of either node are saturated.
	Busy bool
	// Starting means that the observer has not caught up since it started. Its own backlog may congest its links.
	Starting bool
}

// signal is one kind of evidence against a peer.
type signal struct {
	symptom placement.Symptom
	// weigh returns the evidence in one round, from 0 to 1.
	weigh func(Observation) float64
	// limit is the sum of evidence, within window rounds, that makes a peer unsteady.
	limit  float64
	window int
	// sameFault is the number of rounds after one with evidence in which more counts as the same fault.
	sameFault int
	// contrast is how many times as much evidence a peer must have as comparable peers in order to become unsteady.
	contrast float64
}

// signals returns the signals, each before those that it would explain.
func signals() []signal {
	return []signal{
		{symptom: placement.Intermittent, weigh: weighOutage, limit: 2, window: 300, sameFault: 3, contrast: 3},
		{symptom: placement.Pausing, weigh: weighSilence, limit: 6, window: 90, sameFault: 1, contrast: 3},
		{symptom: placement.Lossy, weigh: weighLoss, limit: 18, window: 40, contrast: 5}, // few pings make it noisy
		{symptom: placement.SlowToStore, weigh: weighLateAcks, limit: 7, window: 12, contrast: 3},
		{symptom: placement.SlowToStore, weigh: weighOverdueAcks, limit: 8, window: 60, sameFault: 1, contrast: 3},
	}
}

func weighOutage(o Observation) float64 {
	return float64(min(o.Link.Connections+o.Link.LongSilences, 1))
}

func weighSilence(o Observation) float64 { return float64(min(o.Link.Silences, 1)) }

const (
	// fullLoss is the share of lost packets that gives a round the full weight.
	fullLoss = 0.05
	// pingPackets is the number of packets whose loss delays a ping on an idle link.
	pingPackets = 3
	packetBytes = 1400
	// maxSmallPackets limits the packets that small writes become in a round trip, because TCP joins those that wait.
	maxSmallPackets = 40
)

// weighLoss estimates packet loss from the late pings. A ping waits for every lost packet that is ahead of it, so the
// same loss delays more pings on a busier link. Without that correction, the leaders' links would always look worst.
func weighLoss(o Observation) float64 {
	if o.Link.Pings == 0 || o.Link.Silences > 0 {
		return 0
	}
	recovery := max(o.RoundTrip, transport.LateSlack).Seconds()
	small := min(2*float64(o.Link.Writes)*recovery, maxSmallPackets)
	ahead := max(small, float64(o.Link.Bytes)/packetBytes*recovery)
	late := float64(o.Link.LatePings) / float64(o.Link.Pings)
	return min(late/(pingPackets+ahead)/fullLoss, 1)
}

func weighLateAcks(o Observation) float64 {
	if 2*o.Acks.Late <= o.Acks.Timed {
		return 0
	}
	return 1
}

func weighOverdueAcks(o Observation) float64 {
	if o.Link.Connections+o.Link.Silences+o.Link.LatePings > 0 { // the link explains them
		return 0
	}
	return float64(min(o.Acks.Overdue, 1))
}

// evidence holds the recent rounds in which one signal was seen from one peer.
type evidence struct {
	events []event // oldest first
	// unexcused is the sum of their weights, without those that busy cores explain.
	unexcused float64
	// fresh means that the latest round added to unexcused.
	fresh bool
}

// event is the evidence of one round.
type event struct {
	round    int
	weight   float64
	excused  bool
	observed Observation
}

// add records a round, and forgets those that have left the signal's window.
func (e *evidence) add(s signal, round int, o Observation) {
	events := e.events
	for len(events) > 0 && events[0].round <= round-s.window {
		events = events[1:]
	}
	repeats := len(events) > 0 && round-events[len(events)-1].round <= s.sameFault
	if weight := s.weigh(o); weight > 0 && !repeats {
		excused := o.Busy && o.Link.Connections == 0
		events = append(events, event{round: round, weight: weight, excused: excused, observed: o})
	}
	*e = evidence{events: events}
	for _, past := range events {
		if !past.excused {
			e.unexcused += past.weight
			e.fresh = past.round == round
		}
	}
}

// comparedWith returns the sum of the weights in the period of a suspect's evidence, which must not be empty. An earlier
// fault therefore does not hide the suspect's.
//
// Each round is weighed with at most the suspect's mean traffic. Jitter, unlike loss, delays no more pings on a busier
// link, so the correction in [weighLoss] would make the idlest link stand out when all share it.
func (e *evidence) comparedWith(suspect *evidence, s signal) (sum float64) {
	writes, bytes := suspect.meanTraffic()
	for _, past := range e.events {
		if past.round >= suspect.events[0].round-sharedRounds {
			o := past.observed
			o.Link.Writes = min(o.Link.Writes, writes)
			o.Link.Bytes = min(o.Link.Bytes, bytes)
			sum += s.weigh(o)
		}
	}
	return sum
}

// meanTraffic returns the link's mean traffic in the rounds with evidence.
func (e *evidence) meanTraffic() (writes, bytes int64) {
	for _, past := range e.events {
		writes += past.observed.Link.Writes
		bytes += past.observed.Link.Bytes
	}
	rounds := int64(len(e.events))
	return writes / rounds, bytes / rounds
}
