package control

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/membership"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/storage"
	"vertebra/storage/record"
)

// SoleNodeChanges holds the changes that make a node the sole member of its cluster.
type SoleNodeChanges struct {
	// Change is the mutation for the control group.
	Change record.Mutation
	// Notes holds the stable values to write to the node's data directory.
	Notes map[string][]byte
}

// MakeSoleNode returns the changes that make self the only server of its cluster. v and log belong to the control
// group. All other nodes are marked as removed, so they cannot rejoin with their data. cluster is the new cluster ID,
// which separates the two clusters in gossip if the others restart. states must hold every shard, none of them frozen;
// pending merges are dropped. If the node's data centre was read-only, it becomes a voting one.
func MakeSoleNode(
	v *storage.View, log *storage.Log, self placement.Server, cluster uint64, states []*storage.Shard,
) (l SoleNodeChanges, err error) {
	raw, err := log.Stable(formationNote)
	if err != nil {
		return l, err
	}
	var formed formation
	if err := json.Unmarshal(raw, &formed); err != nil {
		return l, fmt.Errorf("cluster: reading the bootstrap record of the data directory: %w", err)
	}
	put := func(key record.Key, version uint64, body []byte, failed error) {
		err = errors.Join(err, failed)
		l.Change.Reads = append(l.Change.Reads, record.Read{Key: key, Version: version})
		l.Change.Writes = append(l.Change.Writes, record.Write{Key: key, Version: version + 1, Body: body})
	}
	nodes, err := nodes(v)
	if err != nil {
		return l, err
	}
	formed.Founders, formed.Cluster, l.Change.Subject = nil, cluster, placementKey().Subject
	formed.Restored = true // a node that joined may have any number of shards in its settings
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
	centre := formed.Founders[0].DataCentre
	formed.Settings = withVotesIn(formed.Settings, centre)
	err = errors.Join(err, changeRecord(&l.Change, v, settingsKey(), func(old []byte) ([]byte, error) {
		settings, err := placement.DecodeSettings(old)
		if err != nil || !slices.Contains(settings.ReadingCentres, centre) {
			return nil, err
		}
		return placement.EncodeSettings(withVotesIn(settings, centre))
	}))
	places, found, failed := v.Get(placementKey())
	if failed != nil || !found {
		return l, errors.Join(errors.New("cluster: the control group has no placement"), failed)
	}
	now, failed := placement.DecodePlacement(places.Body)
	err = errors.Join(err, failed)
	bounds := map[base.ShardID]*storage.Bounds{}
	for _, s := range states {
		bounds[base.ShardID(s.ID())] = s.Bounds()
	}
	now = withShards(now, formed.Shards, bounds)
	now.Splits = pendingSplits(states)
	for i := range now.Shards {
		now.Replicas = append(now.Replicas, placement.Replica{Shard: now.Shards[i].ID, Server: self, Role: placement.Voter})
	}
	slices.SortFunc(now.Replicas, func(a, b placement.Replica) int { return int(a.Shard) - int(b.Shard) })
	body, failed := placement.EncodePlacement(now)
	put(placementKey(), places.Version, body, failed)
	id, _, failed := v.Get(ClusterIDKey())
	put(ClusterIDKey(), id.Version, strconv.AppendUint(nil, cluster, 16), failed)
	err = errors.Join(err, addAncestor(&l.Change, v, id.Body, cluster, time.Now().UTC()))
	claims := shard.ClaimsOf(states)
	note, failed := json.Marshal(formed)
	routes, _ := json.Marshal(claims) // cannot fail
	l.Notes = map[string][]byte{formationNote: note, shard.ClaimsKey: routes}
	return l, errors.Join(err, failed)
}

// withVotesIn returns the settings without the read-only role of a data centre.
func withVotesIn(s placement.Settings, centre string) placement.Settings {
	s.ReadingCentres = slices.DeleteFunc(slices.Clone(s.ReadingCentres), func(name string) bool { return name == centre })
	return s
}

