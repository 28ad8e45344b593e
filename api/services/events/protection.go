package events

import (
	"bytes"
	"iter"
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// After a restore, a subscriber receives only the events that it would have received both at the restored moment and at
// the newest one. Later subscriptions and members of lists are lost like any other write.

// reapplySubscription is the service.Protection of a subscription.
func reapplySubscription(tx *txn.Tx, later record.Record) error {
	if later.Key.Subject != RegistrySubject {
		// An explicit subscription never changes, and its ID is all that its removal needs.
		if later.Version == 0 && tx.Version(later.Key) != 0 {
			remove(tx, storedSubscription{Subscription{ID: strings.Clone(later.Key.Rest)}, later.Key})
		}
		return nil
	}
	restored, found, err := find(tx, later.Key.Rest)
	if err != nil {
		return err
	}
	if !found {
		return nil
	}
	if later.Version == 0 {
		remove(tx, restored)
		return nil
	}
	newest, err := subscriptionTable.Value(later)
	if err != nil {
		return err
	}
	return restored.narrow(tx, newest)
}

// narrow reduces a subscription to the events that a later version delivers too. It ends a subscription that has moved
// to another recipient or to other events, because adopting those would grant access. A webhook gets its later secret.
func (h storedSubscription) narrow(tx *txn.Tx, later Subscription) error {
	if !h.hasRecipientOf(later) {
		remove(tx, h)
		return nil
	}
	s := h.Subscription
	s.Secret = later.Secret
	switch {
	case covers(later.Criteria, h.Criteria):
		// The criteria are the same or wider.
	case covers(h.Criteria, later.Criteria):
		if err := s.setCriteria(later.Criteria); err != nil {
			return err
		}
	default:
		remove(tx, h)
		return nil
	}
	if s.Criteria == h.Criteria && bytes.Equal(s.Secret, h.Secret) {
		return nil
	}
	subscriptionTable.Put(tx, h.key, s)
	if before := identicalKey(h.Subscription); s.Service == Signals && before != identicalKey(s) {
		tx.BlindDelete(before)
		tx.Put(record.Write{Key: identicalKey(s)})
	}
	return nil
}

// hasRecipientOf reports whether two versions of a subscription deliver to the same place, under the same rights. The
// workflow in a mailbox's endpoint makes no difference.
func (s Subscription) hasRecipientOf(other Subscription) bool {
	isSameMailbox := s.Mailbox() != "" && s.Mailbox() == other.Mailbox()
	isSamePlace := isSameMailbox || s.Endpoint == other.Endpoint
	return isSamePlace && s.Application == other.Application && s.Organisation == other.Organisation
}

// covers reports whether the criteria wide match every event that narrow matches. Only those of signals can change.
func covers(wide, narrow string) bool {
	if wide == narrow {
		return true
	}
	w, wideErr := ParseFilter(wide)
	n, narrowErr := ParseFilter(narrow)
	if wideErr != nil || narrowErr != nil {
		return false
	}
	isMissing := func(t Term) bool { return !slices.Contains(n.Terms, t) }
	return w.Type == n.Type && !slices.ContainsFunc(w.Terms, isMissing)
}

// setCriteria replaces the criteria, also in the resource that the subscriber reads.
func (s *Subscription) setCriteria(criteria string) error {
	s.Criteria = criteria
	if s.Service == Hooks { // it has no resource
		return nil
	}
	resource, err := fhir.ParseJSON(s.Resource)
	if err != nil {
		return txn.ErrCorrupt
	}
	resource.Set("criteria", fhir.NewString(criteria))
	s.Resource = resource.JSON()
	return nil
}

// onlyAudience drops the resource from a stored subscription. reapplySubscription does not read it, and it has free
// text.
func onlyAudience(rec record.Record) (record.Record, error) {
	s, err := subscriptionTable.Value(rec)
	if err != nil {
		return record.Record{}, err
	}
	s.Resource = nil
	rec.Body, err = txn.MarshalVerbatim(s)
	return rec, err
}

// reapplyList is the service.Protection of a membership, and of the record of an application's lists.
func reapplyList(tx *txn.Tx, later record.Record) error {
	if later.Key.Subject.Slot() == record.ControlSlot {
		return reapplyListDeletions(tx, later)
	}
	if later.Version == 0 && tx.Version(later.Key) != 0 {
		tx.Delete(later.Key)
	}
	return nil
}

// reapplyListDeletions makes a generation of a list count as deleted if it does in either version of the record. The
// others keep their entries, even the later ones. An entry alone grants nothing, and without it the members would count
// as stale in shards that have not gone back.
func reapplyListDeletions(tx *txn.Tx, later record.Record) error {
	if later.Version == 0 { // without the record, the members of deleted lists would match again
		return nil
	}
	newest, err := ownedListsTable.Value(later)
	if err != nil {
		return err
	}
	restored, _, err := ownedListsTable.Get(tx, later.Key)
	if err != nil {
		return err
	}
	both := ownedLists{Owner: newest.Owner, Deletions: max(restored.Deletions, newest.Deletions)}
	both.Generations = map[string]uint64{}
	hasDeleted := newest.Deletions > restored.Deletions
	for name, generation := range restored.Generations {
		if newest.isDeleted(name, generation) {
			hasDeleted = true
		} else {
			both.Generations[name] = generation
		}
	}
	if !hasDeleted {
		return nil
	}
	for name, generation := range newest.Generations {
		if !restored.isDeleted(name, generation) {
			both.Generations[name] = generation
		}
	}
	ownedListsTable.Put(tx, later.Key, both)
	return nil
}

// DowngradeLists returns the rule that expresses the deletions of lists without generations, which Release10 cannot
// read. It deletes their members, and puts all else in generation 0. control has the control group's records of the
// table, and needed is false if none of them has a deletion.
func DowngradeLists(control iter.Seq2[record.Record, error]) (rewrite service.Protection, needed bool, _ error) {
	var deleted DeletedLists
	for rec, err := range control {
		if err != nil {
			return nil, false, err
		}
		deleted.Put(rec.Key, rec.Body)
	}
	return func(tx *txn.Tx, rec record.Record) error {
		switch generation := generationOf(rec); {
		case rec.Key.Subject.Slot() == record.ControlSlot:
			return forgetDeletions(tx, rec)
		case deleted.has(storedMembership{rec.Key.Rest, generation}):
			tx.Delete(rec.Key)
		case generation > 0: // a recovered shard may be newer than the control group
			tx.Put(record.Write{Key: rec.Key})
		}
		return nil
	}, len(deleted.byOwner) > 0, nil
}

// forgetDeletions stores the record of an application's lists as an array of names.
func forgetDeletions(tx *txn.Tx, rec record.Record) error {
	o, err := ownedListsTable.Value(rec)
	if err != nil {
		return err
	}
	if o.Deletions > 0 {
		ownedListsTable.Put(tx, rec.Key, ownedLists{Generations: o.Generations})
	}
	return nil
}

// reapplyRegistration is the service.Protection of a local authority's mailbox and of a system's owner. One that was
// replaced is removed, so that the former one gets nothing until an operator sets the current one. The table's other
// records are left alone.
func reapplyRegistration(tx *txn.Tx, later record.Record) error {
	isRegistration := later.Key.Subject == AuthoritySubject || strings.HasPrefix(string(later.Key.Subject), systemPrefix)
	if !isRegistration || later.Version == 0 { // only a successor can lack one
		return nil
	}
	restored, found, err := tx.Get(later.Key)
	if err != nil {
		return err
	}
	if found && !bytes.Equal(restored.Body, later.Body) {
		tx.Delete(later.Key)
	}
	return nil
}
