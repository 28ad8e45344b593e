package control

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"vertebra/cluster/membership"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/storage"
	"vertebra/storage/record"
)

// Lone is what makes a node the only one of its cluster, whose others are lost.
type Lone struct {
	// Change is that of the control group's records.
	Change record.Mutation
	// Notes are the stable values of the node's folder that say how it came to its cluster.
	Notes map[string][]byte
}

// Alone says what makes a server the only one of its cluster. The view is of the control group, and formed what the folder
// has noted of its formation. All other nodes are removed: with what they have on disk they are not let in again. cluster is
// the new id, by which gossip tells both clusters apart if the others should run again. states are those of all shards,
// none of them frozen: a merge that is not made yet is given up.
func Alone(v *storage.View, log *storage.Log, self placement.Server, cluster uint64, states []*storage.Shard) (l Lone, err error) {
	raw, err := log.Stable(formationNote)
	if err != nil {
		return l, err
	}
	var formed formation
	if err := json.Unmarshal(raw, &formed); err != nil {
		return l, fmt.Errorf("cluster: how the folder's cluster was formed: %w", err)
	}
	put := func(key record.Key, version uint64, body []byte, failed error) {
		err = errors.Join(err, failed)
		l.Change.Reads = append(l.Change.Reads, record.Read{Key: key, Version: version})
		l.Change.Writes = append(l.Change.Writes, record.Write{Key: key, Version: version + 1, Body: body})
	}
	nodes, err := Nodes(v)
	if err != nil {
		return l, err
	}
	formed.Founders, formed.Cluster, l.Change.Subject = nil, cluster, placementKey().Subject
	for _, of := range nodes {
		was, _, failed := v.Get(nodeKey(of.ID))
		err = errors.Join(err, failed)
		if of.ID == self.Node {
			of.Incarnation, of.State = self.Incarnation, placement.Active
			formed.Founders = []placement.Node{of}
		} else {
			of.State = placement.Removed
		}
		body, failed := placement.EncodeNode(of)
		put(nodeKey(of.ID), was.Version, body, failed)
	}
	if len(formed.Founders) == 0 {
		return l, fmt.Errorf("cluster: the control group does not know the node %s", self.Node)
	}
	places, found, failed := v.Get(placementKey())
	if failed != nil || !found {
		return l, errors.Join(errors.New("cluster: the control group has no placement"), failed)
	}
	now, failed := placement.DecodePlacement(places.Body)
	err = errors.Join(err, failed)
	now.Version++
	now.Replicas, now.Leaders, now.Moves, now.Merges = nil, nil, nil, nil
	for _, was := range now.Shards {
		if !slices.ContainsFunc(states, func(s *storage.Shard) bool { return placement.ShardID(s.ID()) == was.ID }) {
			now.Retired = max(now.Retired, was.ID)
		}
	}
	for _, s := range states {
		if b := s.Bounds(); b.Generation > 0 {
			now.Formed, now.Retired = formed.Shards, max(now.Retired, placement.ShardID(b.Took))
		}
	}
	now.Shards, now.Splits = placed(states)
	for i := range now.Shards {
		now.Replicas = append(now.Replicas, placement.Replica{Shard: now.Shards[i].ID, Server: self, Role: placement.Voter})
	}
	body, failed := placement.EncodePlacement(now)
	put(placementKey(), places.Version, body, failed)
	id, _, failed := v.Get(ClusterIDKey())
	put(ClusterIDKey(), id.Version, strconv.AppendUint(nil, cluster, 16), failed)
	err = errors.Join(err, addAncestor(&l.Change, v, id.Body, cluster))
	claims := shard.ClaimsOf(states)
	note, failed := json.Marshal(formed)
	routes, _ := json.Marshal(claims) // numbers
	l.Notes = map[string][]byte{formationNote: note, shard.ClaimsNote: routes}
	return l, errors.Join(err, failed)
}

