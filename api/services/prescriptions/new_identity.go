package prescriptions

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/carry"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Copier copies prescriptions to a new identity, with their statuses, logs and messages.
//
// The prescriber signed the former identity, so a copy has no signature, and its release fails like that of any order
// with an invalid one. It also has no nominated pharmacy, which would otherwise receive the same prescription under
// both identities. An issue that a pharmacy holds stays with it, so that no other can dispense it again.
type Copier struct {
	// AcceptsUnsigned is set if the cluster releases orders that have no signature, and therefore copies too.
	AcceptsUnsigned bool
	// RewriteMessage rewrites a stored FHIR resource for the copy with the given ID.
	RewriteMessage func(*carry.Carrier, *fhir.Value, ID)
}

// Carry implements service.LifeEvents.Carry. Placeholders stay behind, because their orders can no longer arrive, and
// so do withheld orders, which are not the patient's.
func (k Copier) Carry(ctx context.Context, store service.Store, c *carry.Carrier, from fhir.Number) error {
	var originals []*Prescription
	err := store.View(ctx, record.Subject(from), func(r record.Reader) error {
		for p, err := range Retained(r, record.Subject(from)) {
			if err != nil {
				return err
			}
			if !p.IsWithheld() {
				originals = append(originals, p)
			}
		}
		return nil
	})
	for i := 0; i < len(originals) && err == nil; i++ {
		originals[i].Person = record.Subject(from)
		err = k.carryOne(ctx, store, c, originals[i])
	}
	return err
}

// carryOne turns p into its copy and stores it. The documents come first, because together they may exceed the size of a
// transaction, and nothing leads to them until the prescription exists.
func (k Copier) carryOne(ctx context.Context, store service.Store, c *carry.Carrier, p *Prescription) error {
	first, former := p.documentKey(""), p.ID
	p.Person, p.version = record.Subject(c.To), 0
	err := store.View(ctx, p.Person, func(r record.Reader) (err error) {
		p.ID, err = copyID(r, c, former)
		return err
	})
	for next, more := first.Rest, true; more && err == nil; {
		var name string
		var body []byte
		err = store.View(ctx, first.Subject, func(r record.Reader) error {
			more = false
			for rec, err := range r.ScanFrom(first.Subject, first.Table, next) {
				name, more = strings.CutPrefix(strings.Clone(rec.Key.Rest), first.Rest)
				next, body = first.Rest+name+"\x00", bytes.Clone(rec.Body)
				return err
			}
			return nil
		})
		if more && err == nil {
			err = k.carryDocument(ctx, store, c, p, name, body)
		}
	}
	if err != nil {
		return err
	}
	p.rewrite(c)
	p.SignatureFails = p.SignatureFails || !k.AcceptsUnsigned
	seed := c.Hash("prescription attempt", former.Key())
	return store.Update(ctx, p.Person, func(tx *txn.Tx) error {
		if tx.Version(p.ID.key(p.Person)) != 0 {
			return nil
		}
		prescriptionTable.Put(tx, p.ID.key(p.Person), p)
		return alias.AddAttempt(tx, p.ID.name(), p.Person, alias.Attempt(seed[:]))
	})
}

// copyID returns the ID of a prescription's copy. It keeps the organisation's code, has its alias in the new number's
// slot, and belongs to no other patient. r must be a view of the new number's shard.
func copyID(r record.Reader, c *carry.Carrier, former ID) (ID, error) {
	const lastBits, allBits = 20, 44 // five hexadecimal digits, and eleven
	seed, to := c.Hash("prescription", former.Key()), record.Subject(c.To)
	for n := binary.BigEndian.Uint64(seed[:]); ; n++ {
		key := fmt.Sprintf("%06X-%s-%05X", n%(1<<allBits)>>lastBits, string(former[7:13]), n%(1<<lastBits))
		id := ID(key + string(CheckCharacter(key)))
		if !id.name().InSlotOf(to) {
			continue
		}
		if owner, taken, err := patientOf(r, id); err != nil || !taken || owner == to {
			return id, err
		}
	}
}

// carryDocument stores the copy of a document under the prescription's copy.
func (k Copier) carryDocument(ctx context.Context, store service.Store, c *carry.Carrier, p *Prescription, name string,
	body []byte) error {
	body, err := changeResources(name, body, func(resource *fhir.Value) { k.RewriteMessage(c, resource, p.ID) })
	if err != nil {
		return err
	}
	if kind, id, found := strings.Cut(name, "/"); kind+"/" == documentHolder {
		name = documentOfHolder(c.UUID(id))
	} else if found {
		name = kind + "/" + strings.ToUpper(c.UUID(id))
	}
	return store.Update(ctx, p.Person, func(tx *txn.Tx) error {
		if tx.Version(p.documentKey(name)) == 0 {
			tx.Put(record.Write{Key: p.documentKey(name), Body: body})
		}
		return nil
	})
}

