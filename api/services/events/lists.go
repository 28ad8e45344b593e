package events

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// A list separates the patients that an application follows from its subscriptions. A membership is an empty record under
// the NHS number that was added, so no node keeps any in memory, and it stays with that number after an unmerge.

const (
	// listAttribute is the attribute of the condition that names a list, and byList the rule of its indexKey.
	listAttribute, byList = "list", "list"
	// maxLists limits the lists of one application, and those that one NHS number is on.
	maxLists = 100
)

var listName = regexp.MustCompile(`^[A-Za-z0-9-]{1,40}$`)

// IsListName reports whether a list can have the name.
func IsListName(name string) bool { return listName.MatchString(name) }

// list returns the name in the filter's first condition on a list, or "".
func (f Filter) list() string {
	for _, t := range f.Terms {
		if t.Attribute == listAttribute {
			return t.Value
		}
	}
	return ""
}

// listID identifies an application's list. It starts with a hash, because an application's ID can be long.
func listID(application, name string) string {
	sum := sha256.Sum256([]byte(application))
	return base64.RawURLEncoding.EncodeToString(sum[:12]) + "/" + name
}

// Membership names an NHS number on an application's list.
type Membership struct {
	Number            fhir.Number
	application, name string
}

// ParseMembership parses the path of a request about a list.
func ParseMembership(application, name, number string) (Membership, error) {
	n, isNumber := fhir.ParseNumber(number)
	var f faults
	f.check(IsListName(name), "name", "Please provide a name of 1 to 40 letters, digits and hyphens")
	f.check(isNumber, "nhsNumber", "Please provide a valid NHS number")
	return Membership{n, application, name}, f.err()
}

// Key returns the key of the membership under one of the patient's numbers.
func (m Membership) Key(under fhir.Number) record.Key {
	return record.Key{Subject: record.Subject(under), Table: record.PatientLists, Rest: listID(m.application, m.name)}
}

// listNames holds the names of each application's lists, in the control group.
var listNames = txn.Table[[]string]{ID: record.PatientLists}

// NamesKey returns the key of the names of the application's lists.
func (m Membership) NamesKey() record.Key {
	return listNames.Key(ownerSubject("lists", m.application), "")
}

// ListExists reports whether the application has the list. r must be a view of NamesKey.
func (m Membership) ListExists(r record.Reader) (bool, error) {
	names, _, err := listNames.Get(r, m.NamesKey())
	return slices.Contains(names, m.name), err
}

// CreateList adds the list to those of the application, unless it exists.
func (m Membership) CreateList(tx *txn.Tx) error {
	names, _, err := listNames.Get(tx, m.NamesKey())
	switch {
	case err != nil:
		return err
	case slices.Contains(names, m.name):
		return nil
	case len(names) >= maxLists:
		return tooManyLists("An application may have")
	}
	listNames.Put(tx, m.NamesKey(), append(names, m.name))
	return nil
}

// tooManyLists returns the error for either limit. The national API has no lists, so its body is an OperationOutcome.
func tooManyLists(who string) error {
	issue := fhir.Object("severity", "error", "code", "too-costly", "diagnostics", fmt.Sprintf("%s at most %d lists", who, maxLists))
	return &SignalError{Status: 422, body: fhir.Object("resourceType", "OperationOutcome", "issue", fhir.Array(issue))}
}

// Add stores the membership, unless it exists. It stores nothing about an erased person.
//
// Harmless: the requests that are in flight together may exceed the limit.
func (m Membership) Add(tx *txn.Tx) error {
	key := m.Key(m.Number)
	if tx.Version(key) != 0 {
		return nil
	}
	erased, err := people.IsErased(tx, m.Number)
	if err != nil {
		return err
	}
	if erased {
		return nil
	}
	lists, err := listsOf(tx.Untracked(), key.Subject)
	if err != nil {
		return err
	}
	if len(lists) >= maxLists {
		return tooManyLists("A patient may be on")
	}
	tx.Put(record.Write{Key: key})
	return nil
}

// Remove deletes the membership under the transaction's number, if it exists.
func (m Membership) Remove(tx *txn.Tx) error {
	if key := m.Key(fhir.Number(tx.Subject())); tx.Version(key) != 0 {
		tx.Delete(key)
	}
	return nil
}

// listsOf returns the IDs of the lists that an NHS number is on.
func listsOf(r record.Reader, number record.Subject) (ids []string, _ error) {
	for rec, err := range r.Scan(number, record.PatientLists) {
		if err != nil {
			return nil, err
		}
		ids = append(ids, strings.Clone(rec.Key.Rest))
	}
	return ids, nil
}
