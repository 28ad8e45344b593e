package demographics

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Merges returns the NHS number into which the seed merges its patient, if any. Such a seed must be loaded with
// LoadMerged.
func (s Seed) Merges() (into record.Subject, merged bool) {
	return record.Subject(s.status.MergedInto), s.status.State == people.Superseded
}

// UnrecordedMergeError means that a merge has not yet been recorded along its chain, or must be recorded again. The caller must
// run Seed.RecordMerge for each number in the chain and then Merge, using the result of [Seed.WithRecordedMerge].
type UnrecordedMergeError struct {
	since uint64 // the version of the number's list of merged numbers
	read  uint64 // the highest version of the Patient that clients may have read
	// security is the seed's confidentiality, which the records in the chain inherit.
	security people.Security
	// death is the seed's death, which the records in the chain inherit unless they have one.
	death recordedDeath
	// into is the first number of the chain.
	into fhir.Number
}

// Is reports whether target is service.ErrNotBatchable.
func (*UnrecordedMergeError) Is(target error) bool { return target == service.ErrNotBatchable }

// Error implements error.
func (*UnrecordedMergeError) Error() string {
	return "demographics: the merge is not yet recorded along its chain"
}

// WithRecordedMerge returns the seed to use after Merge has returned e.
func (s Seed) WithRecordedMerge(e *UnrecordedMergeError) Seed {
	s.noted = e
	return s
}

// RecordMerge records the seed's merge at one number in the chain from its target to the surviving number. It returns the
// next number, or "" at the end.
//
// The target adds the seed's number to its list, up to people.MaxMerged. Every list in the chain gets a new version,
// which makes a concurrent merge of that number restart and see this one. Every record becomes at least as restricted
// as the seed, and inherits its death. A chain that reaches the seed's own number is a cycle, and is rejected.
func (s Seed) RecordMerge(tx *txn.Tx, at record.Subject) (next record.Subject, err error) {
	n := fhir.Number(at)
	note, err := people.MergeListOf(tx, n)
	if err != nil {
		return "", err
	}
	if err := s.checkNotSeparated(tx, n); err != nil {
		return "", err
	}
	into := s.status.MergedInto
	if s.noted != nil { // the seed may keep a stored merge
		into = s.noted.into
	}
	first := n == into && !slices.Contains(note.Numbers, s.number)
	if n == s.number || first && len(note.Numbers) >= people.MaxMerged {
		return "", issues.InvalidValue(string(into), "pds/supersededBy")
	}
	if first {
		note.Numbers = append(note.Numbers, s.number)
	}
	rec, _, err := tx.Get(people.Key(n))
	if err != nil {
		return "", err
	}
	by, _ := people.SupersededBy(rec)
	note.Put(tx)
	if rec.Version == 0 || s.noted == nil {
		return record.Subject(by), nil
	}
	return record.Subject(by), s.raise(tx, rec, by == "")
}

// raise gives a record in the chain the seed's restriction and death. If it is the surviving record, raise also moves
// its version above that of the merged record. Otherwise a client that read the merged record could pass the If-Match
// check, and update a record that it has never seen.
func (s Seed) raise(tx *txn.Tx, rec record.Record, stays bool) error {
	standing, err := people.AccessStatusOf(rec)
	if err != nil {
		return err
	}
	security, version := standing.Security.Stricter(s.noted.security), tx.NextVersion(rec.Key, rec.Version)
	outgrown := stays && rec.Version <= s.noted.read
	if outgrown {
		version = max(version, s.noted.read+1)
	}
	dies := s.noted.death.isSet() && !people.DeathOf(rec.Body).Dead
	changed := dies || security != standing.Security
	if !outgrown && !changed {
		return nil
	}
	p, err := rewrite(tx, rec, version, func(patient *fhir.Value, register *Register) {
		relabelled(standing.Security, security)(patient, register)
		if dies {
			s.noted.death.set(patient, register)
		}
	})
	if err == nil && changed {
		err = s.emitFacts(tx, p)
	}
	if err == nil && !s.byBackOffice {
		err = noteRaise(tx, rec, version)
	}
	return err
}

