package cluster

import (
	"vertebra/cluster/control"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/storage/record"
)

// FirstRecords returns the cluster's own records for shards that are built without a node. It uses Shards, Voters,
// Profiles and Backfills.
func (c Config) FirstRecords(clusterID string) ([]record.Write, error) {
	claims := shard.FirstClaims(c.Shards)
	writes, err := control.FirstRecords(clusterID, claims, placement.Settings{Voters: c.Voters})
	for _, claim := range claims[1:] {
		writes = append(writes, c.jobs().FirstMarkers(claim)...)
	}
	return writes, err
}
