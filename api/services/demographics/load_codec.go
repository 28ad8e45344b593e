package demographics

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Append appends the encoding of a newly parsed seed, so that an import can sort its lines without parsing them twice.
// Only the same build can decode the result.
func (s Seed) Append(b []byte) []byte {
	var flags byte
	for i, flag := range s.flags() {
		if *flag {
			flags |= 1 << i
		}
	}
	into, _ := s.Merges()
	b = binary.AppendUvarint(append(b, flags, byte(s.security), byte(s.status.State)), s.version)
	b = record.AppendBytes(binary.AppendUvarint(b, uint64(s.fields)), s.statement)
	b = record.AppendBytes(record.AppendBytes(record.AppendBytes(b, into), s.number), s.ownID)
	b = record.AppendBytes(record.AppendBytes(b, s.before), s.after)
	for _, v := range [...]*Values{&s.register.History, &s.register.Hidden} {
		b = appendEncodedList(appendEncodedList(appendEncodedList(b, v.Name), v.Address), v.Telecom)
		b = appendEncodedList(appendEncodedList(b, v.Gender), v.BirthDate)
	}
	return b
}

// DecodeSeed reverses [Seed.Append] for a seed that was parsed at the given time. The result aliases b.
func DecodeSeed(b []byte, now time.Time) (Seed, error) {
	d := &record.Decoder{Rest: b}
	flags, security, state := d.Byte(), people.Security(d.Byte()), people.State(d.Byte())
	s := Seed{
		now:       now,
		security:  security,
		version:   d.Uvarint(),
		fields:    fieldSet(d.Uvarint()),
		statement: decodeOptional(d),
		status:    people.Status{State: state, MergedInto: fhir.Number(d.Bytes())},
		number:    fhir.Number(d.Bytes()),
		ownID:     string(d.Bytes()),
		before:    d.Bytes(),
		after:     d.Bytes(),
		register:  Register{History: decodeValues(d), Hidden: decodeValues(d)},
	}
	for i, flag := range s.flags() {
		*flag = flags&(1<<i) != 0
	}
	if d.Bad || len(d.Rest) > 0 {
		return Seed{}, fmt.Errorf("%w: seed", txn.ErrCorrupt)
	}
	return s, nil
}

func (s *Seed) flags() [7]*bool {
	return [...]*bool{&s.statesValidity, &s.alive, &s.keepsMerge, &s.announce, &s.earlier, &s.isLine, &s.forced}
}

// decodeOptional decodes bytes that are nil if they are empty.
func decodeOptional(d *record.Decoder) []byte {
	if b := d.Bytes(); len(b) > 0 {
		return b
	}
	return nil
}

func decodeValues(d *record.Decoder) Values {
	return Values{
		Name:      decodeList[json.RawMessage](d),
		Address:   decodeList[json.RawMessage](d),
		Telecom:   decodeList[json.RawMessage](d),
		Gender:    decodeList[string](d),
		BirthDate: decodeList[string](d),
	}
}

func appendEncodedList[T ~string | ~[]byte](b []byte, items []T) []byte {
	b = binary.AppendUvarint(b, uint64(len(items)))
	for _, item := range items {
		b = record.AppendBytes(b, item)
	}
	return b
}

func decodeList[T ~string | ~[]byte](d *record.Decoder) (items []T) {
	for n := d.Uvarint(); n > 0 && !d.Bad; n-- {
		items = append(items, T(d.Bytes()))
	}
	return items
}