// rewrite applies change to a stored Patient and its register, and writes them with the given version.
func rewrite(tx *txn.Tx, rec record.Record, version uint64, change func(*fhir.Value, *Register)) (p Person, err error) {
	key := record.Key{Subject: rec.Key.Subject, Table: record.Register}
	stored, _, err := tx.Get(key)
	if err != nil {
		return p, err
	}
	register, err := DecodeRegister(stored.Body)
	if err != nil {
		return p, err
	}
	standing, err := people.AccessStatusOf(rec)
	if err != nil {
		return p, err
	}
	tree, err := fhir.ParseJSON(rec.Body)
	if err != nil {
		return p, fmt.Errorf("demographics: stored Patient: %w", err)
	}
	change(tree, &register)
	tree.Get("meta").Set("versionId", fhir.NewString(strconv.FormatUint(version, 10)))
	p = Person{Number: fhir.Number(key.Subject), Version: version, Body: tree.JSON(), Register: register, Now: time.UnixMicro(rec.Time),
		Status: standing.Status, Before: rec, RegisterBefore: stored}
	writes, err := PersonWrites(p)
	tx.Require(rec.Key, rec.Version)
	tx.BlindWrite(writes...)
	return p, err
}

// Merge is like Load, but also handles a seed that merges its NHS number into another.
//
// Concurrent merges commit in different shards, and must not form a cycle. A merge therefore commits only if no other
// merge has passed through its number since it began recording its own chain. In a cycle, each merge would have had to
// pass the next number before that number's merge began, which is impossible.
//
// Reloading an existing merge is an ordinary load, unless it raises the confidentiality or the patient is dead.
// Both must propagate along the chain.
func Merge(tx *txn.Tx, s Seed) (fhir.Response, error) {
	old, _, err := tx.Get(people.Key(s.number))
	if err != nil {
		return fhir.Response{}, err
	}
	return s.apply(tx, old, Seed.replaceOrMerge)
}

// replaceOrMerge is like Seed.replace, but first returns the errors that make LoadMerged take its steps in other
// shards.
func (s Seed) replaceOrMerge(tx *txn.Tx, old record.Record) (_ fhir.Response, err error) {
	if _, merged := people.SupersededBy(old); !merged && s.status.State != people.Superseded {
		return s.replace(tx, old)
	}
	if s, err = s.withStatuses(tx, old); err != nil {
		return fhir.Response{}, err
	}
	if err := s.checkSeparation(old); err != nil {
		return fhir.Response{}, err
	}
	death, err := s.bequeathedDeath()
	if err != nil {
		return fhir.Response{}, err
	}
	standing, unread := people.AccessStatusOf(old)
	restricts := unread == nil && standing.Security.Stricter(s.security) != standing.Security
	if s.status.State != people.Superseded || standing.Status == s.status && !restricts && !death.isSet() {
		return s.replace(tx, old)
	}
	note, err := people.MergeListOf(tx, s.number)
	if err != nil {
		return fhir.Response{}, err
	}
	way := UnrecordedMergeError{since: note.Version, read: s.lastRead(old), security: s.security, death: death, into: s.status.MergedInto}
	if s.noted == nil || *s.noted != way {
		return fhir.Response{}, &way
	}
	return s.replace(tx, old)
}

// RecordMerge adds old to the list of numbers merged into retained, for a merge made by an earlier release. Such merges
// may exceed people.MaxMerged; the list stops one above the limit, which lets readers detect that.
func RecordMerge(tx *txn.Tx, old, retained fhir.Number) error {
	note, err := people.MergeListOf(tx, retained)
	if err != nil || len(note.Numbers) > people.MaxMerged || slices.Contains(note.Numbers, old) {
		return err
	}
	note.Numbers = append(note.Numbers, old)
	note.Put(tx)
	return nil
}
