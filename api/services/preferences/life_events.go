package preferences

import (
	"context"
	"errors"
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
	"vertebra/api/framework/carry"
	"vertebra/api/framework/people"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// ending notes that an opt-out was ended by a request for another of the patient's NHS numbers.
type ending struct {
	// OptOut is the version of the Consent that has the opt-out, and Latest is the last that such requests wrote.
	OptOut uint64 `json:"optOut"`
	Latest uint64 `json:"latest"`
	// For is the number that the last of them was sent for.
	For fhir.Number `json:"for"`
}

var endings = txn.Table[ending]{ID: record.PreferenceIDs}

func endingKey(person record.Subject) record.Key { return endings.Key(person, "ending") }

// replace stores the update as the version after old, which may be under another of the patient's numbers.
func (u Update) replace(tx *txn.Tx, old record.Record, id ID, now time.Time) (version uint64, body []byte) {
	owner := fhir.Number(old.Key.Subject)
	if owner == u.person {
		return u.put(tx, id, now)
	}
	version, body = u.forNumber(owner).put(tx, id, now)
	key := endingKey(old.Key.Subject)
	earlier, _, _ := endings.Get(tx, key) // an unreadable note is replaced
	optedOut, _, _ := attributesOf(old)
	if earlier.Latest == old.Version {
		endings.Put(tx, key, ending{OptOut: earlier.OptOut, Latest: version, For: u.person})
	} else if optedOut {
		endings.Put(tx, key, ending{OptOut: old.Version, Latest: version, For: u.person})
	}
	return version, body
}

// restoreOptOuts restores each opt-out that was ended by a request for a number that now belongs to another patient.
func restoreOptOuts(ctx context.Context, store service.Store, u service.Unmerge) error {
	for _, side := range [...]fhir.Number{u.Number, u.From} {
		numbers, err := people.ViewFunc(store.View).Numbers(ctx, side)
		if err != nil && !errors.Is(err, people.ErrCircle) {
			return err
		}
		for _, n := range numbers {
			restore := func(tx *txn.Tx) error { return restoreOptOut(tx, numbers, u.Until) }
			if err := store.Update(ctx, record.Subject(n), restore); err != nil {
				return err
			}
		}
	}
	return nil
}

// restoreOptOut does that for the transaction's subject, whose patient has the given numbers.
func restoreOptOut(tx *txn.Tx, numbers []fhir.Number, now time.Time) error {
	key := consentKey(tx.Subject())
	ended, noted, err := endings.Get(tx, endingKey(tx.Subject()))
	if err != nil || noted == 0 || slices.Contains(numbers, ended.For) || tx.Version(key) != ended.Latest {
		return err
	}
	optOut, err := versionOf(tx, key, ended.OptOut)
	if err != nil {
		return err
	}
	f, id, err := formOf(optOut)
	if err == nil {
		f.put(tx, id, now)
		tx.Delete(endingKey(tx.Subject()))
	}
	return err
}

// formOf decodes a stored Consent.
func formOf(rec record.Record) (f form, id ID, err error) {
	f.person = fhir.Number(rec.Key.Subject)
	if f.optedOut, id, err = attributesOf(rec); err == nil {
		f.resource, err = rest.Decode(rec.Body)
	}
	return f, id, err
}

// carryConsent copies the current version of a Consent. An opt-out replaces the copy of another former number's Consent,
// but not a decision that the patient has made under the new number.
func carryConsent(ctx context.Context, store service.Store, c *carry.Carrier, from fhir.Number) error {
	to := record.Subject(c.To)
	return service.UpdateEach(ctx, store, record.Subject(from), record.Preferences, to,
		func(_ record.Reader, rec record.Record) (txn.Func, error) {
			f, _, err := formOf(rec)
			if err != nil {
				return nil, err
			}
			c.Rewrite(schema.STU3, f.resource)
			f, written := f.forNumber(c.To), time.UnixMicro(rec.Time)
			id, err := NewID(c.Random("consent", ""), to)
			return func(tx *txn.Tx) error {
				there, found, err := tx.Get(consentKey(to))
				optedOut, itsID, _ := attributesOf(there)
				switch {
				case !found:
					f.create(tx, id, written)
				case f.optedOut && !optedOut && itsID == id && there.Version == 1:
					f.put(tx, id, written)
				}
				return err
			}, err
		})
}

// releaseConsent gives a Consent that has approved values a new version, with the same meta.lastUpdated.
func releaseConsent(ctx context.Context, store service.Store, n fhir.Number, approved carry.Release) error {
	return store.Update(ctx, record.Subject(n), func(tx *txn.Tx) error {
		rec, found, err := tx.Get(consentKey(tx.Subject()))
		if err != nil || !found {
			return err
		}
		f, id, err := formOf(rec)
		if err == nil && approved.Apply(f.resource) {
			written, _ := fhir.ParseDateTime(f.resource.Get("meta").Get("lastUpdated").Str())
			f.put(tx, id, written.Time)
		}
		return err
	})
}
