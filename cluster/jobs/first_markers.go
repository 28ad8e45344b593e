package jobs

import (
	"encoding/binary"

	"vertebra/cluster/shard"
	"vertebra/storage/record"
)

// FirstMarkers returns the markers of a data shard whose records were all written by this release, and therefore need
// neither reindexing nor a backfill.
func (c Config) FirstMarkers(of shard.Claim) []record.Write {
	var composites []byte
	for _, number := range c.requiredMarkers() {
		composites = binary.AppendUvarint(composites, number)
	}
	writes := []record.Write{{Key: markerKey(of, compositesNote), Version: 1, Body: composites}}
	for _, b := range c.Backfills {
		writes = append(writes, record.Write{Key: markerKey(of, backfillNotes+b.Name), Version: 1, Body: []byte(BackfillDone)})
	}
	return writes
}
