package referrals

import (
	"context"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/carry"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// carryRecords copies a patient's referrals, bookings and recent encounters to a new identity. It sends no messages:
// a cancellation followed by the same request for another patient would link the identities.
//
// A slot passes to the copy before the copy exists. In the other order, a cancellation in between would not free it.
func (s *server) carryRecords(ctx context.Context, store service.Store, c *carry.Carrier, from fhir.Number) error {
	former, to := record.Subject(from), record.Subject(c.To)
	var states []state
	var contacts []contact
	err := store.View(ctx, former, func(r record.Reader) (err error) {
		if states, err = statesOf(r, former); err == nil {
			contacts, _, err = contactTable.Get(r, contactTable.Key(former, ""))
		}
		return err
	})
	for i := 0; i < len(states) && err == nil; i++ {
		err = s.carryRecord(ctx, store, c, states[i])
	}
	if err != nil || contacts == nil {
		return err
	}
	for i := range contacts {
		contacts[i].ID = c.UUID(contacts[i].ID)
	}
	return store.Update(ctx, to, func(tx *txn.Tx) error {
		present, _, err := contactTable.Get(tx, contactTable.Key(to, ""))
		missing := slices.DeleteFunc(slices.Clone(contacts), func(one contact) bool {
			return slices.ContainsFunc(present, func(other contact) bool { return other.ID == one.ID })
		})
		if err != nil || len(missing) == 0 {
			return err
		}
		return addContacts(tx, c.Now, missing...)
	})
}

// carryRecord copies one referral or booking.
func (s *server) carryRecord(ctx context.Context, store service.Store, c *carry.Carrier, old state) error {
	var content *fhir.Value
	err := store.View(ctx, old.person(), func(r record.Reader) error {
		rec, found, err := r.Get(old.contentKey())
		if found { // otherwise the record has expired since it was listed
			content, err = rest.Decode(rec.Body)
		}
		return err
	})
	if err != nil || content == nil {
		return err
	}
	next, err := s.copyOf(c, old)
	if err != nil {
		return err
	}
	if !old.hasChoice() { // a shortlist holds only entries of the registry
		c.Rewrite(schema.R4, content)
	}
	content.Delete("id")
	if basis := content.Get("basedOn").At(0); next.BasedOn != "" && basis != nil {
		basis.Set("reference", fhir.NewString(referral+"/"+next.BasedOn))
		if old.EReferral {
			basis.Delete("identifier")
		}
	}
	body := rest.CopyJSON(content)
	key := old.slotKey()
	if old.hasSlot() {
		if err := store.Update(ctx, key.Subject, passSlot(key, old, next)); err != nil {
			return err
		}
	}
	return store.Update(ctx, next.person(), func(tx *txn.Tx) error {
		if tx.Version(stateKey(tx.Subject(), next.ID)) != 0 {
			return nil
		}
		if old.hasChoice() {
			if next.Choice.UBRN, err = addUBRN(tx, c.Hash("ubrn", old.ID)); err != nil {
				return err
			}
		}
		tx.Put(record.Write{Key: stateKey(tx.Subject(), "")})
		tx.BlindWrite(record.Write{Key: next.contentKey(), Version: 1, Body: body})
		tx.Put(next.write())
		if err := alias.Add(tx, idName(next.ID), tx.Subject()); err != nil || next.Pointer == "" {
			return err
		}
		pointer := s.pointerTo(next)
		pointer.IsCopy = true
		return s.Pointers.Add(tx, pointer, next.Created)
	})
}

// copyOf returns the state of a record's copy. No party knows the new IDs of a referral's requests, so a response names
// the referral's own ID instead.
func (n Config) copyOf(c *carry.Carrier, old state) (next state, err error) {
	to := record.Subject(c.To)
	newID := func(former string) (string, error) {
		name, err := alias.NewIDInSlot(c.Random("referral", former), idName("").Kind, "", to)
		return name.ID, err
	}
	next = old
	next.Skipped = 0
	next.Number, next.Version, next.Content, next.Adopted, next.Pointer = string(to), 1, 1, false, ""
	if next.ID, err = newID(old.ID); err == nil && old.BasedOn != "" {
		next.BasedOn, err = newID(old.BasedOn)
	}
	if err == nil && old.Choice.Booking != "" {
		next.Choice.Booking, err = newID(old.Choice.Booking)
	}
	if err == nil && old.current() && !old.EReferral {
		next.Pointer, err = n.Pointers.NewID(c.Random("referral pointer", old.ID), old.Receiver.Organisation, to)
	}
	d := &next.Choice.Decision
	if old.hasChoice() {
		d.Reason, d.Comments = c.Label("ReferralRequest.reason", d.Reason), c.Text("ReferralRequest.comments", d.Comments)
	} else if old.Kind == referral {
		next.Request, next.FirstRequest = next.ID, next.ID
	} else {
		next.Slot, next.HeldSlot = c.UUID(old.Slot), old.slotKey().Rest
	}
	return next, err
}

// passSlot returns the transaction that gives a booking's slot to its copy. It does nothing unless the booking has it.
func passSlot(key record.Key, from, to state) txn.Func {
	return func(tx *txn.Tx) error {
		one, err := loadSlot(tx, key)
		if err == nil && one.Holder != nil && one.Holder.Appointment == from.ID {
			one.Holder = &holder{Person: to.Number, Appointment: to.ID}
			tx.Put(one.write())
		}
		return err
	}
}

// releaseRecords gives each referral or booking that has approved values a new version, and sends no message.
func releaseRecords(ctx context.Context, store service.Store, n fhir.Number, approved carry.Release) error {
	under := record.Subject(n)
	return service.UpdateEach(ctx, store, under, record.Referrals, under, func(_ record.Reader, rec record.Record) (txn.Func, error) {
		if rec.Key.Rest == "" {
			return nil, nil
		}
		id := strings.Clone(rec.Key.Rest)
		return func(tx *txn.Tx) error {
			s, err := loadState(tx, under, id)
			if err != nil || s.Version == 0 {
				return err
			}
			d, withheld := &s.Choice.Decision, s.Choice.Decision
			if s.hasChoice() {
				d.Reason, d.Comments = approved.Text(d.Reason), approved.Text(d.Comments)
				if *d != withheld {
					s.follow(tx, s)
					tx.Put(s.write())
				}
				return nil
			}
			content, err := s.content(tx.Untracked())
			if err == nil && approved.Apply(content) {
				s.follow(tx, s)
				s.Content = s.Version
				tx.BlindWrite(record.Write{Key: s.contentKey(), Version: 1, Body: rest.CopyJSON(content)})
				tx.Put(s.write())
			}
			return err
		}, nil
	})
}

// retire ends the originals, so that they expire and do not prevent the deletion of a service. Their slots belong to the
// copies, and the parties are not notified.
func (n Config) retire(tx *txn.Tx, now time.Time) (more bool, err error) {
	return eachToEnd(tx, now, func(old, next state) error {
		if old.hasChoice() {
			next.cancel(decision{By: sender}, now)
		}
		return n.save(tx, state{Version: old.Version, Skipped: old.Skipped}, &next, now)
	})
}
