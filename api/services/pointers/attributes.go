package pointers

import (
	"encoding/binary"
	"time"

	"vertebra/api/framework/alias"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// attributesFormat is the first byte of a pointer's stored attributes.
const attributesFormat = 1

// attributes holds the fields needed to filter and sort pointers without decoding their JSON. The encoding is the
// format byte, the attempt, the creation time in microseconds, and the length-prefixed organisation, category and type.
type attributes struct {
	// attempt is the attempt that created the pointer. Its alias has the same value.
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

// storedPointer is a pointer's record with its decoded attributes.
type storedPointer struct {
	attributes
	record record.Record
}

// alias returns the alias that leads to the pointer.
func (p storedPointer) alias() alias.Alias {
	return alias.Alias{Attempt: p.attempt, Person: p.record.Key.Subject}
}

func pointerKey(person record.Subject, id ID) record.Key {
	return record.Key{Subject: person, Table: record.Pointers, Rest: string(id)}
}

// load reads one of a patient's pointers.
func load(r record.Reader, person record.Subject, id ID) (p storedPointer, found bool, err error) {
	p.record, found, err = r.Get(pointerKey(person, id))
	if err != nil || !found {
		return storedPointer{}, false, err
	}
	p.attributes, err = decodeAttributes(p.record.Attributes)
	return p, err == nil, err
}
