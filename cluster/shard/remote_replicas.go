package shard

import (
	"cmp"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"vertebra/cluster/shard/detour"
)

// Estimates of the round-trip time.
const (
	guessNear = time.Millisecond
	guessFar  = 50 * time.Millisecond
)

// RemoteReplicas lists the shard's reachable remote replicas, nearest first.
func (s *Shard) RemoteReplicas() []detour.Candidate {
	var found []detour.Candidate
	replicas := s.Host.Places.Replicas(s.ID)
	for from := s.parent; len(replicas) == 0 && from != nil; from = from.parent { // the local placement predates the split
		replicas = s.Host.Places.Replicas(from.ID)
	}
	for _, r := range replicas {
		server := r.Server.String()
		if server == s.Host.Server || !s.Host.Peers.Alive(r.Server) {
			continue
		}
		at := detour.Candidate{Server: server, RoundTrip: guessFar, Rank: xxhash.Sum64String(s.Host.Server + r.Server.Node)}
		at.SameCentre = s.Host.Places.Centre(r.Server.Node) == s.Host.DataCentre
		if measured, ok := s.Host.Peers.ShortestRoundTrip(server); ok {
			at.RoundTrip = measured
		} else if at.SameCentre {
			at.RoundTrip = guessNear
		}
		found = append(found, at)
	}
	slices.SortFunc(found, func(a, b detour.Candidate) int { return cmp.Compare(a.RoundTrip, b.RoundTrip) })
	return found
}

// replicaList is an immutable result of [Shard.RemoteReplicas].
type replicaList struct {
	replicas []detour.Candidate
	made     time.Time
}

// RecentReplicas is like RemoteReplicas, but may return a shared list of up to RefreshInterval ago, unless renew is
// set. That is safe, because a node rejects a read of a shard that it no longer serves.
func (s *Shard) RecentReplicas(now time.Time, renew bool) []detour.Candidate {
	list := s.remote.Load()
	if renew || list == nil || now.Sub(list.made).Abs() >= RefreshInterval {
		list = &replicaList{s.RemoteReplicas(), now}
		s.remote.Store(list)
	}
	return list.replicas
}
