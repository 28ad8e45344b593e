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
// [MakeSoleNode]. version is the backup's cluster version, and parent is the ID of its cluster.
func ResetMembers(v *storage.View, self placement.Node, version int, parent uint64) (l SoleNodeChanges, err error) {
	was, err := ReadState(v)
	if err != nil {
		return l, err
	}
	if slices.Contains(was.Settings.ReadingCentres, self.DataCentre) {
		return l, fmt.Errorf("the cluster has no voters in the data centre %s: name another", self.DataCentre)
	}
	if l.Change, err = replaceNodes(v, []placement.Node{self}, version); err != nil {
		return l, err
	}
	note, err := json.Marshal(formation{
		Shards:   cmp.Or(was.Placement.Formed, shard.InitialShardCount(claimsIn(was.Placement))),
		Founders: []placement.Node{self}, Settings: was.Settings, Restored: true, Parent: parent, Unstarted: parent != 0,
	})
	l.Notes = map[string][]byte{formationNote: note}
	return l, err
}

// replaceNodes returns the mutation that replaces all nodes in a restored control group. The new ones are registered
// with the backup's cluster version, so that older releases cannot join.
func replaceNodes(v *storage.View, nodes []placement.Node, version int) (m record.Mutation, err error) {
	m.Subject = placementKey().Subject
	kept := map[record.Key]bool{}
	for _, n := range nodes {
		kept[nodeKey(n.ID)], kept[versionKey(n.ID)] = true, true
		err = errors.Join(err,
			changeRecord(&m, v, nodeKey(n.ID), func([]byte) ([]byte, error) { return placement.EncodeNode(n) }),
			changeRecord(&m, v, versionKey(n.ID), setVersion(version)))
	}
	if err != nil {
		return m, err
	}
	for found, err := range v.Records(record.Settings, record.ControlSlot, record.ControlSlot) {
		if err != nil {
			return m, err
		}
		key := found.Key
		if !kept[key] && (isNodeKey(key) || isVersionKey(key) || isHoldKey(key) || isPinnedKey(key) || isLeasingKey(key)) {
			m.Writes = append(m.Writes, record.Write{Key: key})
		}
	}
	return m, nil
}
