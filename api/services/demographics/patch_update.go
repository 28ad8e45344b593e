package demographics

import (
	"errors"
	"fmt"
	"slices"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
)

// update is the state of one PATCH.
type update struct {
	req        PatchRequest
	operations []fhir.PatchOperation
	// tree is modified in place, and before is a copy of the original.
	tree, before *fhir.Value
	// origins maps the original items and address lines in tree to their copies in before. The request supplied all
	// others.
	origins map[*fhir.Value]*fhir.Value
	changes []change
}

// change is a list item that the request added, changed or removed.
type change struct {
	list string
	// path is the item's path for error messages.
	path string
	// before is nil for an added item, after for a removed one.
	before, after *fhir.Value
	// whole means that the request supplied the entire item.
	whole bool
}

// touched reports whether the request changed a field. Only changed fields are validated.
func (c *change) touched(member string) bool {
	return !fhir.Equal(c.before.Get(member), c.after.Get(member))
}

func (c *change) at(member string) string { return c.path + "/" + member }

func baseLists() [6]string {
	return [...]string{"name", "address", "telecom", "contact", "generalPractitioner", "extension"}
}

// run checks and applies the operations, validates the result and normalises it.
func (u *update) run() error {
	if err := u.checkPatientPaths(); err != nil {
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
	if err := u.assignItemIDs(); err != nil {
		return err
	}
	// FHIR forbids empty arrays, objects and strings.
	for _, list := range baseLists() {
		v := u.tree.Get(list)
		if v == nil {
			continue
		}
		dropEmptyMembers(v)
		if len(v.Items) == 0 {
			u.tree.Delete(list)
		}
	}
	return nil
}

// apply applies one operation. An operation that supplies an ID or URL asserts it, and never changes it.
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
	named := u.isNamed(*o)
	if identifiesPart(*o) {
		if err := u.placePart(o, named); err != nil {
			return err
		}
	} else if !named {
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

// isNamed reports whether the request supplies the ID of the item that o changes. After a removal, the index may
// address a different item from the one that checkIdentified saw.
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

// keepKey preserves the ID of an item that is replaced by a value without one.
func (u *update) keepKey(o *fhir.PatchOperation, key string) {
	if o.Op != fhir.PatchReplace || len(o.Path) != 2 || !isObject(o.Value) || o.Value.Get(key) != nil {
		return
	}
	n, _ := o.Path.Index(1)
	if have := u.tree.Get(o.Path[0]).At(n).Get(key); have != nil {
		o.Value.SetFirst(key, have.Clone())
	}
}

// makeList creates the missing list that an operation addresses, so that it behaves as an empty list.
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

// findChanges fills u.changes by comparing the lists with the originals.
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
			if !original { // it may replace an existing item
				id := item.Get(listKey(list)).Str()
				if old := itemWithKey(u.before.Get(list), listKey(list), id); id != "" && old != nil && !kept[old] {
					was, kept[old] = old, true
				}
			}
			if was == nil || !fhir.Equal(was, item) { // Equal treats nil as an empty list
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

// maxNewIDs limits the attempts to generate an unused ID.
const maxNewIDs = 100

// assignItemIDs gives added items an id that no other item of the patient has.
func (u *update) assignItemIDs() error {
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
