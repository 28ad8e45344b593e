package results

import "vertebra/api/framework/txn"

// A document that has a very restricted patient's NHS number and another person's details cannot be rejected, because
// the sender could then discover the patient's details by guessing. It is withheld instead. The laboratory and the
// requester's applications see it stored, replaced and delivered like any other. Healthcare workers, the patient and a
// new identity get the result as it was before, or not at all.

// withholds reports whether the document must be kept out of the patient's record, and counts it if it is a wrong
// guess.
func (u *upload) withholds(tx *txn.Tx) bool {
	return u.ownership.Withholds(tx, results.Key(tx.Subject(), "#?"+u.application))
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
