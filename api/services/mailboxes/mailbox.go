package mailboxes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Mailbox is a registered mailbox.
type Mailbox struct {
	ID            string `json:"mailbox_id"`
	Name          string `json:"mailbox_name,omitempty"`
	ODS           string `json:"ods_code"`
	Organisation  string `json:"org_code,omitempty"`
	BillingEntity string `json:"billing_entity,omitempty"`
	// Password and SharedKey sign the owner's requests. They must never appear in a response.
	Password  string `json:"password,omitempty"`
	SharedKey string `json:"shared_key,omitempty"`
	// Receives lists the workflows for which lookups return the mailbox. "*" matches any.
	Receives []string `json:"receives,omitempty"`
	// Sends lists the workflows that it may send to a service, or to any mailbox when it is Strict. "*" matches any.
	Sends []string `json:"sends,omitempty"`
	// Strict limits the mailbox to the listed workflows.
	Strict bool `json:"strict,omitempty"`
	// Service marks a mailbox that one of Vertebra's services reads.
	Service bool `json:"service,omitempty"`
	// Renamed allows a new registration to change the ODS code. It is not stored.
	Renamed bool `json:"renamed,omitempty"`
}

// Address is the public part of a mailbox's registration.
type Address struct {
	ID       string   `json:"id"`
	Name     string   `json:"name,omitempty"`
	ODS      string   `json:"ods"`
	Receives []string `json:"receives,omitempty"`
}

// ReadAddress decodes the public part of a stored registration, and reports whether the mailbox is strict.
func ReadAddress(body []byte) (a Address, strict bool, err error) {
	m, err := mailboxTable.Value(record.Record{Body: body})
	return m.address(), m.Strict, err
}

func (m Mailbox) address() Address {
	return Address{ID: m.ID, Name: m.Name, ODS: m.ODS, Receives: m.Receives}
}

// Accepts reports whether the mailbox receives a workflow.
func (a Address) Accepts(workflow string) bool {
	return slices.Contains(a.Receives, workflow) || slices.Contains(a.Receives, "*")
}

// ErrBadMailbox is wrapped by the errors for an invalid registration.
var ErrBadMailbox = errors.New("mailboxes: cannot register the mailbox")

// The limits of a mailbox's registration.
const (
	maxMailboxID = 40
	maxNames     = 200
	maxWorkflows = 1000
)

// isID reports whether s is a valid mailbox ID. IDs appear in keys, paths and message IDs, so they are alphanumeric.
func isID(s string) bool {
	return s != "" && len(s) <= maxMailboxID && strings.IndexFunc(s, isNoAlphanumeric) < 0
}

