package immunisations

import (
	"bytes"
	"encoding/binary"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// attributesFormat is the first byte of the stored attributes.
const attributesFormat = 1

// The second byte of the stored attributes is stateDeleted alone, or a combination of the others. Release 0.10 knows
// only stateDeleted, and replaces the others with 0 when it writes a record.
const (
	stateDeleted  = 1
	stateLoaded   = 2
	stateWithheld = 4
)

// vaccination is a stored vaccination. Its fields come from the record's attributes, so that a search parses only the bodies
// that it returns.
type vaccination struct {
	// record has version 0 until the vaccination is stored.
	record record.Record
	// version is meta.versionId. Unlike the record's version, it does not change on deletion.
	version uint64
	deleted bool
	// loaded means that a load wrote the newest version.
	loaded bool
	// withheld means that the newest version came with a very restricted patient's NHS number and another person's
	// details. Even after the restriction has ended, only its supplier sees that version; see filed.
	withheld bool
	// attempt matches the identifier's alias while the record is current.
	attempt alias.Attempt
	// identifier is the ID of that alias.
	identifier string
	vaccine    string
	// occurrence is occurrenceDateTime as it was sent.
	occurrence string
	// supplier is the application that wrote the newest version.
	supplier string
	// move is set only under a placeholder, once the record has an NHS number.
	move
}

// identifierKey returns the key of the record that maps an identifier to a patient's vaccination.
func identifierKey(person record.Subject, identifier alias.Name) record.Key {
	return record.Key{Subject: person, Table: record.ImmunisationIdentifiers, Rest: identifier.ID}
}

// idName returns the alias name of a record's ID.
func idName(id string) alias.Name { return alias.Name{Kind: "immunization", ID: id} }

func (s vaccination) id() string { return s.record.Key.Rest }

func (s vaccination) current() bool { return s.record.Version != 0 && !s.deleted }

// filed returns the vaccination as the patient's record has it, which is its newest version that is not withheld. If
// there is none, the result counts as deleted.
func (s vaccination) filed(r record.Reader) (vaccination, error) {
	if !s.withheld {
		return s, nil
	}
	for rec, err := range r.History(s.record.Key) {
		if err != nil {
			return vaccination{}, err
		}
		earlier, err := decode(rec)
		if err != nil {
			return vaccination{}, err
		}
		if !earlier.withheld {
			earlier.record.Key, earlier.record.Body = s.record.Key, bytes.Clone(rec.Body) // they outlive the iterator
			earlier.record.Attributes = nil
			return earlier, nil
		}
	}
	s.deleted = true
	return s, nil
}

// decodeFiled combines decode and filed.
func decodeFiled(r record.Reader, rec record.Record) (vaccination, error) {
	s, err := decode(rec)
	if err != nil {
		return vaccination{}, err
	}
	return s.filed(r)
}

// changedByClient reports whether anything but a load has corrected or deleted the record since it was created.
func (s vaccination) changedByClient() bool {
	corrected := s.version > 1 && !s.loaded
	return corrected || s.deleted
}

// occurred returns the time of the vaccination. A date without a time means midnight UTC.
func (s vaccination) occurred() time.Time {
	d, _ := fhir.ParseDateTime(s.occurrence) // validated by decode
	return d.Time
}

// day returns the British day of the vaccination.
func (s vaccination) day() calendar.Day {
	span, _ := calendar.Parse(s.occurrence) // validated by decode
	return span.First()
}

// resource decodes the Immunization.
func (s vaccination) resource() (*fhir.Value, error) {
	v, err := fhir.ParseJSON(s.record.Body)
	if err != nil {
		return nil, txn.ErrCorrupt
	}
	return v, nil
}

func (s vaccination) attributes() []byte {
	b := []byte{attributesFormat, 0}
	if s.loaded {
		b[1] |= stateLoaded
	}
	if s.withheld {
		b[1] |= stateWithheld
	}
	if s.deleted {
		b[1] = stateDeleted
	}
	b = binary.AppendUvarint(append(b, s.attempt[:]...), s.version)
	for _, text := range [...]string{s.identifier, s.vaccine, s.occurrence, s.supplier} {
		b = record.AppendBytes(b, text)
	}
	if s.owner != "" {
		b = append(record.AppendBytes(b, string(s.owner)), s.request[:]...)
	}
	return b
}

var vaccinations = txn.Table[vaccination]{
	ID: record.Immunisations, KeepHistory: true, Decode: decode,
	Encode: func(s vaccination, w *record.Write) error {
		w.Attributes, w.Body = s.attributes(), bytes.Clone(s.record.Body)
		return nil
	},
}

func decode(rec record.Record) (vaccination, error) {
	c := record.Decoder{Rest: rec.Attributes}
	format := c.Byte()
	state := c.Byte()
	s := vaccination{record: rec, deleted: state == stateDeleted, loaded: state&stateLoaded != 0}
	s.withheld = state&stateWithheld != 0
	copy(s.attempt[:], c.Take(len(s.attempt)))
	s.version = c.Uvarint()
	s.identifier, s.vaccine, s.occurrence, s.supplier = string(c.Bytes()), string(c.Bytes()), string(c.Bytes()), string(c.Bytes())
	if len(c.Rest) > 0 {
		s.owner = record.Subject(c.Bytes())
		copy(s.request[:], c.Take(len(s.request)))
	}
	if d, ok := fhir.ParseDateTime(s.occurrence); c.Bad || format != attributesFormat || !ok || d.Precision < fhir.ToDay {
		return vaccination{}, txn.ErrCorrupt
	}
	return s, nil
}

// load returns a vaccination, even a deleted one, or the zero value if it is absent.
func load(r record.Reader, key record.Key) (vaccination, error) {
	s, _, err := vaccinations.Get(r, key)
	return s, err
}

// loadByIdentifier is like load, but finds the vaccination by its supplier's identifier.
func loadByIdentifier(r record.Reader, person record.Subject, identifier alias.Name) (vaccination, error) {
	key := identifierKey(person, identifier)
	rec, found, err := r.Get(key)
	if err != nil || !found {
		return vaccination{}, err
	}
	return load(r, vaccinations.Key(person, string(rec.Body)))
}
