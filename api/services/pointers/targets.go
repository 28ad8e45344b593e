package pointers

import (
	"fmt"
	"slices"

	"vertebra/api/framework/alias"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// unknownTargetError means that the patient lacks a target. The placement must look it up, because the client's error
// depends on whether another patient has it.
type unknownTargetError struct{ id ID }

// Error implements error.
func (*unknownTargetError) Error() string { return "pointers: target is not this person's" }

// targets are the pointers that a draft replaces.
type targets struct {
	// replaced lists the patient's pointers to delete, without duplicates.
	replaced []storedPointer
	// elsewhere lists the targets that the patient lacks, if the requester may ignore that.
	elsewhere []ID
	// any is set if some entry has the code "replaces".
	any bool
}

// targets validates relatesTo. known records which of the missing targets another patient has.
func (d Draft) targets(r record.Reader, q Requester, known map[ID]bool) (t targets, err error) {
	for i, related := range d.relations {
		id := ID(related.target)
		p, found, err := d.target(r, id, q, fmt.Sprintf("relatesTo[%d].target.identifier.value", i), known)
		if err != nil {
			return targets{}, err
		}
		t.any = t.any || related.code == "replaces"
		if _, valid := ParseID(related.target); !valid {
			continue // a malformed ID has no pointer
		}
		switch {
		case related.code != "replaces":
		case !found && d.merged[id].kind != "": // a supersedeStep deletes it
		case !found && !q.IgnoreMissing:
		case !found:
			t.elsewhere = append(t.elsewhere, id)
		case !slices.ContainsFunc(t.replaced, func(p storedPointer) bool { return p.record.Key.Rest == string(id) }):
			t.replaced = append(t.replaced, p)
		}
	}
	return t, nil
}

func (t targets) result() result {
	if t.any {
		return superseded
	}
	return created
}

// target validates one entry of relatesTo, and returns its pointer.
func (d Draft) target(r record.Reader, id ID, q Requester, at string, known map[ID]bool) (p storedPointer, found bool, err error) {
	switch {
	case id == "":
		return p, false, badRequest("No identifier value provided for relatesTo target", at)
	case id.Producer() != q.Organisation():
		return p, false, badRequest("The relatesTo target identifier value does not include the expected ODS code for this organisation", at)
	}
	if _, valid := ParseID(string(id)); valid {
		p, found, err = load(r, d.Person, id)
	} else {
		known = map[ID]bool{id: false} // no pointer has such an id
	}
	if err != nil || q.IgnoreMissing {
		return p, found, err
	}
	elsewhere, looked := known[id]
	kind := p.kind
	if !found {
		kind = d.merged[id].kind
	}
	if kind == "" && d.yields {
		// A queue that is sent again names targets that are gone, and must get the same responses as if they were not.
		own, inUse, err := load(r, d.Person, d.ID)
		if err != nil {
			return p, false, err
		}
		if inUse && own.names(id, "") {
			return p, false, idInUse()
		}
	}
	switch {
	case kind == d.kind:
	case kind != "":
		return p, false, badRequest("The relatesTo target document type does not match the type in the request", at)
	case !looked:
		return p, false, &unknownTargetError{id}
	case d.isOutdated && !elsewhere: // an earlier sending has replaced it
	case elsewhere:
		return p, false, badRequest("The relatesTo target document NHS number does not match the NHS number in the request", at)
	default:
		return p, false, badRequest("The relatesTo target document does not exist", at)
	}
	return p, found, nil
}

// remove deletes a pointer, and its alias if that is in the same slot.
func remove(tx *txn.Tx, p storedPointer) error {
	id := ID(p.record.Key.Rest)
	tx.Delete(p.record.Key)
	if !id.name().InSlotOf(p.record.Key.Subject) {
		return nil
	}
	return alias.Remove(tx, id.name(), p.attempt)
}
