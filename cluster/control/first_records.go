package control

import (
	"errors"

	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/storage/record"
)

// FirstRecords returns the control group's records for a cluster that has no nodes yet. A restore adds the first node.
func FirstRecords(clusterID string, claims []shard.Claim, settings placement.Settings) ([]record.Write, error) {
	places, placementErr := placement.EncodePlacement(placement.Placement{Version: 1, Shards: shardsOf(claims), NextMove: 1})
	encoded, settingsErr := placement.EncodeSettings(settings)
	return []record.Write{
		{Key: placementKey(), Version: 1, Body: places},
		{Key: settingsKey(), Version: 1, Body: encoded},
		{Key: ClusterIDKey(), Version: 1, Body: []byte(clusterID)},
	}, errors.Join(placementErr, settingsErr)
}
