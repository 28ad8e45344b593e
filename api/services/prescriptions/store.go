package prescriptions

import (
	"iter"
	"slices"
	"time"

	"vertebra/api/framework/alias"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

var prescriptionTable = txn.Table[*Prescription]{ID: record.Prescriptions, Encode: (*Prescription).encode, Decode: parse}

// name returns the name of the ID's alias.
func (id ID) name() alias.Name { return alias.Name{Kind: "prescription", ID: id.Key()} }

// aliasSubject returns the subject of the alias that maps the ID to its patient.
func (id ID) aliasSubject() record.Subject { return id.name().Subject() }

func (id ID) key(person record.Subject) record.Key {
	return prescriptionTable.Key(person, id.Key())
}

// loadVisible returns a patient's prescription. It reports false for an absent or deleted one.
func loadVisible(r record.Reader, person record.Subject, id ID) (*Prescription, bool, error) {
	p, found, err := load(r, id.key(person))
	if err != nil || !found || !p.Deleted.IsZero() {
		return nil, false, err
	}
	return p, true, nil
}

// load returns a prescription even if it is deleted.
func load(r record.Reader, key record.Key) (*Prescription, bool, error) {
	p, _, err := prescriptionTable.Get(r, key)
	return p, p != nil, err
}

func parse(rec record.Record) (*Prescription, error) { return parseWith(rec, (*Prescription).code) }

// parseWith is like parse, but decodes the body with describe.
func parseWith(rec record.Record, describe func(*Prescription, *coder)) (*Prescription, error) {
	p := &Prescription{Person: rec.Key.Subject, version: rec.Version}
	if err := decode(rec.Body, func(c *coder) { describe(p, c) }); err != nil {
		return nil, err
	}
	if len(p.Issues) == 0 || p.Current >= len(p.Issues) {
		return nil, txn.ErrCorrupt
	}
	if len(rec.Attributes) > 0 {
		if err := decode(rec.Attributes, p.codePacks); err != nil {
			return nil, err
		}
	}
	return p, nil
}

// DecodeRecord decodes a prescription, even a deleted one. It reports false for a placeholder.
func DecodeRecord(rec record.Record) (*Prescription, bool, error) {
	p, err := parse(rec)
	return p, err == nil && !p.isPlaceholder(), err
}

// All yields a patient's prescriptions in ID order, except deleted ones and placeholders.
func All(r record.Reader, person record.Subject) iter.Seq2[*Prescription, error] {
	return func(yield func(*Prescription, error) bool) {
		for p, err := range decodeAll(visible.Scan(r, person), false) {
			if (err != nil || p.Deleted.IsZero()) && !yield(p, err) {
				return
			}
		}
	}
}

// Retained is like All, but includes the deleted prescriptions that have not been purged.
func Retained(r record.Reader, person record.Subject) iter.Seq2[*Prescription, error] {
	return scan(r, person, false)
}

// scan is like Retained, but includes the placeholders if placeholders is set.
func scan(r record.Reader, person record.Subject, placeholders bool) iter.Seq2[*Prescription, error] {
	return decodeAll(r.Scan(person, record.Prescriptions), placeholders)
}

// decodeAll decodes some prescriptions, and skips the placeholders unless placeholders is set.
func decodeAll(records iter.Seq2[record.Record, error], placeholders bool) iter.Seq2[*Prescription, error] {
	return func(yield func(*Prescription, error) bool) {
		for rec, err := range records {
			if err != nil {
				yield(nil, err)
				return
			}
			p, err := parse(rec)
			if err == nil && !placeholders && p.isPlaceholder() {
				continue
			}
			if !yield(p, err) || err != nil {
				return
			}
		}
	}
}

// patientOf returns the NHS number that an ID's alias leads to. r must be a view of the shard of aliasSubject.
func patientOf(r record.Reader, id ID) (record.Subject, bool, error) {
	a, found, err := alias.Locate(r, id.name())
	return a.Person, found, err
}

// The kinds of documents of a prescription.
const (
	documentOrder        = "order"
	documentHolder       = "holder/"
	documentNotification = "notification/"
	documentClaim        = "claim/"
	documentCancellation = "cancellation/"
	documentReturn       = "return/"
	documentWithdrawal   = "withdrawal/"
	documentProgress     = "progress/"
)

func (p *Prescription) documentKey(name string) record.Key {
	return record.Key{Subject: p.Person, Table: record.PrescriptionDocuments, Rest: p.ID.Key() + "/" + name}
}

// document returns a copy of a stored message, or nil if it is absent.
func (p *Prescription) document(r record.Reader, name string) ([]byte, error) {
	rec, found, err := r.Get(p.documentKey(name))
	if err != nil || !found {
		return nil, err
	}
	return slices.Clone(rec.Body), nil // it outlives the view
}

// OrderBody returns the original order.
func (p *Prescription) OrderBody(r record.Reader) ([]byte, error) {
	return p.document(r, documentOrder)
}

// NotificationBody returns an original dispense notification.
func (p *Prescription) NotificationBody(r record.Reader, m MessageID) ([]byte, error) {
	return p.document(r, documentNotification+string(m))
}

// shownNotifications limits the notifications that are read for one issue. Most issues have one or two.
const shownNotifications = 20

// NotificationBodies returns the latest notifications in effect for an issue. Number 0 means the current issue.
func (p *Prescription) NotificationBodies(r record.Reader, number int) (map[MessageID][]byte, error) {
	if number == 0 {
		number = p.IssueNumber()
	}
	issue := p.IssueAt(number)
	if issue == nil {
		return nil, nil
	}
	bodies := map[MessageID][]byte{}
	for _, n := range issue.Notifications[max(len(issue.Notifications)-shownNotifications, 0):] {
		body, err := p.NotificationBody(r, n.Message)
		if err != nil {
			return nil, err
		}
		bodies[n.Message] = body
	}
	return bodies, nil
}

// CancellationBody returns an original cancellation.
func (p *Prescription) CancellationBody(r record.Reader, m MessageID) ([]byte, error) {
	return p.document(r, documentCancellation+string(m))
}

// HolderOf returns the pharmacy to which an issue is released, if any.
func (p *Prescription) HolderOf(r record.Reader, number int) (Holder, error) {
	issue := p.IssueAt(number)
	if issue == nil || issue.Release == "" {
		return Holder{}, nil
	}
	return p.holder(r, issue.Release, issue.Dispenser)
}

// holderBefore returns the pharmacy that had the issue at the time of a change.
func (p *Prescription) holderBefore(r record.Reader, c *Change) (Holder, error) {
	for i := c.Sequence - 2; i >= 0; i-- {
		if release := &p.Changes[i]; release.Event == EventRelease && release.Issue == c.Issue {
			return p.holder(r, release.Reference, release.By)
		}
	}
	return Holder{}, nil
}

// holder returns the pharmacy of a release.
func (p *Prescription) holder(r record.Reader, release string, by Actor) (Holder, error) {
	h := Holder{Actor: by}
	body, err := p.document(r, documentOfHolder(release))
	if err != nil || body == nil {
		return h, err
	}
	return h, decode(body, h.code)
}

// code describes the stored form of a holder. The Actor is stored in the prescription.
func (h *Holder) code(c *coder) {
	c.raw(&h.Owner)
	c.raw(&h.Agent)
}

// raw encodes or decodes bytes inline, without the string table.
func (c *coder) raw(b *[]byte) {
	n := len(*b)
	c.count(&n, record.MaxMutationBytes)
	if c.writing {
		c.data = append(c.data, *b...)
		return
	}
	if n > len(c.data) {
		c.fail()
		return
	}
	*b, c.data = c.data[:n:n], c.data[n:]
}

// isPlaceholder reports whether the record holds only cancellations, because the order has not arrived.
func (p *Prescription) isPlaceholder() bool {
	return p.Prescriber == (Actor{}) && len(p.Changes) > 0 && p.Changes[0].Event == EventCancel &&
		!slices.ContainsFunc(p.Changes, func(c Change) bool { return c.Event == EventOrder })
}

// effectiveDate returns the date from which expiry is counted: the later of the order date and the start of validity.
func (p *Prescription) effectiveDate() time.Time {
	if p.Start.After(p.Written) {
		return p.Start
	}
	return p.Written
}
