package storage

import (
	"slices"
	"strings"
	"sync"

	"github.com/klauspost/compress/s2"

	"vertebra/storage/lz"
	"vertebra/storage/record"
)

// A compressed body begins with the number of its format. Only the node that proposes a write compresses it, so replicas
// stay equal even if a later release compresses differently.
const (
	// patientDictionaryNumber precedes an S2 block with patientDictionary.
	patientDictionaryNumber = 1
	// messageNumber precedes a block of package lz with messageDictionary. It requires cluster version 39.
	messageNumber = 2
	// deltaNumber precedes a checksum of the previous version's body, and such a block with that body as its base.
	deltaNumber = 3
)

const (
	// maxCompressedBody limits the patients that are compressed. S2 uses a dictionary only for this many bytes.
	maxCompressedBody = s2.MaxDictSrcOffset
	// minMessage is the size of the smallest message that is compressed. Smaller bodies in the same tables are markers.
	minMessage = 256
)

var messageCodec = sync.OnceValue(func() *lz.Dictionary { return lz.NewDictionary(messageDictionary) })

var patientCodec = sync.OnceValue(func() *s2.Dict {
	return s2.MakeDictManual([]byte(patientDictionary), uint16(strings.Index(patientDictionary, patientStart)))
})

// CompressedTables returns the tables whose bodies the dictionary of patients suits.
func CompressedTables() []record.Table { return []record.Table{record.Demographics, record.Register} }

// Compress replaces w.Body with a compressed copy and reports true, if it is a patient or a message and the copy is
// smaller. The result does not depend on another version.
func Compress(w *record.Write) bool { return compressPatient(w) || CompressMessage(w, record.Record{}) }

func compressPatient(w *record.Write) bool {
	if w.Compressed || w.Version == 0 || len(w.Body) > maxCompressedBody ||
		!slices.Contains(CompressedTables(), w.Key.Table) {
		return false
	}
	body := append(make([]byte, 0, 1+s2.MaxEncodedLen(len(w.Body))), patientDictionaryNumber)
	//lint:ignore SA1019 S2 is the stored format, and its successor MinLZ exports no dictionaries.
	body = append(body, patientCodec().Encode(body[1:], w.Body)...)
	if len(body) >= len(w.Body) {
		return false
	}
	w.Body, w.Compressed = body, true
	return true
}

// CompressWrites compresses a mutation's patients. It does not modify the slice that m.Writes referred to.
func CompressWrites(m *record.Mutation) {
	copied := false
	for i, w := range m.Writes {
		if !compressPatient(&w) {
			continue
		}
		if !copied {
			m.Writes, copied = slices.Clone(m.Writes), true
		}
		m.Writes[i] = w
	}
}

// isMessage reports whether w holds an uncompressed body that messageDictionary suits.
func isMessage(w *record.Write) bool {
	switch w.Key.Table {
	case record.PrescriptionDocuments, record.Summaries, record.SummaryEvents, record.ResultDocuments,
		record.ReferralContents, record.ReferralMessages:
		return !w.Compressed && w.Version != 0 && len(w.Body) >= minMessage && len(w.Body) <= lz.MaxSize
	}
	return false
}

// CompressMessage is like [Compress], but only for messages. If previous is the version that w replaces, a summary may
// become a delta from it, and w then applies only while previous is current.
func CompressMessage(w *record.Write, previous record.Record) bool {
	if !isMessage(w) {
		return false
	}
	body := append(make([]byte, 0, len(w.Body)/3), messageNumber)
	var base []byte
	if mayBeDelta(w) && previous.Version == w.Version-1 && len(previous.Body) > 0 && len(previous.Body) <= lz.MaxSize {
		base, body = previous.Body, appendDeltaHeader(body[:0], previous.Body)
	}
	if body = messageCodec().Encode(body, base, w.Body); len(body) >= len(w.Body) {
		return false
	}
	if base != nil {
		w.SameDocument = previous.Index
	}
	w.Body, w.Compressed = body, true
	return true
}

// CompressMessages compresses a mutation's messages, given the state on which it is based. It does not modify the slice
// that m.Writes referred to. A mutation that is too large stays so, because its readers need the original's memory.
func CompressMessages(m *record.Mutation, state record.Reader) error {
	size, found := 0, false
	for i := range m.Writes {
		size, found = size+len(m.Writes[i].Body), found || isMessage(&m.Writes[i])
	}
	if !found || size > record.MaxMutationBytes {
		return nil
	}
	m.Writes = slices.Clone(m.Writes)
	for i := range m.Writes {
		w := &m.Writes[i]
		var previous record.Record
		if isMessage(w) && mayBeDelta(w) {
			var err error
			if previous, _, err = state.Get(w.Key); err != nil {
				return err
			}
		}
		CompressMessage(w, previous)
	}
	return nil
}

// decompress returns a new slice that holds prefix and then the original of a compressed body. It returns [ErrCorrupt]
// if the body is malformed or a delta.
func decompress(prefix, body []byte) ([]byte, error) {
	if len(body) > 0 && body[0] == messageNumber {
		b, err := messageCodec().Decode(cloned(prefix), nil, body[1:])
		if err != nil {
			return nil, ErrCorrupt
		}
		return b, nil
	}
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