// changeResources returns a document after change has been applied to each FHIR resource in it.
func changeResources(name string, body []byte, change func(*fhir.Value)) (_ []byte, err error) {
	apply := func(encoded *[]byte) {
		if len(*encoded) == 0 || err != nil {
			return
		}
		var resource *fhir.Value
		if resource, err = rest.Decode(*encoded); err == nil {
			change(resource)
			*encoded = rest.CopyJSON(resource)
		}
	}
	switch {
	case strings.HasPrefix(name, documentProgress): // it has only statuses, times and ODS codes
	case strings.HasPrefix(name, documentHolder):
		var h Holder
		err = decode(body, h.code)
		apply(&h.Owner)
		apply(&h.Agent)
		if err == nil {
			return encode(h.code)
		}
	default:
		apply(&body)
	}
	return body, err
}

// rewrite removes the former identity, the former IDs of messages and items, and the nominations.
func (p *Prescription) rewrite(c *carry.Carrier) {
	replace := func(id *string) {
		switch {
		case *id == "":
		case *id == strings.ToUpper(*id):
			*id = strings.ToUpper(c.UUID(*id))
		default:
			*id = c.UUID(*id)
		}
	}
	replace(&p.LongID)
	p.LongID = strings.ToLower(p.LongID)
	for i := range p.Items {
		replace(&p.Items[i].ID)
	}
	for i := range p.Issues {
		issue := &p.Issues[i]
		replace(&issue.Release)
		for k := range issue.Items {
			replace((*string)(&issue.Items[k].Cancellation.Message))
		}
		for k := range issue.Notifications {
			replace((*string)(&issue.Notifications[k].Message))
		}
		for k := range issue.Claims {
			replace((*string)(&issue.Claims[k].Message))
		}
	}
	for i := range p.Changes {
		replace((*string)(&p.Changes[i].Message))
		replace(&p.Changes[i].Reference)
	}
	for _, text := range p.texts() {
		*text = c.Label("text of a prescription", *text)
	}
	p.Nominations = nil
	if p.Nominated != "" {
		p.Nominated, p.SiteType = "", "0004" // no nominated dispenser
	}
}

// texts returns the fields that hold a sender's own words.
func (p *Prescription) texts() (all []*string) {
	actor := func(a *Actor) { all = append(all, &a.Name, &a.OrganisationName) }
	actor(&p.Prescriber)
	for i := range p.Items {
		all = append(all, &p.Items[i].Medication)
	}
	for i := range p.Issues {
		actor(&p.Issues[i].Dispenser)
		for k := range p.Issues[i].Items {
			item := &p.Issues[i].Items[k]
			actor(&item.Cancellation.By)
			all = append(all, &item.Reason, &item.Cancellation.ReasonDisplay)
		}
	}
	for n := range p.notifications() {
		for k := range n.before.items {
			all = append(all, &n.before.items[k].reason)
		}
	}
	for i := range p.Changes {
		actor(&p.Changes[i].By)
	}
	return all
}

// ReleaseWithheld implements service.LifeEvents.Release.
func ReleaseWithheld(ctx context.Context, store service.Store, n fhir.Number, approved carry.Release) error {
	person := record.Subject(n)
	each := func(table record.Table, change func(*txn.Tx, record.Record) error) error {
		return service.UpdateEach(ctx, store, person, table, person, func(_ record.Reader, rec record.Record) (txn.Func, error) {
			key := record.Key{Subject: person, Table: table, Rest: strings.Clone(rec.Key.Rest)}
			return func(tx *txn.Tx) error {
				current, found, err := tx.Get(key)
				current.Key = key
				if err != nil || !found {
					return err
				}
				return change(tx, current)
			}, nil
		})
	}
	err := each(record.PrescriptionDocuments, func(tx *txn.Tx, rec record.Record) error {
		changed := false
		body, err := changeResources(rec.Key.Rest[keyLength+1:], rec.Body, func(resource *fhir.Value) {
			changed = approved.Apply(resource) || changed
		})
		if changed {
			tx.Put(record.Write{Key: rec.Key, Body: body})
		}
		return err
	})
	if err != nil {
		return err
	}
	return each(record.Prescriptions, func(tx *txn.Tx, rec record.Record) error {
		p, err := parse(rec)
		if err != nil {
			return err
		}
		changed := false
		for _, text := range p.texts() {
			if value := approved.Text(*text); value != *text && len(value) <= MaxText {
				*text, changed = value, true
			}
		}
		if changed {
			p.save(tx)
		}
		return nil
	})
}

// reasonRetired is the reason in the log of a prescription that was deleted because it has a copy.
const reasonRetired = "retired"

// Retire is the service.EndFunc that deletes the originals, so that no message or tracker finds them and no recall counts
// them beside their copies. They keep their signatures, and are purged like other deleted prescriptions.
//
// Guard: the number's lock, which the caller reads, was written with the fence that rejects new records.
func Retire(tx *txn.Tx, now time.Time) (more bool, err error) {
	return changeSome(tx, scan(tx.Untracked(), tx.Subject(), true), func(p *Prescription) error {
		if p.isRetired() {
			return nil
		}
		d := p.begin(EventDelete, "", Actor{}, p.Current, now)
		d.change.Reason = reasonRetired
		if p.Deleted.IsZero() {
			p.Deleted = now
		}
		return d.finish(tx)
	})
}

func (p *Prescription) isRetired() bool {
	return !p.Deleted.IsZero() &&
		slices.ContainsFunc(p.Changes, func(c Change) bool { return c.Event == EventDelete && c.Reason == reasonRetired })
}
