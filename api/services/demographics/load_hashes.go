package demographics

import (
	"encoding/binary"
	"fmt"
	"slices"

	"vertebra/api/fhir"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// lineHashes is what release 0.10 remembers of a patient's loads: one hash of the whole last line for each set of
// fields. It tells only whether a line is an exact repeat, and is asked about the parts that the loadMemory lacks.
//
// It is written instead of the loadMemory while the cluster may have nodes of 0.10, which would let that go stale.
type lineHashes struct {
	// repaired is as in loadMemory.
	repaired uint64
	// lines has the oldest line first.
	lines []hashedLine
}

type hashedLine struct {
	fields fieldSet
	hash   uint64
	// version is the last version of the Patient that only the line, and the merges of loads, have made.
	version uint64
}

// maxHashedLines limits the lines in lineHashes.
const maxHashedLines = 8

// lineHashesKey returns the key of a patient's lineHashes.
func lineHashesKey(patient record.Subject) record.Key {
	return record.Key{Subject: patient, Table: record.Register, Rest: "l"}
}

func readLineHashes(r record.Reader, patient record.Subject) (l lineHashes, err error) {
	rec, found, err := r.Get(lineHashesKey(patient))
	if err != nil {
		return l, err
	}
	if !found {
		return l, nil
	}
	d := record.Decoder{Rest: rec.Body}
	l.repaired = d.Uvarint()
	for len(d.Rest) > 0 && !d.Bad {
		l.lines = append(l.lines, hashedLine{fields: fieldSet(d.Uvarint()), hash: d.Uint64(), version: d.Uvarint()})
	}
	if d.Bad {
		return l, fmt.Errorf("%w: hashes of lines", txn.ErrCorrupt)
	}
	return l, nil
}

func (l lineHashes) encode() []byte {
	b := binary.AppendUvarint(make([]byte, 0, 16), l.repaired)
	for _, line := range l.lines {
		b = binary.BigEndian.AppendUint64(binary.AppendUvarint(b, uint64(line.fields)), line.hash)
		b = binary.AppendUvarint(b, line.version)
	}
	return b
}

// isUntouched reports whether the last line, and the merges of loads, have made the given version of the Patient.
func (l lineHashes) isUntouched(version uint64) bool {
	return len(l.lines) > 0 && l.lines[len(l.lines)-1].version == version
}

// find returns the line that the seed repeats, if there is one.
func (l lineHashes) find(s Seed) (_ hashedLine, found bool, err error) {
	if len(l.lines) == 0 {
		return hashedLine{}, false, nil
	}
	line, err := parseSeedJSON(s.text)
	if err != nil {
		return hashedLine{}, false, err
	}
	hashes := []uint64{hashLine(line)}
	// The loader of 0.10 took the address in more tables for a whole one.
	for _, field := range line.Get("pds").Get("fields").List() {
		if Field(field.Text) == FieldStreet {
			field.Text = string(FieldAddress)
			hashes = append(hashes, hashLine(line))
		}
	}
	at := slices.IndexFunc(l.lines, func(line hashedLine) bool { return slices.Contains(hashes, line.hash) })
	if at < 0 {
		return hashedLine{}, false, nil
	}
	return l.lines[at], true, nil
}

// remember records that the seed has taken the Patient from one version to another, or left it.
func (l lineHashes) remember(tx *txn.Tx, s Seed, from, to uint64) error {
	_, repeated, err := l.find(s)
	if err != nil {
		return err
	}
	if repeated && to == from {
		return nil
	}
	line, err := parseSeedJSON(s.text)
	if err != nil {
		return err
	}
	// A line is forgotten if the seed may have changed a field that it states, so that a change back is followed. Every
	// table has the surname and the birth date, which seldom change.
	others := s.fields &^ setOf(FieldSurname, FieldBirthDate)
	l.lines = slices.DeleteFunc(l.lines, func(old hashedLine) bool {
		overlaps := old.fields == 0 || s.fields == 0 || old.fields&others != 0
		return old.fields == s.fields || to != from && overlaps
	})
	l.lines = append(l.lines[max(0, len(l.lines)+1-maxHashedLines):], hashedLine{s.fields, hashLine(line), to})
	if s.forced {
		l.repaired = to
	}
	tx.Put(record.Write{Key: lineHashesKey(s.Subject()), Body: l.encode()})
	return nil
}

// hashLine hashes what a line says about its patient. The layout of the JSON and the source's own versioning do not
// count. Hashes are stored, so the function must not change.
func hashLine(line *fhir.Value) uint64 {
	patient := line
	if resource := line.Get("resource"); resource != nil {
		patient = resource
	}
	return max(1, hashFields(patient, "meta")+
		hashFields(patient.Get("meta"), "versionId", "lastUpdated")+
		hashFields(line.Get("pds"), "announce", "earlier"))
}
