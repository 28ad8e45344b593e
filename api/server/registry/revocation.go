package registry

import (
	"slices"
	"strings"

	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Right is a right to receive events through subscriptions.
//
// A missing registration proves nothing, because a caller behind a gateway needs none. So the transaction that takes a
// right away stores a revocation, and the one that grants it again deletes that.
type Right string

// The rights of applications and organisations.
const (
	ApplicationSignals   Right = "signals"
	ApplicationMessages  Right = "messages"
	OrganisationMessages Right = "organisation"
)

// RevocationSubject is the subject of all revocations.
const RevocationSubject record.Subject = record.ControlPrefix + "revoked-subscribers"

// RevocationKey returns the key of the record that exists while the right is revoked for an API key or ODS code.
func (r Right) RevocationKey(holder string) record.Key {
	rest := string(r) + "/" + holder
	return record.Key{Subject: RevocationSubject, Table: record.Systems, Rest: rest[:min(len(rest), record.MaxRestBytes)]}
}

// RegistrationKey returns the key of the registration of the right's holder.
func (r Right) RegistrationKey(holder string) record.Key {
	holder = holder[:min(len(holder), access.MaxAPIKeyBytes+1)] // a longer name cannot be registered
	if r == OrganisationMessages {
		return organisationKey(holder)
	}
	return ApplicationKey(holder)
}

// grantedBy reports whether a stored registration, which may be empty, grants the right in any mode of access.
func (r Right) grantedBy(registration []byte) bool {
	if r == OrganisationMessages {
		return len(registration) > 0
	}
	client, _ := txn.DecodeJSON[access.Client](record.Record{Body: registration})
	return r.isInScopes(client)
}

// MaySubscribe reports whether an application's scopes let it subscribe to event messages or signals.
func MaySubscribe(client access.Client) bool {
	return ApplicationMessages.isInScopes(client) || ApplicationSignals.isInScopes(client)
}

func (r Right) isInScopes(client access.Client) bool {
	scope := "patient/Subscription."
	if r == ApplicationSignals {
		scope = "mns:subscribe"
	}
	return slices.ContainsFunc(client.Scopes, func(s string) bool { return strings.Contains(s, scope) })
}

// withRevocations extends a transaction, so that it updates the revocations for the registrations that it writes.
func withRevocations(change txn.Func) txn.Func {
	return func(tx *txn.Tx) error {
		if err := change(tx); err != nil {
			return err
		}
		for _, w := range tx.Pending().Writes {
			for _, right := range [...]Right{ApplicationSignals, ApplicationMessages, OrganisationMessages} {
				if err := right.follow(tx, w); err != nil {
					return err
				}
			}
		}
		return nil
	}
}

// follow revokes or restores the right if w changes the registration of a holder.
func (r Right) follow(tx *txn.Tx, w record.Write) error {
	prefix := r.RegistrationKey("")
	if w.Key.Table != prefix.Table {
		return nil
	}
	old, _, err := tx.Untracked().Get(w.Key)
	if err != nil {
		return err
	}
	key := r.RevocationKey(strings.TrimPrefix(string(w.Key.Subject), string(prefix.Subject)))
	granted := r.grantedBy(w.Body)
	if granted && tx.Version(key) != 0 {
		tx.Delete(key)
	}
	lost := !granted && r.grantedBy(old.Body)
	if lost || w.Version == 0 {
		tx.Put(record.Write{Key: key, Body: []byte("revoked")})
	}
	return nil
}

// revoking applies withRevocations to a protection.
func revoking(protect service.Protection) service.Protection {
	return func(tx *txn.Tx, later record.Record) error {
		return withRevocations(func(tx *txn.Tx) error { return protect(tx, later) })(tx)
	}
}
