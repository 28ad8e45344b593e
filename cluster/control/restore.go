package control

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"

	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/storage"
	"vertebra/storage/record"
)

// ClusterID returns the cluster ID in hexadecimal, creating it if necessary, as on a standalone node.
func (g *Control) ClusterID(ctx context.Context) (id string, err error) {
	made := strconv.FormatUint(rand.Uint64()|1, 16) // never 0
	err = g.records.set(ctx, ClusterIDKey(), func(old []byte) ([]byte, error) {
		if old != nil {
			id = string(old)
			return nil, nil
		}
		id = made
		return []byte(made), nil
	})
	return id, err
}

// ClusterIDKey returns the key of the cluster ID record.
func ClusterIDKey() record.Key { return controlKey("cluster-id") }

// ResetMembers returns the changes that replace all nodes in a restored control group with self, in preparation for
// [MakeSoleNode]. The node is registered with the backup's cluster version, so that older releases cannot join.
func ResetMembers(v *storage.View, self placement.Node, version int) (l SoleNodeChanges, err error) {
	formed := formation{Founders: []placement.Node{self}, Restored: true}
	l.Change.Subject = placementKey().Subject
	for found, err := range v.Records(record.Settings, record.ControlSlot, record.ControlSlot) {
		switch key := found.Key; {
		case err != nil:
		case key == nodeKey(self.ID), key == versionKey(self.ID):
		case isNodeKey(key), isVersionKey(key), isHoldKey(key), isPinnedKey(key), isLeasingKey(key):
			l.Change.Writes = append(l.Change.Writes, record.Write{Key: key})
		case key == settingsKey():
			formed.Settings, err = placement.DecodeSettings(found.Body)
		case key == placementKey():
			var p placement.Placement
			p, err = placement.DecodePlacement(found.Body)
			formed.Shards = cmp.Or(p.Formed, shard.InitialShardCount(claimsIn(p)))
		}
		if err != nil {
			return l, err
		}
	}
	if slices.Contains(formed.Settings.ReadingCentres, self.DataCentre) {
		return l, fmt.Errorf("the cluster has no voters in the data centre %s: name another", self.DataCentre)
	}
	node, err := placement.EncodeNode(self)
	for _, w := range []record.Write{{Key: nodeKey(self.ID), Body: node}, {Key: versionKey(self.ID), Body: []byte(strconv.Itoa(version))}} {
		old, _, failed := v.Get(w.Key)
		w.Version, err = old.Version+1, errors.Join(err, failed)
		l.Change.Writes = append(l.Change.Writes, w)
	}
	note, failed := json.Marshal(formed)
	l.Notes = map[string][]byte{formationNote: note}
	return l, errors.Join(err, failed)
}
