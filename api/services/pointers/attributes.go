package pointers

import (
	"encoding/binary"
	"time"

	"vertebra/api/framework/alias"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// attributesFormat is the first byte of a pointer's attributes; on disk.
const attributesFormat = 1

// attributes are what is known of a stored pointer without decoding it: by whom it
// may be seen, and where it stands among others. As record.Attributes: format,
// attempt, creation in microseconds, then organisation, category and type, each
// behind its length.
type attributes struct {
	// attempt made the pointer: its alias names the same.
	attempt alias.Attempt
	created time.Time
	// organisation is the custodian, ODS or ODS.EXT.
	organisation string
	// category and kind are system|code.
	category, kind string
}

const attributesHead = 1 + len(alias.Attempt{}) + 8

func (a attributes) encode() []byte {
	b := make([]byte, 0, attributesHead+3+len(a.organisation)+len(a.category)+len(a.kind))
	b = append(append(b, attributesFormat), a.attempt[:]...)
	b = binary.BigEndian.AppendUint64(b, uint64(a.created.UnixMicro()))
	for _, text := range [...]string{a.organisation, a.category, a.kind} {
		b = append(binary.AppendUvarint(b, uint64(len(text))), text...)
	}
	return b
}

func decodeAttributes(b []byte) (attributes, error) {
	var a attributes
	if len(b) < attributesHead || b[0] != attributesFormat {
		return a, txn.ErrCorrupt
	}
	rest := b[1+copy(a.attempt[:], b[1:]):]
	a.created = time.UnixMicro(int64(binary.BigEndian.Uint64(rest))).UTC()
	rest = rest[8:]
	for _, text := range [...]*string{&a.organisation, &a.category, &a.kind} {
		n, size := binary.Uvarint(rest)
		if size <= 0 || n > uint64(len(rest)-size) {
			return attributes{}, txn.ErrCorrupt
		}
		*text = string(rest[size : size+int(n)])
		rest = rest[size+int(n):]
	}
	if len(rest) > 0 {
		return attributes{}, txn.ErrCorrupt
	}
	return a, nil
}

// stored is a pointer as it was read.
type stored struct {
	attributes
	record record.Record
}

// alias is what the pointer's alias says of it.
func (p stored) alias() alias.Alias {
	return alias.Alias{Attempt: p.attempt, Person: p.record.Key.Subject}
}

// pointerKey names the record of a pointer.
func pointerKey(person record.Subject, id ID) record.Key {
	return record.Key{Subject: person, Table: record.Pointers, Rest: string(id)}
}

// load reads a pointer of a person.
func load(r record.Reader, person record.Subject, id ID) (p stored, found bool, err error) {
	p.record, found, err = r.Get(pointerKey(person, id))
	if err != nil || !found {
		return stored{}, false, err
	}
	p.attributes, err = decodeAttributes(p.record.Attributes)
	return p, err == nil, err
}
