package demographics

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
)

// update is one PATCH at work on a decoded Patient.
type update struct {
	req        PatchRequest
	today      time.Time
	operations []fhir.PatchOperation
	// tree is changed in place; before is as it was.
	tree, before *fhir.Value
	// origins tells for the items and the lines of addresses that tree began with what
	// they were: what is not in it came with the request, whole.
	origins map[*fhir.Value]*fhir.Value
	changes []change
}

// change is one item of a base list that the request added, changed or removed.
type change struct {
	list string
	// path is the item's place in the record after the change, as issues name it.
	path string
	// before is nil for an added item, after for a removed one.
	before, after *fhir.Value
	// whole: after came with the request as a whole.
	whole bool
}

// touched reports whether the request gave the member another value. Rules bind
// what a request changes and nothing else (contract 1.9.3).
func (c *change) touched(member string) bool {
	return !fhir.Equal(c.before.Get(member), c.after.Get(member))
}

func (c *change) at(member string) string { return c.path + "/" + member }

func baseLists() [6]string {
	return [...]string{"name", "address", "telecom", "contact", "generalPractitioner", "extension"}
}

// run checks, applies, checks what came of it, and tidies up.
func (u *update) run() error {
	if err := u.checkPatientMay(); err != nil {
		return err
	}
	for _, rule := range [...]func(*fhir.Value, []fhir.PatchOperation) error{
		checkRoots, checkRemovals, checkAdditions, checkIdentified, checkBounds, checkSuppliedIDs,
	} {
		if err := rule(u.tree, u.operations); err != nil {
			return err
		}
	}
	for i := range u.operations {
		if err := u.apply(&u.operations[i]); err != nil {
			return err
		}
	}
	u.findChanges()
	if err := u.checkPatientChanges(); err != nil {
		return err
	}
	if err := u.checkVitals(); err != nil {
		return err
	}
	if err := u.checkItems(); err != nil {
		return err
	}
	if err := u.checkDeath(); err != nil {
		return err
	}
	if err := u.nameItems(); err != nil {
		return err
	}
	// FHIR knows no empty collections and no empty texts (contract 1.8).
	for _, list := range baseLists() {
		v := u.tree.Get(list)
		if v == nil {
			continue
		}
		if dropEmptyMembers(v); len(v.Items) == 0 {
			u.tree.Delete(list)
		}
	}
	return nil
}

// apply applies one operation. An id or url is never changed: an operation that
// supplies one asks whether it is the one there.
func (u *update) apply(o *fhir.PatchOperation) error {
	list := o.Path[0]
	key := listKey(list)
	if id, ok := suppliedID(*o); ok && o.Op != fhir.PatchTest {
		n, _ := o.Path.Index(1)
		if have := u.tree.Get(list).At(n).Get(key); !fhir.Equal(have, id) {
			return unknownItem(list, valueText(id))
		}
		if len(o.Path) == 3 {
			return nil
		}
	}
	if !u.isNamed(*o) {
		return unnamedItem(*o)
	}
	if len(o.Path) == 3 && o.Path[2] == key && key != "" && o.Op == fhir.PatchRemove {
		return issues.InvalidUpdate(key + " cannot be removed from '" + list + "'")
	}
	u.keepKey(o, key)
	u.makeList(o)
	err := o.Apply(u.tree)
	var failed *fhir.PatchError
	if errors.As(err, &failed) {
		return invalidPatch(failed.Reason)
	}
	return err
}

// isNamed reports whether the item that an operation changes is one that the request names. Behind a
// removal another stands at its index than checkIdentified has seen named there.
func (u *update) isNamed(o fhir.PatchOperation) bool {
	if !changesItem(o) {
		return true
	}
	n, _ := o.Path.Index(1)
	have := u.tree.Get(o.Path[0]).At(n).Get(listKey(o.Path[0]))
	return have == nil || slices.ContainsFunc(u.operations, func(by fhir.PatchOperation) bool {
		id, ok := suppliedID(by)
		return ok && by.Path[0] == o.Path[0] && fhir.Equal(id, have)
	})
}

