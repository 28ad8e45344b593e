package index

import "encoding/binary"

// A document's id in bleve is its slot, two bytes, its profile, one byte, and the caller's id. So the documents of a range of
// slots are a range of the dictionary of ids.
const idPrefixBytes = 3

func bleveID(slot uint16, profile uint8, id string) string {
	return string([]byte{byte(slot >> 8), byte(slot), profile}) + id
}

// splitID is the inverse of bleveID. The id is a copy.
func splitID(raw []byte) (slot uint16, profile uint8, id string, ok bool) {
	if len(raw) < idPrefixBytes {
		return 0, 0, "", false
	}
	return binary.BigEndian.Uint16(raw), raw[2], string(raw[idPrefixBytes:]), true
}

// Bleve's internal keys hold the engine's name and each shard's position. Earlier formats had positions behind another prefix.
const (
	nameKey        = "name"
	positionPrefix = 'q'
)

func positionKey(shard uint16) []byte { return []byte{positionPrefix, byte(shard >> 8), byte(shard)} }
