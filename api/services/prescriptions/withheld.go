package prescriptions

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"

	"vertebra/storage/record"
)

// An order that has a very restricted patient's NHS number and another person's details cannot be rejected, because the
// prescriber could then discover the patient's details by guessing. It is withheld instead. It is released, dispensed
// and tracked by its ID like any other, but nothing that lists the patient's prescriptions shows it.

// reasonWithheld is the reason in the log entry of a withheld order. Release 0.10 keeps it, and never shows it.
const reasonWithheld = "withheld"

// IsWithheld reports whether the prescription must stay out of the record of its NHS number's owner.
func (p *Prescription) IsWithheld() bool {
	return slices.ContainsFunc(p.Changes, func(c Change) bool {
		return c.Event == EventOrder && c.Reason == reasonWithheld
	})
}

// guessesKey returns the key under which the application's wrong guesses are counted. It is longer than a
// prescription's key, as that of every document is.
func (o *Order) guessesKey() record.Key {
	digest := sha256.Sum256([]byte(o.Application))
	return record.Key{Subject: o.Person, Table: record.PrescriptionDocuments, Rest: "#?" + hex.EncodeToString(digest[:16])}
}
