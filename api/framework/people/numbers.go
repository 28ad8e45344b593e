package people

import (
	"fmt"

	"vertebra/api/fhir"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// MaxMerged is how many numbers may be merged into one. Nobody has had a dozen, and a service that asks what a person wishes
// has to ask under each.
const MaxMerged = 64

// Key names the record of a person's Patient.
func Key(n fhir.Number) record.Key {
	return record.Key{Subject: record.Subject(n), Table: record.Demographics}
}

// SupersededBy returns the number that a stored Patient's was merged into. One that cannot be read was merged into none.
func SupersededBy(rec record.Record) (by fhir.Number, is bool) {
	standing, err := StandingOf(rec)
	return standing.Status.MergedInto, err == nil && standing.Status.State == Superseded
}

// Holder is the person that an NHS number stands for, as its own record says.
type Holder struct {
	Number fhir.Number
	// Known: there is a record of the number here. Services may hold something of people of whom there is none.
	Known bool
	// Into is the number that it was merged into; empty where it stands for itself, or for nobody here.
	Into fhir.Number
	// Invalidated: the number is nobody's any more.
	Invalidated bool
	// Security is the record's confidentiality; 0 where there is no record.
	Security Security
	// Concealed is what copies must not tell of the person. Of a number that was merged the one that it leads to
	// says that. A person who is not known here has nothing to conceal: there is no own record that says so.
	Concealed *Concealment
}

// HolderOf returns the person that a number stands for.
func HolderOf(r record.Reader, n fhir.Number) (Holder, error) {
	h := Holder{Number: n}
	rec, found, err := r.Get(Key(n))
	if err != nil || !found {
		return h, err
	}
	standing, err := StandingOf(rec)
	if err != nil {
		return h, err
	}
	h.Known, h.Security = true, standing.Security
	switch {
	case standing.Status.State == Superseded:
		h.Into = standing.Status.MergedInto
	case standing.Status.State == Invalidated:
		h.Invalidated = true
		h.Concealed, err = concealmentOf(r, rec, VeryRestricted)
	case standing.Security != Unrestricted:
		h.Concealed, err = concealmentOf(r, rec, standing.Security)
	}
	return h, err
}

// Note is the note, with a number, of those that were merged into it. It is made before the merge itself, which is in the
// other number's shard: a merge without its note would hide what the person asked for under the old number. Each of the
// Numbers may also be a person's own again, or merged into another, since: what its own record says counts.
type Note struct {
	Of      fhir.Number
	Numbers []fhir.Number
	// Version is the note's; 0 where there is none.
	Version uint64
}

// NotesTable has the notes.
const NotesTable = record.MergedNumbers

func (n Note) key() record.Key {
	return record.Key{Subject: record.Subject(n.Of), Table: NotesTable}
}

// NoteOf reads the note of a number.
func NoteOf(r record.Reader, n fhir.Number) (Note, error) {
	note := Note{Of: n}
	rec, _, err := r.Get(note.key())
	if err != nil {
		return note, err
	}
	if len(rec.Body)%numberBytes != 0 {
		return note, fmt.Errorf("%w: %d bytes of merged numbers", ErrCorrupt, len(rec.Body))
	}
	note.Version = rec.Version
	for at := 0; at < len(rec.Body); at += numberBytes {
		note.Numbers = append(note.Numbers, fhir.Number(rec.Body[at:at+numberBytes]))
	}
	return note, nil
}

// Unchanged is the condition that the note is still this one.
func (n Note) Unchanged() record.Read { return record.Read{Key: n.key(), Version: n.Version} }

// Write is the change to a note of these Numbers, which gets a new version though they be the same.
func (n Note) Write() record.Mutation {
	body := make([]byte, 0, len(n.Numbers)*numberBytes)
	for _, old := range n.Numbers {
		body = append(body, old...)
	}
	return record.Mutation{
		Subject: record.Subject(n.Of),
		Reads:   []record.Read{n.Unchanged()},
		Writes:  []record.Write{{Key: n.key(), Version: n.Version + 1, Body: body}},
	}
}

// Put stores the list with a new version, even if it is unchanged. It must have been read in the same transaction.
func (n Note) Put(tx *txn.Tx) {
	body := make([]byte, 0, len(n.Numbers)*numberBytes)
	for _, old := range n.Numbers {
		body = append(body, old...)
	}
	tx.Put(record.Write{Key: n.key(), Body: body})
}
