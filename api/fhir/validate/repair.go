package validate

import (
	"bytes"
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
	"vertebra/api/fhir/xml"
)

// origin describes the check that found a fault.
type origin struct {
	rules Rules
	// kind is the type of the outermost resource.
	kind string
}

// repair holds the state of [Faults.Repair].
type repair struct {
	allowed RuleSet
	// corrected has the first fault of each rule.
	corrected Faults
	// removed marks the values to delete after the walk.
	removed map[*fhir.Value]bool
}

// maxRepairPasses bounds the walks of one repair. Removing a value can empty the object around it, which the next walk
// finds. The longest such chain is Meta.tag.display.
const maxRepairPasses = 3

// Repair returns a copy of the request body in which the faults were found, with every fault of the allowed rules of
// form corrected, and the first corrected fault of each rule. It returns nil if it corrects nothing. The body is a
// resource in JSON or XML, or a JSON Patch of the resource that was checked.
//
// Repair ignores all other faults, so the caller must validate the result like any new request. A write that passes is
// then valid without exception, and a fault that lay beyond the first [MaxFaults] is found.
func (faults Faults) Repair(body []byte, allowed RuleSet) (repaired []byte, corrected Faults) {
	r := &repair{allowed: allowed & FormRules, removed: map[*fhir.Value]bool{}}
	first := slices.IndexFunc(faults, func(f Fault) bool { return f.origin != nil && r.allowed.Has(f.Rule) })
	if first < 0 {
		return nil, nil
	}
	from := faults[first].origin
	parse, write := fhir.ParseJSON, func(v *fhir.Value) ([]byte, error) { return v.JSON(), nil }
	if bytes.HasPrefix(bytes.TrimLeft(body, "\ufeff \t\r\n"), []byte("<")) {
		format := xml.R4
		if from.rules.Release == schema.STU3 {
			format = xml.STU3
		}
		parse, write = format.Parse, format.Write
	}
	root, err := parse(body)
	if err != nil {
		return nil, nil
	}
	for range maxRepairPasses {
		w := (walker{rules: from.rules, repair: r})
		if root.Kind == fhir.KindArray {
			w.patch(from.rules.Release.Resource(from.kind), root)
		} else {
			w.resource(root, scope{})
		}
		if len(r.removed) == 0 {
			break
		}
		r.sweep(root)
		clear(r.removed)
	}
	if repaired, err = write(root); err != nil || r.corrected == nil {
		return nil, nil
	}
	return repaired, r.corrected
}

// sweep deletes the marked values below v, and the lists that held nothing else. It reports whether v must be deleted.
func (r *repair) sweep(v *fhir.Value) bool {
	hadItems := len(v.Items) > 0
	v.Items = slices.DeleteFunc(v.Items, r.sweep)
	v.Properties = slices.DeleteFunc(v.Properties, func(p fhir.Property) bool { return r.sweep(p.Value) })
	return r.removed[v] || hadItems && len(v.Items) == 0
}

// patch visits the objects that a JSON Patch puts into the top-level fields of a resource of type t.
func (w *walker) patch(t *schema.Type, operations *fhir.Value) {
	w.push(t.Name)
	w.steps[0].root = true
	w.scope, w.owner = scope{kind: t, depth: w.depth}, t
	for _, operation := range operations.Items {
		name := strings.TrimSuffix(strings.TrimPrefix(operation.Get("path").Str(), "/"), "/-")
		at, value := t.Find(name, -1), operation.Get("value")
		if at < 0 || value == nil {
			continue
		}
		w.push(name)
		w.steps[w.depth-1].choice = t.Elements[at].Choice() != ""
		for _, item := range append([]*fhir.Value{value}, value.Items...) {
			if len(item.Properties) > 0 {
				w.value(&t.Elements[at], item, false)
			}
		}
		w.pop()
	}
}
