package results

import (
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// A document that has a very restricted patient's NHS number and another person's details cannot be rejected, because
// the sender could then discover the patient's details by guessing. It is withheld instead. The laboratory and the
// requester's applications see it stored, replaced and delivered like any other. Healthcare workers, the patient and a
// new identity get the result as it was before, or not at all.

// maxGuesses is how many documents about other people a sender may send under one very restricted number. After that,
// all of its documents with details are withheld, so that a healthcare worker cannot see which guess was right.
const maxGuesses = 10

// withholds reports whether the document must be kept out of the patient's record, and counts it if it is a wrong
// guess.
func (u *upload) withholds(tx *txn.Tx) bool {
	if !u.ownership.Secret {
		return false
	}
	guesses := results.Key(tx.Subject(), "#?"+u.lineage.Own) // its version is the count
	if u.ownership.Another {
		tx.Put(record.Write{Key: guesses})
		return true
	}
	return tx.Version(guesses) >= maxGuesses
}

// setWithheld prepares a result for its next version.
func (res *result) setWithheld(withheld bool) {
	switch {
	case !withheld:
		res.Filed = nil
	case res.Version != 0 && !res.Withheld:
		res.Filed = new(*res)
	}
	res.Withheld = withheld
}

// inRecord returns the version of the result that is in the patient's record, and reports whether there is one.
func (res result) inRecord() (result, bool) {
	if res.Filed != nil {
		return *res.Filed, true
	}
	return res, !res.Withheld
}