// placed returns the shards and splits of a placement that goes on from some states. The placement that came with them may be
// before or behind their splits.
func placed(states []*storage.Shard) (_ []placement.Shard, splits []placement.Split) {
	for _, s := range states {
		if b := s.Bounds(); b.Next != 0 {
			splits = append(splits, placement.Split{
				Shard: placement.ShardID(s.ID()), Generation: b.Generation, New: placement.ShardID(b.Next),
				Reason: "begun before", Started: time.UnixMicro(s.Time()),
			})
		}
	}
	return shardsOf(shard.ClaimsOf(states)), splits
}

// Succeed bars the cluster that a folder was of, whose nodes end when they meet one of the new cluster. It is for a recovery: a
// copy of a cluster has to leave that one alone. The view is the one that Alone was given.
func (l *Lone) Succeed(v *storage.View, cluster uint64) error {
	l.Notes[BarredNote] = nil
	id, found, err := v.Get(ClusterIDKey())
	if err != nil || !found {
		return err
	}
	former, err := strconv.ParseUint(string(id.Body), 16, 64)
	if err != nil || former == cluster { // the second try after a crash
		return err
	}
	return bar(&l.Change, v, former)
}

// missedChanges is more than the changes of the placement, and the moves, that a copy of the control group can lack.
const missedChanges = 1 << 20

// Without is the first change of a control group that goes on from one copy while other nodes stay. The lost nodes are removed
// and barred. Those that stay may know of placements and moves that the copy lacks, so their numbers are not used again.
func Without(v *storage.View, lost []string) (m record.Mutation, err error) {
	m.Subject = placementKey().Subject
	var names []uint64
	for _, id := range lost {
		err = errors.Join(err, changeRecord(&m, v, nodeKey(id), nodeChange(id, func(of placement.Node) (placement.Node, error) {
			names, of.State = append(names, membership.ServerName(of.ID, of.Incarnation)), placement.Removed
			return of, nil
		})))
	}
	err = errors.Join(err, bar(&m, v, names...), changeRecord(&m, v, placementKey(), func(old []byte) ([]byte, error) {
		now, err := placementIn(old)
		if err != nil {
			return nil, err
		}
		now.Version, now.NextMove = now.Version+missedChanges, now.NextMove+missedChanges
		return placement.EncodePlacement(now)
	}))
	return m, err
}

// Stored returns what a view of the control group says of the nodes, removed ones too, and of the placement. later are writes
// that are in the log and not applied: one counts if it is its record's next version, as it would when it is applied.
func Stored(v *storage.View, later ...record.Write) (e Entries, err error) {
	newest := map[record.Key]record.Write{}
	for found, err := range v.Records(record.Settings, record.ControlSlot, record.ControlSlot) {
		if err != nil {
			return Entries{}, err
		}
		newest[found.Key] = record.Write{Version: found.Version, Body: slices.Clone(found.Body)}
	}
	for _, w := range later {
		if w.Version == newest[w.Key].Version+1 {
			newest[w.Key] = w
		}
	}
	for key, w := range newest {
		if key == placementKey() {
			e.Placement, err = placement.DecodePlacement(w.Body)
		} else if isNodeKey(key) {
			var of placement.Node
			of, err = placement.DecodeNode(w.Body)
			e.setNode(of)
		}
		if err != nil {
			return Entries{}, err
		}
	}
	return e, nil
}

// Nodes are those that a view of the control group knows and that were not removed, by id.
func Nodes(v *storage.View) ([]placement.Node, error) {
	e, err := Stored(v)
	return slices.DeleteFunc(e.Nodes, func(of placement.Node) bool { return of.State == placement.Removed }), err
}

// ShardsFormed is how many data shards the cluster of a folder was formed with; 0 where the folder has not come to one.
func ShardsFormed(log *storage.Log) (int, error) {
	raw, err := log.Stable(formationNote)
	if err != nil || raw == nil {
		return 0, err
	}
	var formed formation
	err = json.Unmarshal(raw, &formed)
	return formed.Shards, err
}
