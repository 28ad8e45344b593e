package demographics

import (
	"strconv"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
)

// These checks prevent a client with a stale copy of a record from changing the wrong list item. They compare the
// operations with the record before any is applied.

// listKey returns the field that identifies the items of a top-level list, or "" if member is not such a list.
func listKey(member string) string {
	switch member {
	case "name", "address", "telecom", "contact", "generalPractitioner":
		return "id"
	case "extension":
		return "url"
	}
	return ""
}

// checkRoots rejects changes to read-only or unknown fields, and to a list as a whole.
func checkRoots(_ *fhir.Value, operations []fhir.PatchOperation) error {
	for _, o := range operations {
		root := o.Path[0]
		switch root {
		case "gender", "birthDate", "deceasedDateTime", "multipleBirthInteger":
			continue
		case "resourceType", "id", "identifier", "meta", "managingOrganization":
			if o.Op == fhir.PatchTest {
				continue
			}
		}
		if listKey(root) == "" {
			return issues.InvalidUpdate("Update unsupported for resource - '" + fhir.Truncate(root) + "'")
		}
		if len(o.Path) == 1 && o.Op != fhir.PatchTest {
			return issues.InvalidUpdate("the list '" + root + "' cannot be changed as a whole")
		}
	}
	return nil
}

// checkRemovals requires a test of an item immediately before its removal.
func checkRemovals(_ *fhir.Value, operations []fhir.PatchOperation) error {
	for i, o := range operations {
		if o.Op != fhir.PatchRemove || !isListItem(o.Path) {
			continue
		}
		removal := "removal '" + fhir.Truncate(o.Path.String()) + "' is not immediately preceded by equivalent test - instead it is "
		if i == 0 {
			return issues.InvalidUpdate(removal + "the first item")
		}
		if before := operations[i-1]; !testsItem(before, o.Path) {
			return issues.InvalidUpdate(removal + "preceded by '" + string(before.Op) + " " + fhir.Truncate(before.Path.String()) + "'")
		}
	}
	return nil
}

// isListItem reports whether path addresses an item of a top-level list, or of a nested list of extensions or contact
// points.
func isListItem(path fhir.Pointer) bool {
	if len(path) < 2 {
		return false
	}
	if _, ok := path.Index(len(path) - 1); !ok {
		return false
	}
	list := path[len(path)-2]
	return len(path) == 2 && listKey(list) != "" || list == "extension" || list == "telecom"
}

// testsItem reports whether o tests the item at path, its parent or another part of the same extension, either whole or
// by ID or URL.
func testsItem(o fhir.PatchOperation, path fhir.Pointer) bool {
	if o.Op != fhir.PatchTest {
		return false
	}
	tested := o.Path
	if last := tested[len(tested)-1]; len(tested)%2 == 1 && (last == "id" || last == "url") {
		tested = tested[:len(tested)-1]
	}
	if isPartPath(path) && isPartPath(tested) {
		return tested[1] == path[1]
	}
	within := len(tested) >= 2 && len(tested) <= len(path) && len(tested)%2 == 0
	return within && tested.String() == path[:len(tested)].String()
}

// checkAdditions requires new items to be appended, and leaves their IDs to the server.
func checkAdditions(_ *fhir.Value, operations []fhir.PatchOperation) error {
	for _, o := range operations {
		if o.Op != fhir.PatchAdd || len(o.Path) != 2 || listKey(o.Path[0]) == "" {
			continue
		}
		if o.Path[1] != "-" {
			return issues.InvalidUpdate("add to list '" + o.Path[0] + "' must use '/" + o.Path[0] + "/-'")
		}
		if o.Value.Kind != fhir.KindObject {
			return issues.InvalidValue(valueText(o.Value), o.Path[0])
		}
		if o.Value.Get("id") != nil {
			return issues.InvalidUpdate("an id cannot be supplied when adding to '" + o.Path[0] + "'")
		}
	}
	return nil
}

// checkIdentified requires the request to supply the ID or URL of each item that it changes.
func checkIdentified(_ *fhir.Value, operations []fhir.PatchOperation) error {
	named := map[string]bool{}
	for _, o := range operations {
		if _, ok := suppliedID(o); ok {
			named[o.Path[:2].String()] = true
		}
	}
	for _, o := range operations {
		if changesItem(o) && !identifiesPart(o) && !named[o.Path[:2].String()] {
			return unnamedItem(o)
		}
	}
	return nil
}

