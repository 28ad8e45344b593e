package storage

import (
	"fmt"

	"github.com/cockroachdb/pebble/v2"
)

// formats lists the pebble file formats in use, each with the first cluster version in which all nodes can read it.
// Pebble cannot downgrade a database, so adopting its newest format automatically would prevent rollback and make older
// nodes reject snapshot parts. Add each new format with its own cluster version.
var formats = []format{{since: 1, of: pebble.FormatValueSeparation}}

type format struct {
	since int
	of    pebble.FormatMajorVersion
}

// UpgradeFormat upgrades the store's file format to that of the given cluster version, which every node must support.
func (s *Store) UpgradeFormat(version int) error {
	if s.readOnly {
		return nil
	}
	s.mu.Lock() // pebble rejects concurrent format upgrades
	defer s.mu.Unlock()
	for _, f := range formats {
		for _, db := range []*pebble.DB{pebbleOf(s.state), pebbleOf(s.logs)} {
			if f.since > version || db.FormatMajorVersion() >= f.of {
				continue
			}
			if err := db.RatchetFormatMajorVersion(f.of); err != nil {
				return fmt.Errorf("storage: format %d: %w", f.of, err)
			}
		}
	}
	return nil
}
