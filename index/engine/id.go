package engine

import (
	"encoding/binary"
	"maps"
	"slices"

	"vertebra/index"
)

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

// Bleve's internal keys hold the engine's name, the formats of its profiles and each shard's position. Open treats any
// other key of three bytes as the mark of another layout. formatsKey has three bytes so that releases that do not know
// it rebuild the index too, instead of searching documents that they would have derived differently.
const (
	nameKey        = "name"
	formatsKey     = "fmt"
	positionPrefix = 'q'
)

// encodeFormats returns the value of formatsKey: the number and the format of each profile that has a format.
func encodeFormats(profiles map[uint8]*index.Profile) (value []byte) {
	for _, number := range slices.Sorted(maps.Keys(profiles)) {
		if format := profiles[number].Format; format != 0 {
			value = append(value, number, format)
		}
	}
	return value
}

func positionKey(shard uint16) []byte { return []byte{positionPrefix, byte(shard >> 8), byte(shard)} }
