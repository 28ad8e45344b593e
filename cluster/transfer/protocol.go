package transfer

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"vertebra/storage"
)

// The first byte of a request asks for a snapshot or for layers. A source rejects a version that it does not know.
const snapshotVersion, layersVersion = 1, 2

// kind is the type of a frame.
type kind byte

// Frame types. The values are part of the wire format.
const (
	kindKeepalive kind = 1 + iota // either direction: keepalive
	kindError                     // from the source: a RemoteError; ends the connection
	kindManifest                  // from the source: manifest size; chunks follow
	kindPart                      // from the source: number and size of a part; chunks follow
	kindChunk                     // from the source: a piece of the current message
	kindWant                      // from the receiver: the number of a part
	kindDone                      // from the receiver when finished; echoed by the source
	kindTable                     // from the source: the number of a part of layers; chunks and kindEnd follow
	kindEnd                       // from the source: the end of a part of layers
)

const (
	// frameHeader is the size of the kind and length fields.
	frameHeader = 1 + 4
	// chunkBytes limits a frame's body, and with it the delay of a keepalive.
	chunkBytes = 64 << 10
	// maxManifestBytes limits a manifest. A million records make about a hundred parts.
	maxManifestBytes = 16 << 20
	// maxPartBytes limits a part on the wire. A part ends, at the latest, with the record that takes it to 32 MiB
	// uncompressed.
	maxPartBytes = 96 << 20
	// maxTableBytes limits a part of layers, which is never held in memory. No compaction writes a table of this size.
	maxTableBytes = 4 << 30
	// maxWanted is the maximum number of requests for a snapshot's parts that a source queues. Older releases have the
	// same limit.
	maxWanted = 8
	// maxWantedTables is the same for layers. A receiver requests that many while they have at most smallTablesBytes
	// together, because a few small tables would leave the link idle for most of each round trip.
	maxWantedTables  = 64
	smallTablesBytes = 16 << 20
	// inTransit is the number of parts that a receiver requests besides those being built: one is being sent and one
	// stored.
	inTransit = 2
)

// workers returns the number of parts that are built, or checked, at once. If cores is nil, it is 1.
func workers(cores func() int) int {
	if cores == nil {
		return 1
	}
	return min(max(cores(), 1), maxWanted-inTransit)
}

// request is the header that opens a stream.
type request struct {
	shard   storage.ShardID
	atLeast uint64
	layers  bool
}

func (r request) encode() []byte {
	b := []byte{snapshotVersion}
	if r.layers {
		b[0] = layersVersion
	}
	return binary.AppendUvarint(binary.AppendUvarint(b, uint64(r.shard)), r.atLeast)
}

func decodeRequest(b []byte) (request, error) {
	if len(b) == 0 || b[0] != snapshotVersion && b[0] != layersVersion {
		return request{}, ErrVersion
	}
	var numbers [2]uint64
	rest, ok := decodeUvarints(b[1:], numbers[:])
	if !ok || len(rest) > 0 || numbers[0] > 1<<16-1 {
		return request{}, fmt.Errorf("%w: head", ErrProtocol)
	}
	return request{shard: storage.ShardID(numbers[0]), atLeast: numbers[1], layers: b[0] == layersVersion}, nil
}

// decodeUvarints decodes len(numbers) uvarints from b.
func decodeUvarints(b []byte, numbers []uint64) (rest []byte, ok bool) {
	for i := range numbers {
		v, n := binary.Uvarint(b)
		if n <= 0 {
			return nil, false
		}
		numbers[i], b = v, b[n:]
	}
	return b, true
}

// sealManifest appends a checksum. A manifest with corrupt part checksums would otherwise reject valid parts.
func sealManifest(b []byte) []byte {
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)))
}

func unsealManifest(b []byte) (storage.Manifest, error) {
	at := len(b) - 4
	if at < 0 || binary.BigEndian.Uint32(b[at:]) != crc32.Checksum(b[:at], crc32.MakeTable(crc32.Castagnoli)) {
		return storage.Manifest{}, fmt.Errorf("%w: damaged manifest", ErrProtocol)
	}
	m, err := storage.DecodeManifest(b[:at])
	if err != nil {
		return m, fmt.Errorf("%w: %w", ErrProtocol, err)
	}
	return m, nil
}
