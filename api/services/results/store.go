package results

import (
	"cmp"
	"context"
	"encoding/json"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/access"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/matching"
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
// A document without a link may belong to a result by its report number; see correction.go.
//
// place judges the matches under all of the patient's numbers, to find the one under which the transaction must run.
// The transaction reads that number's matches again, and repeats the verdict.
type upload struct {
	document
	// If set, change orders the upload among those for the patient's other numbers.
	change  *ordering.Change
	lineage sender.Lineage
	// ownership says whether the document describes the owner of its NHS number.
	ownership matching.Ownership
	// application has sent the document.
	application string
	// matches holds those that place found.
	matches []*match
	// legacySenders holds the senders of the legacy results that place examined, by the key of their current document.
	// The value is empty if the audit log does not name the sender.
	legacySenders map[record.Key]string
	// reportNumbers holds the report numbers that were read from documents, by the same key.
	reportNumbers map[record.Key]string
	// searchedInVain holds the version of an NHS number's counter at which no result had the document's report number.
	searchedInVain map[record.Subject]uint64
}

// place returns the patient, and the NHS number under which to store the document: the one that has the result to which
// it belongs, or else the one that it was sent for. The number need not be known, because a result must not be lost.
func (u *upload) place(ctx context.Context, view people.ViewFunc, caller access.Caller,
	findSender sender.Lookup) (p people.Patient, under record.Subject, err error) {
	u.legacySenders, u.reportNumbers = map[record.Key]string{}, map[record.Key]string{}
	u.searchedInVain = map[record.Subject]uint64{}
	p, err = people.Resolve(ctx, view, caller, u.patient, u.change.Visit(func(r record.Reader, h people.Holder) error {
		found, err := u.matchesUnder(r, r, record.Subject(h.Number))
		u.matches = append(u.matches, found...)
		return err
	}))
	if err != nil {
		return p, "", err
	}
	for _, m := range u.matches {
		if m.isLegacy() {
			if err := u.findLegacySender(ctx, m.result, findSender); err != nil {
				return p, "", err
			}
		}
		m.sender = cmp.Or(m.Sender, u.legacySenders[m.documentKey()])
	}
	return p, u.numberFor(u.judge(u.matches)), nil
}

// findLegacySender adds a result to legacySenders.
func (u *upload) findLegacySender(ctx context.Context, res result, find sender.Lookup) error {
	if _, examined := u.legacySenders[res.documentKey()]; examined {
		return nil
	}
	writer, known, err := find(ctx, record.Subject(res.Number), reportOperation, res.Last)
	u.legacySenders[res.documentKey()] = ""
	if known {
		u.legacySenders[res.documentKey()] = sender.Of(writer)
	}
	return err
}

// numberFor returns the NHS number under which a verdict is applied.
func (u *upload) numberFor(v verdict) record.Subject {
	if v.match == nil {
		return record.Subject(u.patient)
	}
	return record.Subject(v.Number)
}

// judgeAgain repeats the verdict within the transaction.
func (u *upload) judgeAgain(tx *txn.Tx) (verdict, error) {
	all, err := u.matchesUnder(tx, tx.Untracked(), tx.Subject())
	if err != nil {
		return verdict{}, err
	}
	for _, m := range all {
		legacySender, examined := u.legacySenders[m.documentKey()]
		if m.isLegacy() && !examined { // an older node has written it since place
			return verdict{}, alias.ErrContended
		}
		m.sender = cmp.Or(m.Sender, legacySender)
	}
	for _, m := range u.matches {
		if record.Subject(m.Number) != tx.Subject() {
			all = append(all, m)
		}
	}
	v := u.judge(all)
	if u.numberFor(v) != tx.Subject() {
		return v, ordering.ErrRestart
	}
	return v, nil
}

// store writes the document as the next version of the result that it replaces, or as a new result with newID, and
// sends it to the requester. If the current version was issued later, store leaves it in place and reports false.
func (u *upload) store(tx *txn.Tx, newID alias.Name, now time.Time) (res result, stored bool, err error) {
	v, err := u.judgeAgain(tx)
	if err != nil {
		return res, false, err
	}
	if v.outdated {
		// A provisional report leaves no trace, because the final one may follow with the same identifier.
		if !isProvisional(statusOf(u.bundle)) && len(v.originals) == 0 {
			tx.Put(record.Write{Key: v.originalKey(), Body: []byte(fingerprint(u.bundle))})
			u.link(tx, v.ID)
		}
		return v.result, false, nil
	}
	if v.match != nil {
		res = v.result
	} else if res, err = add(tx, newID); err != nil {
		return res, false, err
	}
	if v.match == nil || !v.linked || v.sender != u.lineage.Own {
		u.link(tx, res.ID)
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
	res.setWithheld(u.withholds(tx))
	res.Version = tx.NextVersion(results.Key(tx.Subject(), res.ID), res.Version)
	res.Last, res.Changed, res.Sender = now, changed, u.lineage.Own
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

// link makes the document's identifier lead its sender to a result.
func (u *upload) link(tx *txn.Tx, id string) {
	key, own, identified := u.links(tx.Subject(), u.lineage.Own)
	if !identified {
		return
	}
	if tx.Version(key) != 0 {
		key = own
	}
	tx.Put(record.Write{Key: key, Body: []byte(id)})
}

// add registers a new result, and returns it with version 0.
func add(tx *txn.Tx, id alias.Name) (result, error) {
	if count := tx.Put(record.Write{Key: results.Key(tx.Subject(), "")}); count > maxResults {
		return result{}, rest.TooMany(maxResults, "results for a patient")
	}
	return result{ID: id.ID, Number: fhir.Number(tx.Subject())}, alias.Add(tx, id, tx.Subject())
}
