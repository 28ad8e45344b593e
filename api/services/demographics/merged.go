package demographics

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Merges returns the number that the seed merges its person's into; false where the person
// stands for itself. Such a load is decided behind that of NoteMerge, on that number.
func (s Seed) Merges() (into record.Subject, merged bool) {
	return record.Subject(s.status.MergedInto), s.status.State == people.Superseded
}

// UnnotedError is returned by Merge for a number that was noted on somebody's way since the ways
// from it were: the caller asks for NoteMerge of each number on the way, and for Merge of the seed
// that Noted returns.
type UnnotedError struct {
	since uint64 // the version of the number's note
	read  uint64 // the version of the person's record: clients may have read those up to it
	// security is the confidentiality of the seed: the records on the way become as strict.
	security people.Security
}

// Error implements error.
func (*UnnotedError) Error() string { return "demographics: a merge that is not noted" }

// Noted is the seed whose numbers on the way are asked for NoteMerge, as e wants it.
func (s Seed) Noted(e *UnnotedError) Seed {
	s.noted = e
	return s
}

// NoteMerge decides what a number on the way of a seed notes of it: the way leads from the number
// that the seed merges into by next to the one that stands for itself, where next is empty. The
// first notes whose number is merged into it, and refuses one too many. All of them get a new
// version, whereby a merge of theirs that began before is made to look again, and so finds this one.
// Each becomes at least as restricted as the seed's person. A way that comes by the seed's own number
// is a circle, and refused.
func (s Seed) NoteMerge(tx *txn.Tx, at record.Subject) (next record.Subject, err error) {
	n := fhir.Number(at)
	note, err := people.NoteOf(tx, n)
	if err != nil {
		return "", err
	}
	first := n == s.status.MergedInto && !slices.Contains(note.Numbers, s.number)
	if n == s.number || first && len(note.Numbers) >= people.MaxMerged {
		return "", issues.InvalidValue(string(s.status.MergedInto), "pds/supersededBy")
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

// raise makes the record of a number on the way at least as restricted as the seed's person. The one that stays also
// gets a version above those that the other had. Who has read the other before the merge, and updates it behind, is led
// to this one: with the same version there, they would change what they have not seen.
func (s Seed) raise(tx *txn.Tx, rec record.Record, stays bool) error {
	standing, err := people.StandingOf(rec)
	if err != nil {
		return err
	}
	security, version := standing.Security.Stricter(s.noted.security), rec.Version+1
	outgrown := stays && rec.Version <= s.noted.read
	if outgrown {
		version = s.noted.read + 1
	}
	if !outgrown && security == standing.Security {
		return nil
	}
	p, err := rewrite(tx, rec, version, relabelled(standing.Security, security))
	if err == nil && s.announce && security != standing.Security {
		err = p.emitFacts(tx)
	}
	return err
}

// rewrite adds to a mutation that a stored person gets another version, and what change makes of the Patient and the
// register, in which nothing is but what it puts there.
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
	standing, err := people.StandingOf(rec)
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

// Merge is Load for seeds that may merge their person's number into another. Merges of several numbers
// may be under way at the same moment, each in a shard of its own, and together they must not lead
// in a circle: so it is made only if nobody has come by the number since the numbers on its own way
// were noted. In a circle each merge would have come by the next number before that one's merge
// set out, all the way round. What is merged already is loaded like anything else, unless it becomes
// more restricted: then so do the numbers on its way.
func Merge(tx *txn.Tx, s Seed) (fhir.Answer, error) {
	if s.status.State != people.Superseded {
		return Load(tx, s)
	}
	old, _, err := tx.Get(people.Key(s.number))
	if err != nil {
		return fhir.Answer{}, err
	}
	if s, err = s.secure(tx, old); err != nil {
		return fhir.Answer{}, err
	}
	standing, unread := people.StandingOf(old)
	restricts := unread == nil && standing.Security.Stricter(s.security) != standing.Security
	if by, is := people.SupersededBy(old); is && by == s.status.MergedInto && !restricts {
		return Load(tx, s)
	}
	note, err := people.NoteOf(tx, s.number)
	if err != nil {
		return fhir.Answer{}, err
	}
	way := UnnotedError{since: note.Version, read: old.Version, security: s.security}
	if s.noted == nil || *s.noted != way {
		return fhir.Answer{}, &way
	}
	return Load(tx, s)
}

// NoteMerge decides the note, with the number that is retained, that another is merged into it, for a merge that was made
// without one. What is there already may be more than people.MaxMerged; one more than that is enough to tell.
func NoteMerge(tx *txn.Tx, old, retained fhir.Number) error {
	note, err := people.NoteOf(tx, retained)
	if err != nil || len(note.Numbers) > people.MaxMerged || slices.Contains(note.Numbers, old) {
		return err
	}
	note.Numbers = append(note.Numbers, old)
	note.Put(tx)
	return nil
}
