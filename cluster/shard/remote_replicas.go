package shard

import (
	"cmp"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"
)

// remoteReplica is a remote replica and its distance.
type remoteReplica struct {
	server string
	// sameCentre reports that it is in this node's data centre.
	sameCentre bool
	// rank orders equally near nodes. It is a hash of both nodes' names, so that each node prefers different ones.
	rank uint64
	// roundTrip is measured if possible, and otherwise estimated from the data centres.
	roundTrip time.Duration
}

// Estimates of the round-trip time. Only their order matters.
const (
	guessNear = time.Millisecond
	guessFar  = 50 * time.Millisecond
)

// RemoteReplicas lists the shard's reachable remote replicas, nearest first.
func (s *Shard) RemoteReplicas() []remoteReplica {
	var found []remoteReplica
	replicas := s.Host.Places.Replicas(s.ID)
	for from := s.parent; len(replicas) == 0 && from != nil; from = from.parent { // the local placement predates the split
		replicas = s.Host.Places.Replicas(from.ID)
	}
	for _, r := range replicas {
		server := r.Server.String()
		if server == s.Host.Server || !s.Host.Peers.Alive(r.Server) {
			continue
		}
		at := remoteReplica{server: server, roundTrip: guessFar, rank: xxhash.Sum64String(s.Host.Server + r.Server.Node)}
		at.sameCentre = s.Host.Places.Centre(r.Server.Node) == s.Host.DataCentre
		if measured, ok := s.Host.Peers.ShortestRoundTrip(server); ok {
			at.roundTrip = measured
		} else if at.sameCentre {
			at.roundTrip = guessNear
		}
		found = append(found, at)
	}
	sortByDistance(found)
	return found
}

// equallyNear is the difference between round trips below which processing and noise dominate.
const equallyNear = time.Millisecond

// sortByDistance sorts replicas by round trip. Among those that are as near as the nearest, it prefers this node's data
// centre, and then the lower rank.
func sortByDistance(replicas []remoteReplica) {
	slices.SortFunc(replicas, func(a, b remoteReplica) int { return cmp.Compare(a.roundTrip, b.roundTrip) })
	near := 0
	for near < len(replicas) && replicas[near].roundTrip < replicas[0].roundTrip+equallyNear {
		near++
	}
	slices.SortFunc(replicas[:near], func(a, b remoteReplica) int {
		switch {
		case a.sameCentre == b.sameCentre:
			return cmp.Compare(a.rank, b.rank)
		case a.sameCentre:
			return -1
		}
		return 1
	})
}
