package demographics

import (
	"fmt"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// LineOptions says how to load a line.
type LineOptions struct {
	// KeepMerge means that the line's source cannot state a merge, so that the line must not undo one.
	KeepMerge bool
	// Force applies all that the line states, even if its source has not changed it, or it describes another person
	// than the number's owner.
	Force bool
	// Mixed means that the cluster may have nodes of release 0.10. The line is then remembered as they do it, and is
	// not signalled.
	Mixed bool
}

// ParseLine is like [ParseSeedAt], but for a line of a load. A sandbox's seed always replaces its patient. A line
// changes only what differs from the last line, and is rejected if its NHS number belongs to another person. The result
// aliases line.
func ParseLine(line []byte, now time.Time, o LineOptions) (Seed, error) {
	s := Seed{now: now, text: line, isLine: true, keepsMerge: o.KeepMerge, forced: o.Force, mixed: o.Mixed}
	return readSeed(line, s)
}

// storeFunc stores a whole patient in place of the Patient old, whose version is 0 if there is none.
type storeFunc func(s Seed, tx *txn.Tx, old record.Record) (fhir.Response, error)

// apply loads the seed onto the Patient old. It merges the two if necessary, passes the result to store, and remembers
// what a line has said.
func (s Seed) apply(tx *txn.Tx, old record.Record, store storeFunc) (fhir.Response, error) {
	if old.Version == 0 {
		resp, err := store(s, tx, old)
		if err != nil {
			return resp, err
		}
		return resp, s.rememberFirst(tx, resp.Version)
	}
	unchanged := fhir.Response{Status: 200, Version: old.Version}
	if s.earlier && old.Version >= max(s.version, 1) {
		return unchanged, nil
	}
	past, err := readPastLoads(tx, s.Subject())
	if err != nil {
		return fhir.Response{}, err
	}
	says := decodeStatement(&record.Decoder{Rest: s.statement})
	last, err := s.lastStatement(past, says, old)
	if err != nil {
		return fhir.Response{}, err
	}
	news := says.changedSince(&last)
	if s.isLine && news == 0 { // as for most lines of a repeated extract
		return unchanged, s.remember(tx, past, says, old.Version, old.Version)
	}

	if err := s.checkTestNumber(old.Body); err != nil {
		return fhir.Response{}, err
	}
	if s.isLine && !s.forced {
		if err := s.checkSamePerson(tx, old, past.repaired(), news); err != nil {
			return fhir.Response{}, err
		}
	}
	whole := s
	if s.fields != 0 || s.isLine && !s.forced {
		if whole, err = s.mergedOnto(tx, old, last, says); err != nil {
			return fhir.Response{}, err
		}
	}
	resp, err := store(whole, tx, old)
	if err != nil {
		return resp, err
	}
	return resp, s.remember(tx, past, says, old.Version, resp.Version)
}

// lastStatement returns what earlier lines have said about the stored Patient old, as far as it limits the seed.
func (s Seed) lastStatement(past pastLoads, says statement, old record.Record) (last statement, err error) {
	if !s.isLine || s.forced {
		return last, nil
	}
	last, untouched := past.memory.last, past.memory.version == old.Version
	if unknown := says.stated &^ last.stated; unknown != 0 {
		line, repeated, err := past.hashes.find(s)
		if err != nil {
			return last, err
		}
		if repeated {
			last.take(&says, unknown)
			untouched = untouched || line.version == old.Version
		}
	}
	standing, err := people.AccessStatusOf(old)
	if !untouched {
		last.take(&says, s.notNews(past, last, says, old.Version, standing.Security))
		return last, err
	}
	// Only a load's merge can have given the patient another status than the last line did. A repeat may end that
	// status once the merged number no longer justifies it.
	if s.security != 0 && s.security != standing.Security {
		last.stated &^= 1 << partSecurity
	}
	if s.alive && people.DeathOf(old.Body).Dead {
		last.stated &^= 1 << partDeath
	}
	return last, err
}

// notNews returns the parts in which a line only lacks what its source has never had, and which must therefore not undo
// an update. stored is the confidentiality of the Patient, which has the given version.
func (s Seed) notNews(past pastLoads, last, says statement, version uint64, stored people.Security) (parts partSet) {
	sourceHadLevel := last.stated.has(partSecurity) && last.digests[partSecurity] == uint32(stored) ||
		past.hashes.isUntouched(version)
	if s.security != 0 && s.security.Stricter(stored) != s.security && !sourceHadLevel {
		parts = parts.with(partSecurity, true)
	}
	// A whole Patient states every part, but after rows it says nothing new by leaving one empty.
	if s.fields == 0 && past.stored != nil {
		empty := everyPart &^ says.differing(&statement{})
		parts |= says.stated & empty &^ last.stated &^ (statusParts | nameParts | addressParts)
	}
	return parts
}

// mergedOnto returns the seed of the whole patient that results from mergeLine.
func (s Seed) mergedOnto(tx *txn.Tx, old record.Record, last, says statement) (_ Seed, err error) {
	line := sentLine{says: says, fields: s.fields, forced: s.forced || !s.isLine, now: s.now}
	if line.patient, err = fhir.ParseJSON(s.body(1)); err != nil {
		return s, fmt.Errorf("demographics: seed: %w", err)
	}
	stored, err := fhir.ParseJSON(old.Body)
	if err != nil {
		return s, fmt.Errorf("demographics: stored Patient: %w", err)
	}
	patient, changed := mergeLine(stored, last, line)
	s.write(patient)
	s.merged = patient == stored
	s.security = people.Security(securityOf(patient)[0])
	s.alive = s.alive && changed.has(partDeath)
	if !changed.has(partNumberStatus) {
		s.status, s.statesValidity, s.keepsMerge = people.Status{}, false, true
	}
	if changed.has(partRegister) {
		return s, nil
	}
	register, _, err := tx.Get(record.Key{Subject: s.Subject(), Table: record.Register})
	if err != nil {
		return s, err
	}
	s.register, err = DecodeRegister(register.Body)
	s.register.DeathFrom = "" // withDeath restores it if the death stays
	return s, err
}
