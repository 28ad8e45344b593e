package storage

import (
	"slices"
	"strings"
	"sync"

	"github.com/klauspost/compress/s2"

	"vertebra/storage/record"
)

// A compressed body is the number of its dictionary, followed by an S2 block. Only the node that proposes a write
// compresses it, so replicas stay equal even if a later release compresses differently.
const (
	patientDictionaryNumber = 1
	// maxCompressedBody limits the bodies that are compressed. S2 uses a dictionary only for this many bytes.
	maxCompressedBody = s2.MaxDictSrcOffset
)

var patientCodec = sync.OnceValue(func() *s2.Dict {
	return s2.MakeDictManual([]byte(patientDictionary), uint16(strings.Index(patientDictionary, patientStart)))
})

// CompressedTables returns the tables whose bodies the dictionary suits.
func CompressedTables() []record.Table { return []record.Table{record.Demographics, record.Register} }

// Compress replaces w.Body with a compressed copy and reports true, if the write is to one of [CompressedTables] and the
// copy is smaller.
func Compress(w *record.Write) bool {
	if w.Compressed || w.Version == 0 || len(w.Body) > maxCompressedBody ||
		!slices.Contains(CompressedTables(), w.Key.Table) {
		return false
	}
	body := append(make([]byte, 0, 1+s2.MaxEncodedLen(len(w.Body))), patientDictionaryNumber)
	body = append(body, patientCodec().Encode(body[1:], w.Body)...)
	if len(body) >= len(w.Body) {
		return false
	}
	w.Body, w.Compressed = body, true
	return true
}

// CompressWrites compresses a mutation's writes. It does not modify the slice that m.Writes referred to.
func CompressWrites(m *record.Mutation) {
	copied := false
	for i, w := range m.Writes {
		if !Compress(&w) {
			continue
		}
		if !copied {
			m.Writes, copied = slices.Clone(m.Writes), true
		}
		m.Writes[i] = w
	}
}

// decompress returns a new slice that holds prefix and then the original of a compressed body. It returns [ErrCorrupt]
// if the body is malformed.
func decompress(prefix, body []byte) ([]byte, error) {
	if len(body) == 0 || body[0] != patientDictionaryNumber {
		return nil, ErrCorrupt
	}
	size, err := s2.DecodedLen(body[1:])
	if err != nil || size > maxCompressedBody {
		return nil, ErrCorrupt
	}
	b := make([]byte, len(prefix)+size)
	if _, err := patientCodec().Decode(b[copy(b, prefix):], body[1:]); err != nil {
		return nil, ErrCorrupt
	}
	return b, nil
}
