package offline

import (
	"encoding/binary"
	"slices"

	"vertebra/storage/record"
)

// Version is one version of a record.
type Version struct {
	record.Write
	// Index counts the record's versions from 1, in place of a log index.
	Index uint64
	// Time is in Unix microseconds.
	Time int64
}

func (v *Version) record() record.Record {
	return record.Record{Key: v.Key, Version: v.Version, Index: v.Index, Time: v.Time, Attributes: v.Attributes, Body: v.Body}
}

// IsDue reports whether the version has a timer that has expired at the given time, in Unix microseconds.
func (v *Version) IsDue(now int64) bool {
	return slices.ContainsFunc(v.Postings, func(p record.Posting) bool {
		due, isTimer := p.Due()
		return isTimer && due <= now
	})
}

// AppendVersions appends the encoding of one subject's records, without the subject.
func AppendVersions(b []byte, versions []Version) []byte {
	for i := range versions {
		v, keepHistory := &versions[i], byte(0)
		if v.KeepHistory {
			keepHistory = 1
		}
		b = append(record.AppendBytes(append(b, byte(v.Key.Table)), v.Key.Rest), keepHistory)
		b = binary.AppendUvarint(b, v.Version)
		b = record.AppendBytes(record.AppendBytes(record.AppendBytes(b, v.Attributes), v.Body), v.Document)
		b = binary.AppendVarint(binary.AppendUvarint(b, v.Index), v.Time)
		b = binary.AppendUvarint(b, uint64(len(v.Postings)))
		for _, p := range v.Postings {
			b = record.AppendBytes(binary.AppendUvarint(b, p.Code()), p.Value)
		}
	}
	return b
}

// DecodeVersions reverses AppendVersions. The result aliases b.
func DecodeVersions(subject record.Subject, b []byte) ([]Version, error) {
	const usual = 3 // a Patient, its register and its quality state
	versions, d := make([]Version, 0, usual), record.Decoder{Rest: b}
	for len(d.Rest) > 0 {
		w := record.Write{
			Key:         record.Key{Subject: subject, Table: record.Table(d.Byte()), Rest: string(d.Bytes())},
			KeepHistory: d.Byte() == 1,
			Version:     d.Uvarint(),
			Attributes:  d.Bytes(),
			Body:        d.Bytes(),
			Document:    d.Bytes(),
		}
		index, time, postings := d.Uvarint(), d.Varint(), d.Uvarint()
		if postings > uint64(len(d.Rest)) {
			return nil, record.ErrCorrupt
		}
		w.Postings = make([]record.Posting, postings)
		for i := range w.Postings {
			var valid bool
			if w.Postings[i], valid = record.PostingOf(d.Uvarint(), d.Bytes()); !valid {
				return nil, record.ErrCorrupt
			}
		}
		versions = append(versions, Version{Write: w, Index: index, Time: time})
	}
	if d.Bad {
		return nil, record.ErrCorrupt
	}
	return versions, nil
}