// keepKey: an item that is replaced as a whole, without the id by which another operation
// has named it (checkIdentified), stays the item that it was.
func (u *update) keepKey(o *fhir.PatchOperation, key string) {
	if o.Op != fhir.PatchReplace || len(o.Path) != 2 || !isObject(o.Value) || o.Value.Get(key) != nil {
		return
	}
	n, _ := o.Path.Index(1)
	if have := u.tree.Get(o.Path[0]).At(n).Get(key); have != nil {
		o.Value.SetFirst(key, have.Clone())
	}
}

// makeList: a list that is not there counts as empty, be it a base list that is added to
// or one within an item (contract 1.9.2 (4), (5)).
func (u *update) makeList(o *fhir.PatchOperation) {
	holder, list := u.tree, o.Path[0]
	listed := listKey(list) != "" && o.Op == fhir.PatchAdd
	if len(o.Path) > 3 {
		n, _ := o.Path.Index(1)
		form := shapeOf(list, o.Path[2])
		holder, list, listed = u.tree.Get(list).At(n), o.Path[2], form == textsShape || form == objectsShape
	}
	if listed && isObject(holder) && holder.Get(list) == nil {
		holder.Set(list, fhir.NewArray())
	}
}

// findChanges compares the lists with what they were.
func (u *update) findChanges() {
	for _, list := range baseLists() {
		items := u.tree.Get(list).List()
		kept := map[*fhir.Value]bool{}
		for _, item := range items {
			if was := u.origins[item]; was != nil {
				kept[was] = true
			}
		}
		for i, item := range items {
			was, original := u.origins[item]
			if !original { // it may be another whole one for an item that was there
				id := item.Get(listKey(list)).Str()
				if old := itemWithKey(u.before.Get(list), listKey(list), id); id != "" && old != nil && !kept[old] {
					was, kept[old] = old, true
				}
			}
			if was == nil || !fhir.Equal(was, item) { // nothing equals an empty list
				u.changes = append(u.changes, change{
					list: list, path: indexed(list, i), before: was, after: item, whole: !original,
				})
			}
		}
		for i, was := range u.before.Get(list).List() {
			if !kept[was] {
				u.changes = append(u.changes, change{list: list, path: indexed(list, i), before: was})
			}
		}
	}
}

// maxNewIDs bounds how often NewID is asked for one id.
const maxNewIDs = 100

// nameItems gives added items an id that no other item of the patient has.
func (u *update) nameItems() error {
	taken := map[string]bool{}
	for _, list := range baseLists() {
		for _, item := range u.tree.Get(list).List() {
			taken[item.Get("id").Str()] = true
		}
		for _, item := range u.before.Get(list).List() {
			taken[item.Get("id").Str()] = true
		}
	}
	for _, c := range u.changes {
		if c.before != nil || listKey(c.list) != "id" {
			continue
		}
		id, err := freeID(u.req.NewID, taken)
		if err != nil {
			return err
		}
		taken[id] = true
		c.after.SetFirst("id", fhir.NewString(id))
	}
	return nil
}

func freeID(newID func() string, taken map[string]bool) (string, error) {
	for range maxNewIDs {
		if id := newID(); id != "" && !taken[id] {
			return id, nil
		}
	}
	return "", fmt.Errorf("demographics: no free object id in %d tries", maxNewIDs)
}

func dropEmptyMembers(v *fhir.Value) {
	for _, item := range v.Items {
		dropEmptyMembers(item)
	}
	v.Properties = slices.DeleteFunc(v.Properties, func(p fhir.Property) bool {
		dropEmptyMembers(p.Value)
		return absent(p.Value) || isObject(p.Value) && len(p.Value.Properties) == 0
	})
}
