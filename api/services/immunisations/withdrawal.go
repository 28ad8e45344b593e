package immunisations

import (
	"context"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/people"
	"vertebra/api/framework/sender"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// withdrawal says when a dose was last withdrawn, so that a delayed message cannot restore it. The vaccination cannot
// hold that time, because a withdrawal may overtake the message that creates it.
type withdrawal struct {
	// Identifier is the hash of the supplier's identifier.
	Identifier string    `json:"identifier"`
	At         time.Time `json:"at"`
}

// maxWithdrawals is how many of one supplier's withdrawals are remembered under an NHS number.
const maxWithdrawals = 200

// withdrawals holds those of each supplier, in the order of their arrival. A withdrawal is noted for its application,
// and for its organisation in the form of sender.Of.
var withdrawals = txn.Table[[]withdrawal]{ID: record.ImmunisationIdentifiers}

func withdrawalsKey(person record.Subject, supplier string) record.Key {
	return withdrawals.Key(person, "withdrawn/"+supplier)
}

// noteWithdrawal stores a withdrawal for some suppliers, unless a later one is known or no message can add a record
// under the subject.
func (ch *change) noteWithdrawal(tx *txn.Tx, w withdrawal, suppliers ...string) error {
	if isPlaceholder(ch.person) || ch.holder.Invalidated {
		return nil
	}
	for _, supplier := range suppliers {
		key := withdrawalsKey(ch.person, supplier)
		all, _, err := withdrawals.Get(tx, key)
		if err != nil {
			return err
		}
		if !withdrawnSince(all, w.Identifier, w.At) {
			all = append(slices.DeleteFunc(all, func(old withdrawal) bool { return old.Identifier == w.Identifier }), w)
			withdrawals.Put(tx, key, all[max(len(all)-maxWithdrawals, 0):])
		}
	}
	return nil
}

func withdrawnSince(all []withdrawal, identifier string, t time.Time) bool {
	return slices.ContainsFunc(all, func(w withdrawal) bool { return w.Identifier == identifier && !w.At.Before(t) })
}

// rejectWithdrawn returns errForwardOnly if the change is a message whose dose has since been withdrawn under a number.
func (ch *change) rejectWithdrawn(r record.Reader, person record.Subject, d draft) error {
	for _, supplier := range ch.withdrawers {
		all, _, err := withdrawals.Get(r, withdrawalsKey(person, supplier))
		if err != nil {
			return err
		}
		if withdrawnSince(all, identifierOf(d.resource).name().ID, ch.published) {
			return errForwardOnly
		}
	}
	return nil
}

// putPublished is like put, for a message. Its transaction sees only the withdrawals under its own NHS number, so it
// first checks the patient's others.
func (ch *change) putPublished(ctx context.Context, d draft, sent time.Time, replaces func(vaccination) error) error {
	ch.published, ch.withdrawers = sent, []string{ch.call.Caller().Application}
	if performer := performerOf(d.resource.JSON()); performer != "" {
		successor, err := directory.Recipient(ctx, ch.env.Store.Within(directory.MaxAge), performer, ch.env.Now())
		if err != nil {
			return err
		}
		ch.withdrawers = append(ch.withdrawers, sender.OfOrganisation(performer))
		if successor != "" && !strings.EqualFold(successor, performer) {
			ch.withdrawers = append(ch.withdrawers, sender.OfOrganisation(successor))
		}
	}
	if len(ch.numbers) > 1 {
		err := ch.env.Store.Within(0).Each(ctx, fhir.Number(ch.person), func(r record.Reader, h people.Holder) error {
			return ch.rejectWithdrawn(r, record.Subject(h.Number), d)
		})
		if err != nil {
			return err
		}
	}
	_, err := ch.put(ctx, d, replaces)
	return err
}

// withdraw deletes the record that a message withdraws. It notes the withdrawal first, so that a concurrent message for
// the same NHS number either sees the note, or has stored its record in time to be deleted.
func (ch *change) withdraw(ctx context.Context, id identifier, sent time.Time, replaces func(vaccination) error) error {
	suppliers := []string{ch.call.Caller().Application}
	if ch.call.Caller().Organisation != "" {
		suppliers = append(suppliers, sender.Of(ch.call.Caller()))
	}
	err := ch.call.Store().Update(ctx, ch.person, txn.Repeatable(func(tx *txn.Tx) error {
		return ch.noteWithdrawal(tx, withdrawal{id.name().ID, sent}, suppliers...)
	}))
	if err != nil {
		return err
	}
	if len(ch.numbers) > 1 {
		owner, err := ch.locate(ctx, ch.call, id.name())
		if err != nil {
			return err
		}
		ch.moveTo(record.Subject(owner))
	}
	_, err = ch.remove(ctx, func(tx *txn.Tx) (vaccination, error) {
		old, err := loadByIdentifier(tx, ch.person, id.name())
		if err != nil {
			return old, err
		}
		return old, replaces(old)
	})
	return err
}
