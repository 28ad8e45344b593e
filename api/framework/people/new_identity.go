package people

import (
	"vertebra/api/fhir"
	"vertebra/storage/record"
)

// FormerIdentityNote is the Rest of the note under a new identity's NHS number that names the former one. It is written
// once, together with the new Patient.
const FormerIdentityNote = "link/former"

// FormerIdentityKey returns the key of that note.
func FormerIdentityKey(n fhir.Number) record.Key {
	return record.Key{Subject: record.Subject(n), Table: record.IdentityNotes, Rest: FormerIdentityNote}
}
