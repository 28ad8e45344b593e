package placement

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
)

// DiskReport is a node's report on its disk space.
type DiskReport struct {
	// Room is the number of bytes that fit before the node stops accepting writes.
	Room uint64 `json:"room"`
	// Sizes holds a recent estimate for each data shard of which the node has a replica.
	Sizes map[ShardID]ShardSize `json:"sizes,omitempty"`
	// Filled lists the replicas that have their data, and Unindexed those of them that lack their search index.
	Filled    []ShardID `json:"filled,omitempty"`
	Unindexed []ShardID `json:"unindexed,omitempty"`
}

// ShardSize is the disk space that one replica takes, in bytes.
type ShardSize struct {
	// Data includes the postings. Index is the shard's part of the search index.
	Data  uint64 `json:"data"`
	Index uint64 `json:"index,omitempty"`
}

// Space holds the measurements by which the planner decides whether a replica fits on a disk. A node that has not
// reported is assumed to have room. A nil Space has no reports.
type Space struct {
	// room excludes the space for the search indexes that a node is building.
	room  map[Server]uint64
	sizes map[ShardID]ShardSize
	// arrived holds the share of a replica's data that is on its disk, where that is known.
	arrived map[replicaID]float64
}

// replicaID identifies a replica by its shard and node.
type replicaID struct {
	shard ShardID
	node  string
}

// NewSpace combines the nodes' reports, by node ID, with their copies.
func NewSpace(nodes []Node, reports map[string]*DiskReport, copies []Copy) *Space {
	s := &Space{room: map[Server]uint64{}, sizes: map[ShardID]ShardSize{}, arrived: map[replicaID]float64{}}
	// A replica that is new or rebuilds its index is smaller than it will be, so the largest counts.
	for node, report := range reports {
		if report == nil {
			continue
		}
		for id, size := range report.Sizes {
			s.sizes[id] = ShardSize{Data: max(s.sizes[id].Data, size.Data), Index: max(s.sizes[id].Index, size.Index)}
		}
		for _, id := range report.Filled {
			s.arrived[replicaID{id, node}] = 1
		}
	}
	for _, c := range copies {
		// The parts that have arrived stay on the disk while a copy waits for its source.
		if c.Phase == CopyReceiving || c.BytesTotal > 0 {
			s.arrived[replicaID{c.Shard, c.Node}] = c.progressShare()
		}
	}
	for _, n := range nodes {
		report := reports[n.ID]
		if report == nil {
			continue
		}
		room := report.Room
		for _, id := range report.Unindexed {
			room -= min(room, s.sizes[id].Index)
		}
		s.room[n.Server()] = room
	}
	return s
}

// roomOf returns the bytes that fit on a server's disk, if it has reported them.
func (s *Space) roomOf(server Server) (room uint64, known bool) {
	if s == nil {
		return 0, false
	}
	room, known = s.room[server]
	return room, known
}

// outstanding returns the disk space that a replica has yet to take on a server.
func (s *Space) outstanding(id ShardID, server Server) uint64 {
	if s == nil {
		return 0
	}
	arrived, size := s.arrived[replicaID{id, server.Node}], s.sizes[id]
	if arrived == 1 {
		return 0 // the room already allows for its index
	}
	return uint64((1-arrived)*float64(size.Data)) + size.Index
}

// dataSizes returns a function that gives a shard's bytes, or at least 1. A shard that no node has measured is assumed
// to have as many bytes for each slot as the others.
func (s *Space) dataSizes(p Placement) func(Shard) float64 {
	var sizes map[ShardID]ShardSize
	if s != nil {
		sizes = s.sizes
	}
	var bytes, slots float64
	for _, shard := range p.Shards {
		if size := sizes[shard.ID].Data; size > 0 {
			bytes += float64(size)
			slots += float64(shard.slots())
		}
	}
	perSlot := max(bytes/max(slots, 1), 1)
	return func(shard Shard) float64 {
		if size := sizes[shard.ID].Data; size > 0 {
			return float64(size)
		}
		return max(perSlot*float64(shard.slots()), 1)
	}
}

// marginDivisor gives the share of a shard's size that must be free in addition before a move starts. Sizes are
// estimates, and without a margin the next measurement could abandon the move.
const marginDivisor = 5