func unnamedItem(o fhir.PatchOperation) error {
	return issues.InvalidUpdate("no id or url found for path with root " + fhir.Truncate(o.Path[:2].String()))
}

// changesItem reports whether o modifies or replaces an item of a top-level list. checkRemovals covers removals.
func changesItem(o fhir.PatchOperation) bool {
	return touchesItem(o) && o.Op != fhir.PatchTest && (o.Op != fhir.PatchRemove || len(o.Path) > 2)
}

// touchesItem reports whether o addresses an item of a top-level list by index.
func touchesItem(o fhir.PatchOperation) bool {
	if len(o.Path) < 2 || listKey(o.Path[0]) == "" {
		return false
	}
	return o.Path[1] != "-"
}

// suppliedID returns the ID or URL that an operation supplies for its item.
func suppliedID(o fhir.PatchOperation) (*fhir.Value, bool) {
	if !touchesItem(o) || o.Op == fhir.PatchRemove {
		return nil, false
	}
	key := listKey(o.Path[0])
	switch {
	case len(o.Path) == 2:
		id := o.Value.Get(key)
		return id, id != nil
	case len(o.Path) == 3 && o.Path[2] == key:
		return o.Value, true
	}
	return nil, false
}

// checkBounds tracks the lengths of the lists through the operations, and rejects an index that would be out of range.
// The public API reports this before an unknown ID.
func checkBounds(tree *fhir.Value, operations []fhir.PatchOperation) error {
	lengths := map[string]int{}
	for _, o := range operations {
		if len(o.Path) < 2 || listKey(o.Path[0]) == "" {
			continue
		}
		list := o.Path[0]
		length, seen := lengths[list]
		if !seen {
			length = len(tree.Get(list).List())
		}
		n, ok := o.Path.Index(1)
		switch {
		case o.Path[1] == "-" && o.Op == fhir.PatchAdd && len(o.Path) == 2:
			length++
		case !ok:
			return invalidPatch("'" + fhir.Truncate(o.Path[1]) + "' is not a valid sequence index")
		case n >= length:
			return invalidPatch("index '" + strconv.Itoa(n) + "' is out of bounds")
		case o.Op == fhir.PatchRemove && len(o.Path) == 2:
			length--
		}
		lengths[list] = length
	}
	return nil
}

// checkSuppliedIDs checks that each supplied ID exists. Its index is checked when the operation is applied.
func checkSuppliedIDs(tree *fhir.Value, operations []fhir.PatchOperation) error {
	for _, o := range operations {
		id, ok := suppliedID(o)
		list := o.Path[0]
		if !ok || list == "extension" && o.Op == fhir.PatchTest || itemWithKey(tree.Get(list), listKey(list), valueText(id)) != nil {
			continue
		}
		if member := replacedArray(operations, o.Path); member != "" {
			return invalidPatch("can't replace non-existent object '" + fhir.Truncate(member) + "'")
		}
		return unknownItem(list, valueText(id))
	}
	return nil
}

// replacedArray returns the field of the item at path that an operation replaces with an array, or "". For an unknown
// ID, the public API reports that field as missing instead.
func replacedArray(operations []fhir.PatchOperation, path fhir.Pointer) string {
	for _, o := range operations {
		if o.Op == fhir.PatchReplace && len(o.Path) == 3 && o.Value.Kind == fhir.KindArray &&
			o.Path[0] == path[0] && o.Path[1] == path[1] {
			return o.Path[2]
		}
	}
	return ""
}

func itemWithKey(list *fhir.Value, key, value string) *fhir.Value {
	for _, item := range list.List() {
		if have := item.Get(key); have != nil && have.Str() == value {
			return item
		}
	}
	return nil
}

func unknownItem(list, id string) error {
	what := "object id"
	if list == "extension" {
		what = "url"
	}
	return issues.InvalidUpdate("no '" + list + "' resources with " + what + " '" + fhir.Truncate(id) + "'")
}

func invalidPatch(reason string) error {
	return issues.InvalidUpdate("Invalid patch - " + strings.TrimSpace(reason))
}
