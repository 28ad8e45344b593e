package demographics

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"vertebra/api/fhir"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// LineOptions says how to load a line.
type LineOptions struct {
	// KeepMerge means that the line's source cannot state a merge, so that the line must not undo one.
	KeepMerge bool
	// Force loads the line even if it is a repeat, or describes another person than the number's owner.
	Force bool
}

// ParseLine is like [ParseSeedAt], but for a line of a load. A sandbox's seed always replaces its patient. A line has
// no effect if it is a repeat, and is rejected if its NHS number belongs to another person.
func ParseLine(line []byte, now time.Time, o LineOptions) (Seed, error) {
	v, err := parseSeedJSON(line)
	if err != nil {
		return Seed{}, err
	}
	hash := hashLine(v) // readSeed changes v
	s, err := readSeed(v, now)
	s.keepsMerge = s.keepsMerge || o.KeepMerge
	s.guarded, s.forced = !o.Force, o.Force
	s.hash = max(hash, 1)
	return s, err
}

// hashLine hashes what a line says about its patient. The layout of the JSON and the source's own versioning do not
// count. Hashes are stored, so the function must not change.
func hashLine(line *fhir.Value) uint64 {
	patient := line
	if resource := line.Get("resource"); resource != nil {
		patient = resource
	}
	return hashFields(patient, "meta") +
		hashFields(patient.Get("meta"), "versionId", "lastUpdated") +
		hashFields(line.Get("pds"), "announce", "earlier")
}

// hashFields hashes the fields of an object in any order, except those that are named. The object may be nil.
func hashFields(object *fhir.Value, except ...string) (sum uint64) {
	if object == nil {
		return 0
	}
	for _, p := range object.Properties {
		if !slices.Contains(except, p.Name) {
			sum += hashPair(xxhash.Sum64String(p.Name), hashValue(p.Value))
		}
	}
	return sum
}

func hashValue(v *fhir.Value) uint64 {
	if isObject(v) {
		return hashFields(v)
	}
	sum := xxhash.Sum64String(v.Text)
	for _, item := range v.Items {
		sum = hashPair(sum, hashValue(item))
	}
	return sum
}

func hashPair(a, b uint64) uint64 {
	var pair [16]byte
	binary.LittleEndian.PutUint64(pair[:], a)
	binary.LittleEndian.PutUint64(pair[8:], b)
	return xxhash.Sum64(pair[:])
}

// loadedLines is what a patient's record remembers of its loads, so that repeating one does not undo later updates.
//
// It has the last line for each set of fields, because several tables may each supply a part of the patient. A line is
// forgotten when another one changes a field that it states, so a source that changes a value back is followed.
//
// It is a record of its own, because it can change while the Patient does not, and because an update need not copy it.
type loadedLines struct {
	// repaired is the version of the Patient that the last forced line wrote, or 0. Earlier versions may describe
	// another person.
	repaired uint64
	// lines has the oldest line first.
	lines []loadedLine
}

type loadedLine struct {
	fields fieldSet
	hash   uint64
	// version is the last version of the Patient that only the line, and the merges of loads, have made.
	version uint64
}

// maxLoadedLines limits the lines that are remembered for one patient.
const maxLoadedLines = 8

// loadedLinesKey returns the key of a patient's loadedLines.
func loadedLinesKey(patient record.Subject) record.Key {
	return record.Key{Subject: patient, Table: record.Register, Rest: "l"}
}

// readLoadedLines returns the lines that are remembered for a stored patient.
func readLoadedLines(r record.Reader, patient record.Subject) (l loadedLines, err error) {
	rec, found, err := r.Get(loadedLinesKey(patient))
	if err != nil {
		return l, err
	}
	if !found {
		return l, nil
	}
	d := record.Decoder{Rest: rec.Body}
	l.repaired = d.Uvarint()
	for len(d.Rest) > 0 && !d.Bad {
		l.lines = append(l.lines, loadedLine{fields: fieldSet(d.Uvarint()), hash: d.Uint64(), version: d.Uvarint()})
	}
	if d.Bad {
		return l, fmt.Errorf("%w: loaded lines", txn.ErrCorrupt)
	}
	return l, nil
}

func (l loadedLines) encode() []byte {
	b := binary.AppendUvarint(make([]byte, 0, 16), l.repaired)
	for _, line := range l.lines {
		b = binary.BigEndian.AppendUint64(binary.AppendUvarint(b, uint64(line.fields)), line.hash)
		b = binary.AppendUvarint(b, line.version)
	}
	return b
}

// wouldUndo reports whether the seed is a remembered line, and the Patient has been updated since. Otherwise a repeat
// is harmless, and may end a restriction or a death that a merge no longer justifies.
func (l loadedLines) wouldUndo(s Seed, version uint64) bool {
	return slices.ContainsFunc(l.lines, func(line loadedLine) bool {
		return line.fields == s.fields && line.hash == s.hash && line.version != version
	})
}

// noteRaise records that the merge of a load has replaced the Patient old with the given version.
func noteRaise(tx *txn.Tx, old record.Record, version uint64) error {
	l, err := readLoadedLines(tx, old.Key.Subject)
	if err != nil {
		return err
	}
	if last := len(l.lines) - 1; last >= 0 && l.lines[last].version == old.Version {
		l.lines[last].version = version
		tx.Put(record.Write{Key: loadedLinesKey(old.Key.Subject), Body: l.encode()})
	}
	return nil
}

// remember records that the seed has been loaded as p, and has changed the given fields.
func (s Seed) remember(tx *txn.Tx, p Person, changed fieldSet) error {
	key, loaded := loadedLinesKey(s.Subject()), loadedLine{s.fields, s.hash, p.Version}
	if p.Before.Version == 0 { // a new patient has no such record
		if s.hash != 0 {
			first := loadedLines{lines: []loadedLine{loaded}}
			tx.BlindWrite(record.Write{Key: key, Version: 1, Body: first.encode()})
		}
		return nil
	}
	l, err := readLoadedLines(tx, s.Subject())
	if err != nil {
		return err
	}
	if s.hash == 0 {
		if changed != 0 && len(l.lines) > 0 {
			tx.Put(record.Write{Key: key, Body: loadedLines{repaired: l.repaired}.encode()})
		}
		return nil
	}
	if slices.Contains(l.lines, loaded) {
		return nil
	}
	l.lines = slices.DeleteFunc(l.lines, func(line loadedLine) bool {
		return line.fields == s.fields || line.fields.overlaps(changed)
	})
	l.lines = append(l.lines[max(0, len(l.lines)+1-maxLoadedLines):], loaded)
	if s.forced {
		l.repaired = p.Version
	}
	tx.Put(record.Write{Key: key, Body: l.encode()})
	return nil
}