// fits reports whether a node has room for a replica of the shard, beside its other incoming copies.
func (d *draft) fits(n Node, s Shard) bool {
	room, known := d.settings.Space.roomOf(n.Server())
	if !known || s.Everywhere { // every node has the control group already
		return true
	}
	needs := d.settings.Space.outstanding(s.ID, n.Server())
	return d.reserved[n.Server()]+needs+needs/marginDivisor < room
}

// abandonOverfilling abandons the moves whose remaining data no longer fits on their targets, the newest first.
func (d *draft) abandonOverfilling(moves []Move) (changed bool) {
	space, reserved := d.settings.Space, map[Server]uint64{}
	for i := range moves {
		m := &moves[i]
		s, _ := d.shard(m.Shard)
		room, known := space.roomOf(m.Add)
		if !known || m.Abandoned || s.Everywhere || d.role(m.Shard, m.Add) == Voter {
			continue
		}
		n, _ := d.node(m.Add)
		needs := space.outstanding(m.Shard, m.Add)
		// A copy that has not reported since its node restarted may have most of its data on the disk already.
		_, measured := space.arrived[replicaID{m.Shard, m.Add.Node}]
		isCertain := measured || d.role(m.Shard, m.Add) == "" || n.Load.ReadOnly
		if isCertain && needs > 0 && reserved[m.Add]+needs > room {
			m.Abandoned, changed = true, true
			m.Reason += ", but " + m.Add.Node + " has no room for it"
			continue
		}
		reserved[m.Add] += needs
	}
	return changed
}

// obstacle explains why no node can replace the voter without, by naming the nodes for which it waits. It returns "" if
// there are none.
func (d *draft) obstacle(s Shard, without Server) string {
	var full, down []string
	allowed := d.allowedCrowd(s, without)
	for _, n := range d.nodes {
		switch {
		case !d.isCandidate(n, s), d.votersInCentre(s.ID, n.DataCentre, without) > allowed:
		case !n.live():
			down = append(down, n.ID)
		case !d.mayTake(n, s, Voter):
			full = append(full, n.ID)
		}
	}
	if len(full) > 0 {
		return strings.Join(full, " and ") + verb(len(full), " has", " have") +
			" no room for a replica: free up disk space, or add a node" + d.placeOf(s, without)
	}
	if len(down) > 0 && d.placeOf(s, without) != "" {
		return "waits for " + strings.Join(down, " or ") + " to return, so that it can stay" + d.placeOf(s, without)
	}
	return ""
}

// placeOf says where a voter's successor must be, if another data centre would have a node for it.
func (d *draft) placeOf(s Shard, without Server) string {
	allowed := d.allowedCrowd(s, without)
	isExcluded := func(n Node) bool {
		return d.isEligible(n, s, Voter) && d.votersInCentre(s.ID, n.DataCentre, without) > allowed
	}
	if !slices.ContainsFunc(d.nodes, isExcluded) {
		return ""
	}
	return " in a data centre that keeps the voters spread"
}

// spaceProblems returns a note for each node that has no room for any of the shards that it lacks. Without it, nothing
// would explain why a new node gets less than its share.
func spaceProblems(p Placement, nodes []Node, settings Settings) (found []Problem) {
	if settings.Space == nil {
		return nil
	}
	d := newDraft(p.Shards, p.Replicas, nodes, settings, time.Time{})
	for _, n := range d.nodes {
		lacks := func(s Shard) bool { return !s.Everywhere && d.role(s.ID, n.Server()) == "" }
		couldGain := func(s Shard) bool { return lacks(s) && d.fits(n, s) }
		if !n.acceptsReplicas() || !slices.ContainsFunc(d.shards, lacks) || slices.ContainsFunc(d.shards, couldGain) {
			continue
		}
		room, _ := settings.Space.roomOf(n.Server())
		found = append(found, Problem{Severity: Note, Node: n.ID, Text: fmt.Sprintf(
			"%s (%s) has no room for another replica: %s fit before it stops accepting writes",
			n.ID, orDash(n.DataCentre), humanize.IBytes(room))})
	}
	return found
}
