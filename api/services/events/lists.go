package events

import (
	"crypto/sha256"
	"encoding/base64"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// A list separates the patients that an application follows from its subscriptions. A membership is a small record under
// the NHS number that was added, so no node keeps any in memory, and it stays with that number after an unmerge.
// It becomes stale when its list is deleted; see ownedLists.

const (
	// listAttribute is the attribute of the condition that names a list, and byList the rule of its indexKey.
	listAttribute, byList = "list", "list"
	// listNameAdvice is the error text for an invalid name.
	listNameAdvice = "Please provide a name of 1 to 40 letters, digits and hyphens"
	// maxRemoved limits the stale memberships that one transaction deletes.
	maxRemoved = 100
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

// ownerID identifies an application in the IDs of its lists. It is a hash, because an application's ID can be long.
func ownerID(application string) string {
	sum := sha256.Sum256([]byte(application))
	return base64.RawURLEncoding.EncodeToString(sum[:12])
}

// listID identifies an application's list, in any generation.
func listID(application, name string) string { return ownerID(application) + "/" + name }

// Membership names an NHS number on an application's list.
type Membership struct {
	Number fhir.Number
	List   PatientList
	// Generation is the generation of the list that Add stores.
	Generation uint64
	// If set, Deleted lets Add remove the number's memberships of deleted lists.
	Deleted *DeletedLists
}

// ParseMembership parses the path of a request about a patient on a list.
func ParseMembership(application, name, number string) (Membership, error) {
	n, isNumber := fhir.ParseNumber(number)
	var f faults
	f.check(IsListName(name), "name", listNameAdvice)
	f.check(isNumber, "nhsNumber", "Please provide a valid NHS number")
	return Membership{Number: n, List: PatientList{application, name}}, f.err()
}

// Key returns the key of the membership under one of the patient's numbers.
func (m Membership) Key(under fhir.Number) record.Key {
	id := listID(m.List.application, m.List.name)
	return record.Key{Subject: record.Subject(under), Table: record.PatientLists, Rest: id}
}

// Stored reports whether the membership is stored under a number, and for which generation of the list.
func (m Membership) Stored(r record.Reader, under fhir.Number) (generation uint64, found bool, _ error) {
	rec, found, err := r.Get(m.Key(under))
	return generationOf(rec), found, err
}

// Add stores the membership, unless it exists. It stores nothing about an erased person.
func (m Membership) Add(tx *txn.Tx) error {
	stored, found, err := m.Stored(tx, m.Number)
	if err != nil {
		return err
	}
	if found && stored >= m.Generation { // a request that a deletion has overtaken must not undo a later one
		return nil
	}
	erased, err := people.IsErased(tx, m.Number)
	if err != nil {
		return err
	}
	if erased {
		return nil
	}
	w := record.Write{Key: m.Key(m.Number)}
	if m.Generation > 0 {
		w.Body = strconv.AppendUint(nil, m.Generation, 10)
	}
	tx.Put(w)
	return m.removeStale(tx, w.Key)
}

// removeStale deletes up to maxRemoved memberships of deleted lists, whichever applications had them. It leaves added
// alone.
//
// Later pass: the next addition removes what this one misses.
func (m Membership) removeStale(tx *txn.Tx, added record.Key) error {
	all, err := membershipsOf(tx.Untracked(), added.Subject)
	if err != nil {
		return err
	}
	stale := slices.DeleteFunc(all, func(s storedMembership) bool { return s.list == added.Rest || !m.Deleted.has(s) })
	for _, s := range stale[:min(len(stale), maxRemoved)] {
		tx.Delete(record.Key{Subject: added.Subject, Table: added.Table, Rest: s.list})
	}
	return nil
}

// Remove deletes the membership under the transaction's number, if it exists.
func (m Membership) Remove(tx *txn.Tx) error {
	if key := m.Key(fhir.Number(tx.Subject())); tx.Version(key) != 0 {
		tx.Delete(key)
	}
	return nil
}

// storedMembership is a membership of the list with an ID and a generation, which may have been deleted.
type storedMembership struct {
	list       string
	generation uint64
}

// generationOf decodes a membership, whose body is empty for generation 0.
func generationOf(rec record.Record) uint64 {
	if len(rec.Body) == 0 {
		return 0
	}
	generation, _ := strconv.ParseUint(string(rec.Body), 10, 64) // Add has formatted it
	return generation
}

// membershipsOf returns the memberships that are stored under an NHS number.
func membershipsOf(r record.Reader, number record.Subject) (all []storedMembership, _ error) {
	for rec, err := range r.Scan(number, record.PatientLists) {
		if err != nil {
			return nil, err
		}
		all = append(all, storedMembership{strings.Clone(rec.Key.Rest), generationOf(rec)})
	}
	return all, nil
}
