package results

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/access"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/ordering"
	"vertebra/api/framework/people"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/sender"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// upload is a document on its way into the store. Call place once, and then store in a transaction.
//
// A document replaces the result that its sender stored with the same identifier, unless it was issued before that
// result's current version. Links lead from identifiers to results. The first sender to use an identifier under an NHS
// number gets the shared link, which is the only one that older nodes know. Each further sender gets a link of its own.
// A correction without a link may replace a result by its report number; see correction.go.
type upload struct {
	document
	// If set, change orders the upload among those for the patient's other numbers.
	change *ordering.Change
	// sender is the result of sender.Of for the caller.
	sender string
	// legacySenders holds the senders of the legacy results that place examined, by the key of their current document.
	// The value is empty if the audit log does not name the sender.
	legacySenders map[record.Key]string
	// reportNumbers holds the report numbers that were read from documents, by the same key.
	reportNumbers map[record.Key]string
	// ambiguous is set if the document is a correction, and several of its sender's results have its report number.
	ambiguous bool
}

// links returns the keys of the shared link and the sender's own link under an NHS number. It reports false if the
// document has no complete identifier, and so replaces nothing.
func (u *upload) links(n record.Subject) (shared, own record.Key, identified bool) {
	sum, identified := hashIdentifier(u.bundle)
	shared = results.Key(n, fmt.Sprintf("#%x", sum))
	own = results.Key(n, fmt.Sprintf("#/%x", sha256.Sum256(append(sum[:], u.sender...))))
	return shared, own, identified
}

// candidate returns the result under an NHS number that the document may replace, or a result with version 0. It may be
// another sender's.
func (u *upload) candidate(r record.Reader, n record.Subject) (result, error) {
	shared, own, identified := u.links(n)
	if !identified {
		return result{}, nil
	}
	for _, key := range [...]record.Key{own, shared} {
		link, found, err := r.Get(key)
		if err != nil {
			return result{}, err
		}
		if found {
			res, _, err := results.Get(r, results.Key(n, string(link.Body)))
			return res, err
		}
	}
	return result{}, nil
}

// place returns the patient, and the NHS number under which to store the document: the one that has the result which it
// replaces, or else the one that it was sent for. The number need not be known, because a result must not be lost.
func (u *upload) place(ctx context.Context, view people.ViewFunc, caller access.Caller,
	findSender sender.Lookup) (p people.Patient, under record.Subject, err error) {
	var linked, numbered []result
	u.legacySenders, u.reportNumbers = map[record.Key]string{}, map[record.Key]string{}
	p, err = people.Resolve(ctx, view, caller, u.patient, u.change.Visit(func(r record.Reader, h people.Holder) error {
		res, err := u.candidate(r, record.Subject(h.Number))
		if err != nil {
			return err
		}
		if res.Version != 0 {
			linked = append(linked, res)
		}
		if res.Sender == u.sender || !u.isCorrection() {
			return nil
		}
		found, err := u.sameNumber(r, h.Number)
		numbered = append(numbered, found...)
		return err
	}))
	if err != nil {
		return p, "", err
	}
	own, err := u.firstOwn(ctx, linked, 1, findSender)
	if err == nil && own == nil {
		own, err = u.firstOwn(ctx, numbered, 2, findSender)
	}
	u.ambiguous = len(own) > 1
	if len(own) == 1 {
		return p, record.Subject(own[0].Number), err
	}
	return p, record.Subject(u.patient), err
}

// firstOwn returns up to limit results that are the sender's. It looks up the senders of legacy ones.
func (u *upload) firstOwn(ctx context.Context, all []result, limit int, find sender.Lookup) (own []result, _ error) {
	for _, res := range all {
		from := res.Sender
		if res.isLegacy() {
			writer, known, err := find(ctx, record.Subject(res.Number), reportOperation, res.Last)
			if err != nil {
				return nil, err
			}
			if known {
				from = sender.Of(writer)
			}
			u.legacySenders[res.documentKey()] = from
		}
		if from == u.sender {
			own = append(own, res)
		}
		if len(own) == limit {
			break
		}
	}
	return own, nil
}

// owns reports, within the transaction, whether a result is the sender's.
func (u *upload) owns(res result) (bool, error) {
	legacySender, examined := u.legacySenders[res.documentKey()]
	if res.isLegacy() && !examined { // an older node has written it since place
		return false, alias.ErrContended
	}
	return cmp.Or(res.Sender, legacySender) == u.sender, nil
}

// store writes the document as the next version of the result that it replaces, or as a new result with newID, and
// sends it to the requester. If the current version was issued later, store leaves it in place and reports false.
func (u *upload) store(tx *txn.Tx, newID alias.Name, now time.Time) (res result, stored bool, err error) {
	if res, err = u.findOrAdd(tx, newID); err != nil {
		return res, false, err
	}
	changed := now
	if res.Version != 0 {
		current, err := res.parsedDocument(tx.Untracked(), nil) // a version never changes
		if err != nil || issuedBefore(u.bundle, current) {
			return res, false, err
		}
		if fhir.Equal(u.bundle.Get("entry"), current.Get("entry")) {
			changed = res.contentChanged()
		}
	}
	res.Version, res.Last, res.Changed, res.Sender = res.Version+1, now, changed, u.sender
	res.describe(u.document)
	results.Put(tx, results.Key(tx.Subject(), res.ID), res)
	tx.BlindWrite(record.Write{Key: res.documentKey(), Version: 1, Body: u.stamped(res)})
	event, err := json.Marshal(result{ID: res.ID, Number: res.Number, Version: res.Version, Requester: res.Requester})
	tx.Emit(record.Event{Type: eventStored, Subject: tx.Subject(), Body: event})
	return res, true, err
}

// stamped returns the document with the ID and the version of a result.
func (d document) stamped(res result) []byte {
	bundle := d.bundle.Clone()
	rest.Stamp(bundle, res.ID, res.Version, res.Last)
	return bundle.JSON()
}

// issuedBefore reports whether both documents say when their first report was issued, and a's is the earlier time.
func issuedBefore(a, b *fhir.Value) bool {
	issuedA, okA := validate.ParseInstant(firstReport(a).Get("issued").Str())
	issuedB, okB := validate.ParseInstant(firstReport(b).Get("issued").Str())
	return okA && okB && issuedA.Before(issuedB)
}

// findOrAdd returns the result that the document replaces. If there is none, it registers a new one with version 0.
func (u *upload) findOrAdd(tx *txn.Tx, newID alias.Name) (result, error) {
	res, err := u.candidate(tx, tx.Subject())
	if err != nil {
		return res, err
	}
	link, own, identified := u.links(tx.Subject())
	if res.Version != 0 {
		isOwn, err := u.owns(res)
		if err != nil {
			return res, err
		}
		if isOwn {
			return res, nil
		}
		link = own
	}
	if res, err = u.corrected(tx); err != nil {
		return res, err
	}
	if identified {
		tx.Put(record.Write{Key: link, Body: []byte(cmp.Or(res.ID, newID.ID))})
	}
	if res.Version != 0 {
		return res, nil
	}
	if count := tx.Put(record.Write{Key: results.Key(tx.Subject(), "")}); count > maxResults {
		return result{}, rest.TooMany(maxResults, "results for a patient")
	}
	return result{ID: newID.ID, Number: fhir.Number(tx.Subject())}, alias.Add(tx, newID, tx.Subject())
}
