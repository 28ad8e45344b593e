package demographics

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// loadMemory is what a patient's record remembers of its loads. It is a record of its own, because it can change while
// the Patient does not, and because an update need not copy it.
type loadMemory struct {
	// repaired is the version of the Patient that the last forced line wrote, or 0. Earlier versions may describe
	// another person.
	repaired uint64
	// version is the Patient's version as long as only lines and their merges have changed it since the first line.
	version uint64
	// last has each part from the last line that stated it.
	last statement
}

// loadMemoryKey returns the key of a patient's loadMemory.
func loadMemoryKey(patient record.Subject) record.Key {
	return record.Key{Subject: patient, Table: record.Register, Rest: "m"}
}

func (m *loadMemory) encode() []byte {
	return m.last.append(binary.AppendUvarint(binary.AppendUvarint(make([]byte, 0, 96), m.repaired), m.version))
}

// pastLoads holds the records of a patient's earlier loads.
type pastLoads struct {
	memory loadMemory
	// stored is the encoding of memory, or nil if there is no such record.
	stored []byte
	hashes lineHashes
}

func readPastLoads(r record.Reader, patient record.Subject) (past pastLoads, err error) {
	rec, found, err := r.Get(loadMemoryKey(patient))
	if err != nil {
		return past, err
	}
	if found {
		d := record.Decoder{Rest: rec.Body}
		past.memory = loadMemory{repaired: d.Uvarint(), version: d.Uvarint(), last: decodeStatement(&d)}
		if d.Bad {
			return past, fmt.Errorf("%w: memory of loads", txn.ErrCorrupt)
		}
		past.stored = rec.Body
	}
	past.hashes, err = readLineHashes(r, patient)
	return past, err
}

func (past *pastLoads) repaired() uint64 { return max(past.memory.repaired, past.hashes.repaired) }

// rememberFirst records that the seed has created its patient with the given version.
func (s Seed) rememberFirst(tx *txn.Tx, version uint64) error {
	switch {
	case !s.isLine:
		return nil
	case s.mixed:
		return lineHashes{}.remember(tx, s, 0, version)
	}
	// A new patient has no such record, and has never been repaired.
	body := binary.AppendUvarint(append(make([]byte, 0, 4+len(s.statement)), 0), version)
	tx.BlindWrite(record.Write{Key: loadMemoryKey(s.Subject()), Version: 1, Body: append(body, s.statement...)})
	return nil
}

// remember records what the seed says, after it has taken the Patient from one version to another, or left it.
func (s Seed) remember(tx *txn.Tx, past pastLoads, says statement, from, to uint64) error {
	switch {
	case !s.isLine:
		if to != from { // a sandbox's seed begins the patient's life again
			past.forget(tx, s.Subject())
		}
		return nil
	case s.mixed:
		return past.hashes.remember(tx, s, from, to)
	}
	m := past.memory
	// The lines after those of a new street are not known.
	if says.changedSince(&m.last)&m.last.stated&addressParts != 0 && says.stated.has(partFirstLine) {
		m.last.stated &^= lineParts
	}
	m.last.take(&says, says.stated)
	// A first line that repeats one of release 0.10 may be older than the Patient's statuses.
	isFirst := past.stored == nil && (len(past.hashes.lines) == 0 || past.hashes.isUntouched(from))
	if isFirst || m.version == from {
		m.version = to
	}
	if s.forced && to != from {
		m.repaired = to
	}
	if body := m.encode(); !bytes.Equal(body, past.stored) {
		tx.Put(record.Write{Key: loadMemoryKey(s.Subject()), Body: body})
	}
	return nil
}

// forget deletes the records of the loads.
func (past *pastLoads) forget(tx *txn.Tx, patient record.Subject) {
	if past.stored != nil {
		tx.Delete(loadMemoryKey(patient))
	}
	if len(past.hashes.lines) > 0 {
		tx.Delete(lineHashesKey(patient))
	}
}

// noteRaise records that the merge of a load has replaced the Patient old with the given version.
func noteRaise(tx *txn.Tx, old record.Record, version uint64) error {
	patient := old.Key.Subject
	past, err := readPastLoads(tx, patient)
	if err != nil {
		return err
	}
	if past.memory.version == old.Version {
		past.memory.version = version
		tx.Put(record.Write{Key: loadMemoryKey(patient), Body: past.memory.encode()})
	}
	if past.hashes.isUntouched(old.Version) {
		past.hashes.lines[len(past.hashes.lines)-1].version = version
		tx.Put(record.Write{Key: lineHashesKey(patient), Body: past.hashes.encode()})
	}
	return nil
}
