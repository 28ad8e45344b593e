package mailboxes

import (
	"errors"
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

// Reapply is the [service.Protection] of a registration. A restore revives neither old secrets nor a removed mailbox.
func Reapply(tx *txn.Tx, later record.Record) error {
	if later.Version != 0 {
		return service.NarrowAccess(Mailbox.WithSecretsOf)(tx, later)
	}
	err := Remove(tx, strings.TrimPrefix(string(later.Key.Subject), string(RegistrySubject(""))))
	if errors.Is(err, ErrNoMailbox) {
		return nil
	}
	return err
}
