package health

import (
	"slices"
	"time"

	"vertebra/cluster/placement"
	"vertebra/consensus/transport"
)

const (
	// settleRounds is the number of rounds in which a peer's new process must be connected before it is judged.
	settleRounds = 5
	// sharedRounds is how much earlier a shared fault may show in one peer than in another.
	sharedRounds = 10
)

// Steadiness is a node's judgement of its peers. Each round has these steps:
//
//  1. Each [signal] weighs what was observed of a peer, and adds it to the recent evidence.
//  2. A peer becomes unsteady if new evidence reaches the signal's limit, and comparable peers have far less. If all
//     look bad, the fault is the observer's or the whole cluster's, and none is blamed. Evidence that busy cores explain
//     counts only in that comparison, because the load would follow the leaders.
//  3. The peer is steady again after a whole [Backoff] without such evidence, or when it restarts.
//
// One observer cannot tell a bad peer from a bad link; [placement.NewBlame] combines the verdicts of all. They are
// policy, on which no safety rule depends. Steadiness has no clock or network, and is not safe for concurrent use.
type Steadiness struct {
	dataCentre string
	signals    []signal
	round      int
	peers      map[placement.Server]*peerRecord
}

// peerRecord is the history of one process of a peer.
type peerRecord struct {
	latest    Observation
	settled   int        // rounds with a connection, up to settleRounds
	evidence  []evidence // by signal
	judgement Judgement[placement.Symptom]
}

// NewSteadiness returns the judgement of a node in a data centre, to which all peers are steady.
func NewSteadiness(dataCentre string) *Steadiness {
	return &Steadiness{dataCentre: dataCentre, signals: signals()}
}

// Judge runs one round with an observation of every peer, and returns the unsteady ones.
func (s *Steadiness) Judge(now time.Time, observed []Observation) map[placement.Server]placement.Symptom {
	s.record(observed)
	unsteady := map[placement.Server]placement.Symptom{}
	for server, p := range s.peers {
		j := &p.judgement
		symptom := s.evidentSymptom(p)
		j.update(now, symptom, defaultBackoff())
		if symptom != "" {
			j.Until = now.Add(j.Length)
			j.Cause = placement.Gravest(j.Cause, symptom)
		}
		switch {
		case j.Cause != "":
			unsteady[server] = j.Cause
		case p.latest.SlowDisk && s.standsOut(p, func(other *peerRecord) bool { return !other.latest.SlowDisk }):
			unsteady[server] = placement.SlowToStore // the peer applies the backoff itself
		}
	}
	return unsteady
}

// record adds a round to the history of the observed peers, and forgets all others.
func (s *Steadiness) record(observed []Observation) {
	s.round++
	next := make(map[placement.Server]*peerRecord, len(observed))
	for _, o := range observed {
		p := s.peers[o.Server]
		if p == nil || !p.latest.Started.Equal(o.Started) {
			p = &peerRecord{evidence: make([]evidence, len(s.signals))}
		}
		next[o.Server] = p
		if o.Starting {
			o.Link = transport.LinkCounts{}
		}
		p.latest = o
		switch {
		case p.settled == settleRounds:
			for i, signal := range s.signals {
				p.evidence[i].add(signal, s.round, o)
			}
		case o.RoundTrip > 0:
			p.settled++
		}
	}
	s.peers = next
}

// evidentSymptom returns the symptom for which the latest round blames a peer, if any.
func (s *Steadiness) evidentSymptom(p *peerRecord) placement.Symptom {
	for i, signal := range s.signals {
		level := p.evidence[i].unexcused * float64(p.judgement.sensitivity())
		if !p.evidence[i].fresh || level < signal.limit {
			continue
		}
		isBetter := func(other *peerRecord) bool {
			return signal.contrast*other.evidence[i].comparedWith(&p.evidence[i], signal) <= level
		}
		if s.standsOut(p, isBetter) {
			return signal.symptom
		}
	}
	return ""
}

// standsOut reports whether at least half of the connected peers that are comparable with p, and at least one, are
// better than it. Those in a third data centre are comparable, or else all. The observer's neighbours would not show a
// fault of its own uplink, and p's neighbours may share p's fault.
func (s *Steadiness) standsOut(p *peerRecord, isBetter func(*peerRecord) bool) bool {
	var all, third []*peerRecord
	for _, other := range s.peers {
		if other == p {
			continue
		}
		all = append(all, other)
		if centre := other.latest.DataCentre; centre != s.dataCentre && centre != p.latest.DataCentre {
			third = append(third, other)
		}
	}
	if len(third) > 0 {
		all = third
	}
	connected := slices.DeleteFunc(all, func(other *peerRecord) bool { return other.latest.RoundTrip == 0 })
	better := 0
	for _, other := range connected {
		if isBetter(other) {
			better++
		}
	}
	return better > 0 && 2*better >= len(connected)
}
