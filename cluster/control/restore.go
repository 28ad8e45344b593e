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

// ClusterID returns the id of the cluster in hexadecimal. A node that stands alone gets one when it is first asked for.
func (g *Control) ClusterID(ctx context.Context) (id string, err error) {
	made := strconv.FormatUint(rand.Uint64()|1, 16) // never 0
	err = g.setRecord(ctx, ClusterIDKey(), func(old []byte) ([]byte, error) {
		if old != nil {
			id = string(old)
			return nil, nil
		}
		id = made
		return []byte(made), nil
	})
	return id, err
}

// ClusterIDKey names the record that ClusterID keeps.
func ClusterIDKey() record.Key { return controlKey("cluster-id") }

// Forget says what makes the control group of a backup know one new node and none of those that it had, so that Alone can
// follow. The node gets the cluster version of the backup: no older build is let in.
func Forget(v *storage.View, self placement.Node, version int) (l Lone, err error) {
	formed := formation{Founders: []placement.Node{self}, Restored: true}
	l.Change.Subject = placementKey().Subject
	for found, err := range v.Records(record.Settings, record.ControlSlot, record.ControlSlot) {
		switch key := found.Key; {
		case err != nil:
		case key == nodeKey(self.ID), key == versionKey(self.ID):
		case isNodeKey(key), isVersionKey(key), isKeptKey(key), isLeasingKey(key):
			l.Change.Writes = append(l.Change.Writes, record.Write{Key: key})
		case key == settingsKey():
			formed.Settings, err = placement.DecodeSettings(found.Body)
		case key == placementKey():
			var p placement.Placement
			p, err = placement.DecodePlacement(found.Body)
			formed.Shards = cmp.Or(p.Formed, shard.FormedWith(claimsIn(p)))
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
