package demographics

import (
	"sync"

	"vertebra/api/fhir"
	"vertebra/api/framework/txn"
	"vertebra/index"
	"vertebra/storage/record"
)

// A patient has a posting for each postcode with the month and day of birth. It finds the near matches whose year of
// birth differs. Without it, that takes a scan of the whole postcode.
//
// Its composite is not in [Profile], and its field is in no document. Either would suspend the sketches and narrowing
// terms of all searches until every patient had been reindexed, whereas only near matches wait for this backfill.

// birthdayComposite returns the composite of those postings.
func birthdayComposite() index.Composite {
	return few(named(compositeBirthday, whole(fieldPostcode), whole(fieldBirthday)))
}

// birthdayProfile returns the profile of searches that use them. The result is shared and must not be modified.
var birthdayProfile = sync.OnceValue(func() *index.Profile {
	p := *Profile()
	p.Composites = []index.Composite{postcodeComposite(), birthdayComposite()}
	return &p
})

// birthdayPostings returns those postings for a search document. A partial birth date has none.
func birthdayPostings(d index.Document) []index.Posting {
	birth := d.First(fieldBirth)
	if len(birth) != len("YYYYMMDD") {
		return nil
	}
	parts := make(index.Document, 0, 32).With(fieldBirthday, birth[len("YYYY"):])
	for postcode := range d.Values(fieldPostcode) {
		parts = parts.With(fieldPostcode, postcode)
	}
	only := index.Profile{Composites: birthdayProfile().Composites[1:]}
	return only.Postings(parts)
}

// backfillBirthdays gives those postings to a Patient that an earlier release stored.
func backfillBirthdays(rec record.Record) (record.Subject, txn.Func) {
	if fhir.StringField(rec.Body, "birthDate") == "" {
		return "", nil
	}
	return rec.Key.Subject, func(tx *txn.Tx) error { return reindex(tx, rec.Key) }
}
