package mailboxes

import (
	"errors"
	"reflect"
	"slices"
	"strings"

	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// ErrNoMailbox means that no mailbox has the given ID.
var ErrNoMailbox = errors.New("mailboxes: there is no such mailbox")

// removedKey returns the key that holds the last owner of a removed mailbox. The mailbox's messages and subscriptions
// outlast it, so its ID must never pass to another organisation.
func removedKey(id string) record.Key {
	return record.Key{Subject: record.ControlPrefix + "removed-mailboxes", Table: record.MailboxAddresses, Rest: id}
}

// Remove deletes a mailbox's registration and its entries in the directory, in a transaction on its RegistrySubject.
func Remove(tx *txn.Tx, id string) error {
	m, found, err := Find(tx, id)
	if err != nil {
		return err
	}
	if !found {
		return ErrNoMailbox
	}
	tx.Delete(registryKey(id))
	tx.Delete(addressKey(m.ODS, id))
	indexWorkflows(tx, m, Mailbox{})
	addressTable.Put(tx, removedKey(id), Address{ID: id, ODS: m.ODS})
	return nil
}

// Reapply is the [service.Protection] of a registration. A restore revives neither a removed mailbox, nor old secrets,
// nor a workflow that was taken away.
func Reapply(tx *txn.Tx, later record.Record) error {
	id := strings.TrimPrefix(string(later.Key.Subject), string(RegistrySubject("")))
	restored, found, err := Find(tx, id)
	if err != nil {
		return err
	}
	if !found {
		return nil
	}
	if later.Version == 0 {
		return Remove(tx, id)
	}
	newest, err := mailboxTable.Value(later)
	if err != nil {
		return err
	}
	m := restored
	m.Password, m.SharedKey = newest.Password, newest.SharedKey
	m.Sends, m.Receives = commonWorkflows(m.Sends, newest.Sends), commonWorkflows(m.Receives, newest.Receives)
	m.Strict = m.Strict || newest.Strict
	if !reflect.DeepEqual(m, restored) {
		putRegistration(tx, restored, m)
	}
	return nil
}

// commonWorkflows returns the workflows that two lists both allow.
func commonWorkflows(restored, later []string) []string {
	switch {
	case slices.Contains(later, "*"):
		return restored
	case slices.Contains(restored, "*"):
		return later
	}
	return service.Intersect(restored, later)
}
