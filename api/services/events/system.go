package events

import (
	"sync"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// A system is known by its ASID: which organisation's it is, operators say. They say
// too which mailbox belongs to a local authority.

// SystemKey is where the organisation of a system is kept.
func SystemKey(asid string) record.Key {
	return record.Key{Subject: record.Subject(record.ControlPrefix + "system/" + asid), Table: record.Systems}
}

// authorityRest marks the records that name the mailbox of a local authority; the
// code stands behind it.
const authorityRest = "authority/"

// Organisation reads whose system an ASID is: "" for one that nobody has.
func Organisation(r record.Reader, asid string) (string, error) {
	rec, _, err := r.Get(SystemKey(asid))
	return string(rec.Body), err
}

// SetSystem decides whose system an ASID is.
func SetSystem(tx *txn.Tx, asid, ods string) error {
	return setSystem(tx, SystemKey(asid), ods)
}

// AuthoritySubject is what SetAuthority is decided on.
const AuthoritySubject record.Subject = record.ControlPrefix + "authorities"

// SetAuthority decides to which mailbox the notices for a local authority go.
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

// Authorities are the mailboxes of local authorities: a follower of the control group's
// table. It locks itself.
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

// Put takes in a record of the table as it is written; no body: as it is deleted.
func (a *Authorities) Put(key record.Key, body []byte) {
	if key.Subject != AuthoritySubject {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.mailboxes[key.Rest] = string(body); body == nil {
		delete(a.mailboxes, key.Rest)
	}
}

// Mailbox is where the notices for a local authority go; "" where nobody said.
func (a *Authorities) Mailbox(code string) string {
	a.mu.RLock()
	defer a.mu.RUnlock()
	return a.mailboxes[authorityRest+code]
}