// withShards returns the next version of a placement, with no replicas and no changes in progress. Its shards come from
// the bounds of their states, since the stored placement may be ahead of or behind them. formed is the initial number
// of data shards.
func withShards(was placement.Placement, formed int, bounds map[base.ShardID]*storage.Bounds) placement.Placement {
	next := placement.Placement{Version: was.Version + 1, Formed: was.Formed, Retired: was.Retired, NextMove: was.NextMove}
	for _, s := range was.Shards {
		if bounds[base.ShardID(s.ID)] == nil {
			next.Retired = max(next.Retired, s.ID)
		}
	}
	var claims []shard.Claim
	for _, id := range slices.Sorted(maps.Keys(bounds)) {
		b := bounds[id]
		if b.Generation > 0 {
			next.Formed, next.Retired = formed, max(next.Retired, placement.ShardID(b.Absorbed))
		}
		claims = append(claims, shard.ClaimOf(id, b))
	}
	next.Shards = shardsOf(claims)
	return next
}

// pendingSplits returns the splits that the states have begun.
func pendingSplits(states []*storage.Shard) (splits []placement.Split) {
	for _, s := range states {
		if b := s.Bounds(); b.PendingChild != 0 {
			splits = append(splits, placement.Split{
				Shard: placement.ShardID(s.ID()), Generation: b.Generation, New: placement.ShardID(b.PendingChild),
				Reason: "begun before", Started: time.UnixMicro(s.Time()),
			})
		}
	}
	return splits
}

// BarPreviousCluster bars the previous cluster, so that its nodes exit on contact with the new one. Use it for a
// recovery, but not for a clone, which must leave the original running. v is the view passed to [MakeSoleNode].
func (l *SoleNodeChanges) BarPreviousCluster(v *storage.View, cluster uint64) error {
	l.Notes[BarredStableKey] = nil
	id, found, err := v.Get(ClusterIDKey())
	if err != nil || !found {
		return err
	}
	former, err := strconv.ParseUint(string(id.Body), 16, 64)
	if err != nil || former == cluster { // a retry after a crash
		return err
	}
	return bar(&l.Change, v, former)
}

// missedChanges exceeds the number of placement versions and moves that a stale control group replica can have missed.
const missedChanges = 1 << 20

// RemoveLostNodes returns the first mutation of a control group that is recovered from one replica while other nodes
// keep running. It removes and bars the lost nodes. It also skips ahead in placement versions and move IDs, since the
// other nodes may have seen later ones.
func RemoveLostNodes(v *storage.View, lost []string) (m record.Mutation, err error) {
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

// ReadState reads the placement, the settings and all nodes, including removed ones, from a view of the control group.
// later holds logged but unapplied writes, each of which takes effect only if it is its record's next version.
func ReadState(v *storage.View, later ...record.Write) (e ClusterState, err error) {
	newest := map[record.Key]record.Write{}
	for found, err := range v.Records(record.Settings, record.ControlSlot, record.ControlSlot) {
		if err != nil {
			return ClusterState{}, err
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
		} else if key == settingsKey() {
			e.Settings, err = placement.DecodeSettings(w.Body)
		} else if isNodeKey(key) {
			var of placement.Node
			of, err = placement.DecodeNode(w.Body)
			e.setNode(of)
		}
		if err != nil {
			return ClusterState{}, err
		}
	}
	return e, nil
}

// nodes returns the nodes in a view of the control group, sorted by ID and excluding removed ones.
func nodes(v *storage.View) ([]placement.Node, error) {
	e, err := ReadState(v)
	return slices.DeleteFunc(e.Nodes, func(of placement.Node) bool { return of.State == placement.Removed }), err
}

// InitialShardCount returns the initial number of data shards stored in a data directory, or 0 if the node has not
// joined a cluster.
func InitialShardCount(log *storage.Log) (int, error) {
	raw, err := log.Stable(formationNote)
	if err != nil || raw == nil {
		return 0, err
	}
	var formed formation
	err = json.Unmarshal(raw, &formed)
	return formed.Shards, err
}
