package placement

import (
	"slices"
	"strings"
)

// IndexReport is a node's report on the replicas whose search index it is building.
type IndexReport struct {
	// Shards lists the replicas that cannot serve the searches that need the index.
	Shards []ShardID `json:"shards"`
	// Percent is how much of the work is done. SecondsLeft is 0 if it is not known.
	Percent     int   `json:"percent,omitempty"`
	SecondsLeft int64 `json:"secondsLeft,omitempty"`
	// Brief means that the work has only just begun, will not take long, and has failed no search.
	Brief bool `json:"brief,omitempty"`
}

// lacks reports whether the node is building the index of a shard. r may be nil.
func (r *IndexReport) lacks(id ShardID) bool { return r != nil && slices.Contains(r.Shards, id) }

// WithIndexes returns g without the target of a move among the servers that have caught up, if the move would remove
// the last replica that has a search index before the target has built its own. reports is keyed by node ID.
func (g Group) WithIndexes(m Move, nodes []Node, reports map[string]*IndexReport) Group {
	if !reports[m.Add.Node].lacks(g.Shard) {
		return g
	}
	v := viewGroup(g, nodes)
	var searchable []Server
	for _, r := range g.Servers {
		if v.live[r.Server] && !reports[r.Server.Node].lacks(g.Shard) {
			searchable = append(searchable, r.Server)
		}
	}
	if slices.Equal(searchable, []Server{m.Remove}) {
		g.CaughtUp = slices.DeleteFunc(slices.Clone(g.CaughtUp), func(s Server) bool { return s == m.Add })
	}
	return g
}

// AddSearches adds the backlog of the search indexes, and the problems of searches that fail or leave their data
// centre. reports is keyed by node ID, and a node without one has all its indexes. Call [Status.AddCopies] first.
func (s *Status) AddSearches(reports map[string]*IndexReport) {
	for _, r := range reports {
		if r != nil && len(r.Shards) > 0 {
			items := int64(len(r.Shards))
			s.AddBacklogs(Backlog{Kind: IndexBacklog, Items: items, Percent: r.Percent, SecondsLeft: r.SecondsLeft})
		}
	}
	var g problemGroups
	for _, shard := range s.Shards {
		builds := func(r ReplicaStatus) bool { return r.Up && reports[r.Node].lacks(shard.ID) }
		serves := func(r ReplicaStatus) bool { return r.Up && !builds(r) && !s.isCopying(shard.ID, r.Node) }
		if !slices.ContainsFunc(shard.Replicas, builds) || slices.ContainsFunc(shard.Replicas, serves) {
			continue
		}
		severity := Note
		if slices.ContainsFunc(shard.Replicas, func(r ReplicaStatus) bool { return builds(r) && !reports[r.Node].Brief }) {
			severity = Risk
		}
		g.add(shard.ID, problemText{severity, KindSearchIndex, "", "has", "have",
			"no replica with a complete search index: recalls and fuzzy searches fail until one is built"})
	}
	s.AddProblems(append(g.problems(), s.remoteSearches()...)...)
}

// remoteSearches returns a note that names the data centres that lack a replica of some shard. A search visits every
// shard, so it then waits for another data centre.
func (s Status) remoteSearches() []Problem {
	var centres []string
	for _, n := range s.Nodes {
		if n.State == Active && !slices.Contains(centres, n.DataCentre) {
			centres = append(centres, n.DataCentre)
		}
	}
	slices.Sort(centres)
	var parts []string
	for _, centre := range centres {
		isLocal := func(r ReplicaStatus) bool { return r.DataCentre == centre }
		isRemote := func(r ReplicaStatus) bool { return !r.Former && !isLocal(r) }
		lacks := 0
		for _, shard := range s.Shards {
			isAbsent := !slices.ContainsFunc(shard.Replicas, isLocal) && slices.ContainsFunc(shard.Replicas, isRemote)
			if isAbsent && !shard.Everywhere {
				lacks++
			}
		}
		if lacks > 0 {
			parts = append(parts, orDash(centre)+" lacks "+count(lacks, "shard"))
		}
	}
	if len(parts) == 0 {
		return nil
	}
	text := "searches are not local, and wait for another data centre: " + strings.Join(parts, ", ")
	return []Problem{{Severity: Note, Text: text}}
}
