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

// name is what the alias of an id is kept under.
func (id ID) name() alias.Name { return alias.Name{Kind: "prescription", ID: id.Key()} }

// AliasSubject is in whose shard it is found out whose prescription an id is.
func (id ID) AliasSubject() record.Subject { return id.name().Subject() }

// key names the record of a prescription.
func (id ID) key(person record.Subject) record.Key {
	return prescriptionTable.Key(person, id.Key())
}

// Load returns a prescription of a person, false when there is none or it is not
// shown any more.
func Load(r record.Reader, person record.Subject, id ID) (*Prescription, bool, error) {
	p, found, err := load(r, id.key(person))
	if err != nil || !found || !p.Deleted.IsZero() {
		return nil, false, err
	}
	return p, true, nil
}

// load is Load with what is not shown.
func load(r record.Reader, key record.Key) (*Prescription, bool, error) {
	p, _, err := prescriptionTable.Get(r, key)
	return p, p != nil, err
}

func parse(rec record.Record) (*Prescription, error) {
	p := &Prescription{Person: rec.Key.Subject, version: rec.Version}
	if err := decode(rec.Body, p.code); err != nil {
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

// Stored returns the prescription of a record, shown or not; false for one that was cancelled before it was ordered.
func Stored(rec record.Record) (*Prescription, bool, error) {
	p, err := parse(rec)
	return p, err == nil && !p.placeholder(), err
}

// All yields a person's prescriptions that are shown, in the order of their ids. What
// was cancelled before it was ordered is not among them.
func All(r record.Reader, person record.Subject) iter.Seq2[*Prescription, error] {
	return func(yield func(*Prescription, error) bool) {
		for rec, err := range r.Scan(person, record.Prescriptions) {
			if err != nil {
				yield(nil, err)
				return
			}
			p, err := parse(rec)
			if err == nil && (!p.Deleted.IsZero() || p.placeholder()) {
				continue
			}
			if !yield(p, err) || err != nil {
				return
			}
		}
	}
}

// Person returns whose prescription an id is, false when nobody's. r is a view of the
// shard of AliasSubject.
func Person(r record.Reader, id ID) (record.Subject, bool, error) {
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
)

func (p *Prescription) documentKey(name string) record.Key {
	return record.Key{Subject: p.Person, Table: record.PrescriptionDocuments, Rest: p.ID.Key() + "/" + name}
}

// document reads what was sent; nil where it is not kept any more.
func (p *Prescription) document(r record.Reader, name string) ([]byte, error) {
	rec, found, err := r.Get(p.documentKey(name))
	if err != nil || !found {
		return nil, err
	}
	return slices.Clone(rec.Body), nil // it outlives the view
}

// OrderBody is the order as it was sent.
func (p *Prescription) OrderBody(r record.Reader) ([]byte, error) {
	return p.document(r, documentOrder)
}

// NotificationBody is a dispense notification as it was sent.
func (p *Prescription) NotificationBody(r record.Reader, m MessageID) ([]byte, error) {
	return p.document(r, documentNotification+string(m))
}

// shownNotifications is how many notifications of an issue are read at once. Few issues have three.
const shownNotifications = 20

// NotificationBodies are the last notifications of an issue that stand, as they were sent. Number 0
// is the current issue.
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

// CancellationBody is a cancellation as it was sent.
func (p *Prescription) CancellationBody(r record.Reader, m MessageID) ([]byte, error) {
	return p.document(r, documentCancellation+string(m))
}

// HolderOf is the pharmacy that has released an issue last.
func (p *Prescription) HolderOf(r record.Reader, number int) (Holder, error) {
	issue := p.IssueAt(number)
	if issue == nil || issue.Release == "" {
		return Holder{}, nil
	}
	return p.holder(r, issue.Release, issue.Dispenser)
}

// holderBefore is the pharmacy that had an issue when a change of it was made.
func (p *Prescription) holderBefore(r record.Reader, c *Change) (Holder, error) {
	for i := c.Sequence - 2; i >= 0; i-- {
		if release := &p.Changes[i]; release.Event == EventRelease && release.Issue == c.Issue {
			return p.holder(r, release.Reference, release.By)
		}
	}
	return Holder{}, nil
}

// holder is the pharmacy that a release has given an issue to.
func (p *Prescription) holder(r record.Reader, release string, by Actor) (Holder, error) {
	h := Holder{Actor: by}
	body, err := p.document(r, documentOfHolder(release))
	if err != nil || body == nil {
		return h, err
	}
	return h, decode(body, h.code)
}

// code describes what is kept of a holder beside the issue.
func (h *Holder) code(c *coder) {
	c.raw(&h.Owner)
	c.raw(&h.Agent)
}

// raw codes bytes that are no text.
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

// placeholder reports whether there is only a cancellation yet.
func (p *Prescription) placeholder() bool {
	return p.Prescriber == (Actor{}) && len(p.Changes) > 0 && p.Changes[0].Event == EventCancel &&
		!slices.ContainsFunc(p.Changes, func(c Change) bool { return c.Event == EventOrder })
}

// prescribed is the date that the law counts from: that of the order, or the later
// one from which it is valid.
func (p *Prescription) prescribed() time.Time {
	if p.Start.After(p.Written) {
		return p.Start
	}
	return p.Written
}
