package events

import (
	"sync"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Operators register the organisation of each system (ASID), and the mailbox of each local authority.

// systemPrefix precedes an ASID in its subject.
const systemPrefix = record.ControlPrefix + "system/"

// SystemKey returns the key of an ASID's registration.
func SystemKey(asid string) record.Key {
	return record.Key{Subject: record.Subject(systemPrefix + asid), Table: record.Systems}
}

// authorityRest precedes a local authority's code in its key.
const authorityRest = "authority/"

// Organisation returns the ODS code of an ASID's owner, or "".
func Organisation(r record.Reader, asid string) (string, error) {
	rec, _, err := r.Get(SystemKey(asid))
	return string(rec.Body), err
}

// SetSystem sets the owner of an ASID.
func SetSystem(tx *txn.Tx, asid, ods string) error {
	return setSystem(tx, SystemKey(asid), ods)
}

// AuthoritySubject is the subject of SetAuthority.
const AuthoritySubject record.Subject = record.ControlPrefix + "authorities"

// SetAuthority sets the mailbox that receives a local authority's notifications.
func SetAuthority(tx *txn.Tx, code, mailbox string) error {
	return setSystem(tx, record.Key{Subject: AuthoritySubject, Table: record.Systems, Rest: authorityRest + code}, mailbox)
}

func setSystem(tx *txn.Tx, key record.Key, value string) error {
	old, _, err := tx.Get(key)
	if err != nil || string(old.Body) == value {
		return err
	}
	tx.Put(record.Write{Key: key, Body: []byte(value)})
	return nil
}

// Authorities mirrors the mailboxes of local authorities from the control group. It is safe for concurrent use.
type Authorities struct {
	mu        sync.RWMutex
	mailboxes map[string]string
}

// NewAuthorities returns an empty table.
func NewAuthorities() *Authorities { return &Authorities{mailboxes: map[string]string{}} }

// Reset empties the table.
func (a *Authorities) Reset() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mailboxes = map[string]string{}
}

// Put applies a write to the table. A nil body deletes the record.
func (a *Authorities) Put(key record.Key, body []byte) {
	if key.Subject != AuthoritySubject {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mailboxes[key.Rest] = string(body)
	if body == nil {
		delete(a.mailboxes, key.Rest)
	}
}

// Mailbox returns a local authority's mailbox, or "".
func (a *Authorities) Mailbox(code string) string {
	a.mu.RLock()
	defer a.mu.RUnlock()
	return a.mailboxes[authorityRest+code]
}
