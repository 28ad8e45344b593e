package events

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"vertebra/api/fhir"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// maxLists limits the lists of one application.
const maxLists = 100

// ownedLists is the record of an application's lists, in the control group.
//
// Memberships lie in every shard, so deleting a list only changes this record. A list's generation is the number of
// deletions before its creation, and each membership has the generation of its list.
type ownedLists struct {
	// Owner is the application's ownerID.
	Owner     string `json:"owner"`
	Deletions uint64 `json:"deletions"`
	// Generations has the generation of each list, by its name.
	Generations map[string]uint64 `json:"lists"`
}

// isDeleted reports whether the list with a name and a generation has been deleted. An outdated record may overlook a
// deletion, but never takes a list that was created later for a deleted one.
func (o ownedLists) isDeleted(name string, generation uint64) bool {
	current, exists := o.Generations[name]
	return generation < o.Deletions && (!exists || current != generation)
}

// ownedListsTable stores the record as an array of names until the first deletion, which is all that Release10 reads.
var ownedListsTable = txn.Table[ownedLists]{ID: record.PatientLists, Encode: encodeOwnedLists, Decode: decodeOwnedLists}

func encodeOwnedLists(o ownedLists, w *record.Write) (err error) {
	if o.Deletions == 0 {
		w.Body, err = json.Marshal(slices.Sorted(maps.Keys(o.Generations)))
	} else {
		w.Body, err = json.Marshal(o)
	}
	return err
}

func decodeOwnedLists(rec record.Record) (ownedLists, error) {
	if !bytes.HasPrefix(rec.Body, []byte("[")) {
		return txn.DecodeJSON[ownedLists](rec)
	}
	names, err := txn.DecodeJSON[[]string](rec)
	o := ownedLists{Generations: make(map[string]uint64, len(names))}
	for _, name := range names {
		o.Generations[name] = 0
	}
	return o, err
}

// ListsKey returns the key of the record of an application's lists.
func ListsKey(application string) record.Key {
	return ownedListsTable.Key(ownerSubject("lists", application), "")
}

// PatientList names one of an application's lists.
type PatientList struct{ application, name string }

// ParseList parses the path of a request about a whole list.
func ParseList(application, name string) (PatientList, error) {
	var f faults
	f.check(IsListName(name), "name", listNameAdvice)
	return PatientList{application, name}, f.err()
}

// Subject returns the subject that Generation, IsDeleted, Create and Delete need.
func (l PatientList) Subject() record.Subject { return ListsKey(l.application).Subject }

// Generation returns the list's generation, and whether the list exists.
func (l PatientList) Generation(r record.Reader) (generation uint64, exists bool, _ error) {
	o, _, err := ownedListsTable.Get(r, ListsKey(l.application))
	generation, exists = o.Generations[l.name]
	return generation, exists, err
}

// IsDeleted reports whether a generation of the list has been deleted.
func (l PatientList) IsDeleted(r record.Reader, generation uint64) (bool, error) {
	o, _, err := ownedListsTable.Get(r, ListsKey(l.application))
	return o.isDeleted(l.name, generation), err
}

// Create creates the list unless it exists, and returns its generation.
func (l PatientList) Create(tx *txn.Tx) (uint64, error) {
	key := ListsKey(l.application)
	o, _, err := ownedListsTable.Get(tx, key)
	if err != nil {
		return 0, err
	}
	if generation, exists := o.Generations[l.name]; exists {
		return generation, nil
	}
	if len(o.Generations) >= maxLists {
		return 0, tooManyLists()
	}
	if o.Generations == nil {
		o.Generations = map[string]uint64{}
	}
	o.Generations[l.name] = o.Deletions
	ownedListsTable.Put(tx, key, o)
	return o.Deletions, nil
}

// tooManyLists returns the error for maxLists. The national API has no lists, so its body is an OperationOutcome.
func tooManyLists() error {
	text := fmt.Sprintf("An application may have at most %d lists", maxLists)
	issue := fhir.Object("severity", "error", "code", "too-costly", "diagnostics", text)
	return &SignalError{Status: 422, body: fhir.Object("resourceType", "OperationOutcome", "issue", fhir.Array(issue))}
}

// Delete deletes the list. It counts a deletion even if there is no such list, so that the request's outcome is stored. It
// needs versions.Release11.
func (l PatientList) Delete(tx *txn.Tx) error {
	o, _, err := ownedListsTable.Get(tx, ListsKey(l.application))
	if err != nil {
		return err
	}
	delete(o.Generations, l.name)
	o.putAfterDeletion(tx, l.application)
	return nil
}

// DeleteAllLists deletes an application's lists, and reports whether it had any. It needs versions.Release11, and the
// subject of ListsKey.
func DeleteAllLists(tx *txn.Tx, application string) (bool, error) {
	o, _, err := ownedListsTable.Get(tx, ListsKey(application))
	if err != nil {
		return false, err
	}
	if len(o.Generations) == 0 {
		return false, nil
	}
	clear(o.Generations)
	o.putAfterDeletion(tx, application)
	return true, nil
}

// putAfterDeletion counts a deletion and stores the record. That outlives the last list, so that no generation is used again.
func (o ownedLists) putAfterDeletion(tx *txn.Tx, application string) {
	o.Owner = ownerID(application)
	o.Deletions++
	ownedListsTable.Put(tx, ListsKey(application), o)
}

// DeletedLists mirrors the records of the applications that have deleted a list. It implements mirror.Mirror and
// jobapi.TableCache, and is safe for concurrent use. In a nil or zero value, no list is deleted.
type DeletedLists struct {
	mu      sync.RWMutex
	byOwner map[string]ownedLists
	// owners has the keys of byOwner, by the subjects of their records.
	owners map[record.Subject]string
}

// Reset empties the mirror.
func (d *DeletedLists) Reset() {
	d.mu.Lock()
	defer d.mu.Unlock()
	clear(d.byOwner)
	clear(d.owners)
}

// Put applies a write to the table. A corrupt body counts as a deletion, which only the sandbox's reset makes.
func (d *DeletedLists) Put(key record.Key, body []byte) {
	o, err := decodeOwnedLists(record.Record{Key: key, Body: body})
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.byOwner, d.owners[key.Subject])
	delete(d.owners, key.Subject)
	if err != nil || o.Deletions == 0 {
		return
	}
	if d.byOwner == nil {
		d.byOwner, d.owners = map[string]ownedLists{}, map[record.Subject]string{}
	}
	d.byOwner[o.Owner], d.owners[key.Subject] = o, o.Owner
}

// has reports whether a membership belongs to a deleted list.
func (d *DeletedLists) has(m storedMembership) bool {
	if d == nil {
		return false
	}
	owner, name, _ := strings.Cut(m.list, "/")
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.byOwner[owner].isDeleted(name, m.generation)
}