func isNoAlphanumeric(r rune) bool {
	return !('0' <= r && r <= '9' || 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z')
}

// Check validates a registration.
func (m Mailbox) Check() error {
	reason := ""
	switch {
	case !isID(m.ID):
		reason = "the ID must have 1 to 40 letters and digits"
	case m.ID == LookupPath || m.ID == SearchPath:
		reason = "the ID is reserved, because it is a path of the mailbox API"
	case m.ODS == "":
		reason = "the ODS code of its owner is required"
	case !isID(m.ODS):
		reason = "the ODS code must have 1 to 40 letters and digits"
	case m.Password == "" || m.SharedKey == "":
		reason = "a password and a shared key are required"
	case len(m.Password) > maxNames || len(m.SharedKey) > maxNames || len(m.Name) > maxNames ||
		len(m.Organisation) > maxNames || len(m.BillingEntity) > maxNames:
		reason = "the names, the password and the shared key may have at most 200 bytes each"
	case len(m.Receives)+len(m.Sends) > maxWorkflows:
		reason = "it may have at most 1000 workflows"
	case slices.ContainsFunc(slices.Concat(m.Receives, m.Sends), func(w string) bool { return len(w) > maxNames }):
		reason = "the name of a workflow may have at most 200 bytes"
	}
	if reason == "" {
		return nil
	}
	return fmt.Errorf("%w: %s", ErrBadMailbox, reason)
}

// RegistrySubject returns the subject of a mailbox's registration, which is in the control group.
func RegistrySubject(id string) record.Subject {
	return record.Subject(record.ControlPrefix + "mailbox/" + id)
}

func registryKey(id string) record.Key {
	return record.Key{Subject: RegistrySubject(id), Table: record.Mailboxes}
}

// AddressesSubject is the subject of the directory of all mailboxes.
const AddressesSubject = record.Subject(record.ControlPrefix + "mailboxes")

func addressKey(ods, id string) record.Key {
	return record.Key{Subject: AddressesSubject, Table: record.MailboxAddresses, Rest: ods + "/" + id}
}

// Find returns a mailbox's registration, if it has one.
func Find(v record.Reader, id string) (m Mailbox, found bool, err error) {
	if !isID(id) {
		return Mailbox{}, false, nil
	}
	m, version, err := mailboxTable.Get(v, registryKey(id))
	return m, version != 0, err
}

// Owner returns the ODS code of a mailbox's owner, or "" if it is not registered.
func Owner(ctx context.Context, in people.ViewFunc, id string) (ods string, err error) {
	err = in(ctx, RegistrySubject(id), func(r record.Reader) error {
		m, _, err := Find(r, id)
		ods = m.ODS
		return err
	})
	return ods, err
}

// Register creates or replaces a mailbox, in a transaction on its RegistrySubject. A mailbox cannot pass to another
// organisation, which would gain access to its messages and subscriptions.
func Register(tx *txn.Tx, m Mailbox) error {
	if err := m.Check(); err != nil {
		return err
	}
	renamed := m.Renamed
	m.Renamed = false
	was, found, err := Find(tx, m.ID)
	if err != nil {
		return err
	}
	owner := was.ODS
	if !found {
		removed, _, err := addressTable.Get(tx, removedKey(m.ID))
		if err != nil {
			return err
		}
		owner = removed.ODS
	}
	if owner != "" && owner != m.ODS {
		if !renamed {
			return fmt.Errorf("%w: it belongs to %s, and cannot be transferred to %s; set renamed if only the organisation's code has changed", ErrBadMailbox, owner, m.ODS)
		}
		tx.Delete(addressKey(owner, m.ID))
	}
	putRegistration(tx, was, m)
	return nil
}

// putRegistration stores a registration in place of was, with its entries in the directory.
func putRegistration(tx *txn.Tx, was, m Mailbox) {
	mailboxTable.Put(tx, registryKey(m.ID), m)
	addressTable.Put(tx, addressKey(m.ODS, m.ID), m.address())
	indexWorkflows(tx, was, m)
}

// maxListed limits a page of the directory.
const maxListed = 10_000

// Lookup returns an organisation's mailboxes that receive a workflow. v must be a view of AddressesSubject.
func Lookup(v record.Reader, ods, workflow string) ([]Address, error) {
	var found []Address
	prefix := ods + "/"
	for held, err := range v.ScanFrom(AddressesSubject, record.MailboxAddresses, prefix) {
		if err != nil {
			return nil, err
		}
		if !strings.HasPrefix(held.Key.Rest, prefix) {
			break
		}
		a, err := addressTable.Value(held)
		if err != nil {
			return nil, err
		}
		if a.Accepts(workflow) {
			found = append(found, a)
		}
	}
	return found, nil
}

// Addresses returns up to 10,000 mailboxes after the given one, ordered by organisation and ID. The zero Address starts
// at the beginning. v must be a view of AddressesSubject.
func Addresses(v record.Reader, behind Address) ([]Address, error) {
	var all []Address
	from := ""
	if behind.ID != "" {
		from = behind.ODS + "/" + behind.ID + "\x00"
	}
	for held, err := range v.ScanFrom(AddressesSubject, record.MailboxAddresses, from) {
		if err != nil {
			return nil, err
		}
		a, err := addressTable.Value(held)
		if err != nil {
			return nil, err
		}
		if all = append(all, a); len(all) == maxListed {
			break
		}
	}
	return all, nil
}

// CheckWorkflow checks that the sender may send a workflow and that the recipient may receive it.
func CheckWorkflow(workflow string, from, to Mailbox) error {
	switch {
	case to.Strict && !slices.Contains(to.Receives, workflow) && !slices.Contains(to.Receives, "*"):
		return &Issue{Status: 417, Event: eventSend, Code: "17", Text: "The recipient is not registered for this workflow"}
	case from.Strict && !from.MaySend(workflow):
		return WorkflowNotGranted()
	}
	return nil
}
