package validate

import (
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
)

// maxSteps bounds the length of a path. A parsed value never reaches it, but a response that wraps one may be deeper
// than fhir.MaxDepth.
const maxSteps = 2 * fhir.MaxDepth

// walker holds the state of one check.
//
// The methods resource, object, field and value call each other as they descend. Each records its position in steps,
// so that a path can be formatted when a fault is found. This file checks structure; primitive.go checks formats, and
// meaning.go checks references, NHS numbers, periods and amounts. form.go picks out the faults of form.
type walker struct {
	rules  Rules
	faults Faults
	person person
	scope  scope
	// parent is the object whose field the walker is visiting, and owner is its type.
	parent *fhir.Value
	owner  *schema.Type
	// If set, repair makes the walker correct faults of form, and ignore all others.
	repair *repair
	steps  [maxSteps + 2]step
	depth  int
}

// scope describes the resource that the walker is in.
type scope struct {
	// kind and resource are the innermost resource, and depth is the walker's depth at its top level.
	kind     *schema.Type
	resource *fhir.Value
	depth    int
	// isContained is true in a contained resource.
	isContained bool
	// contained finds the targets of local references, and entries those of the nearest Bundle. Either may be nil.
	contained, entries *targets
}

func (w *walker) push(name string) {
	w.steps[w.depth] = step{name: name, index: -1}
	w.depth++
}

func (w *walker) pop() { w.depth-- }

func (w *walker) full() bool { return len(w.faults) >= MaxFaults }

// report records a fault at the current position or, if name is not empty, at that field of the current object.
func (w *walker) report(rule Rule, name string, missing bool, reason string) {
	if w.repair == nil && !w.full() {
		w.faults = append(w.faults, w.fault(rule, name, missing, reason))
	}
}

// fault returns the fault that report records.
func (w *walker) fault(rule Rule, name string, missing bool, reason string) Fault {
	within, path := formatPath(w.steps[:w.depth])
	if path == "" {
		path = "Resource"
	}
	f := Fault{Rule: rule, Path: path, Within: within, Missing: missing, Reason: reason}
	if rule == UnknownField {
		f.Object = path
	}
	if name != "" {
		f.Path += "." + name
	}
	return f
}

// invalid records that the value at the current position is invalid.
func (w *walker) invalid(rule Rule, reason string) { w.report(rule, "", false, reason) }

// resource checks a resource of any type. s has what the resource inherits from the one around it.
func (w *walker) resource(v *fhir.Value, s scope) {
	if v == nil || v.Kind != fhir.KindObject {
		w.invalid(WrongType, "must be an object")
		return
	}
	name := v.Get("resourceType")
	t := w.rules.Release.Resource(name.Str())
	switch {
	case name == nil:
		w.report(WrongType, "resourceType", true, "is missing")
		return
	case t == nil:
		w.report(WrongType, "resourceType", false, "is not a resource type of FHIR "+w.rules.Release.Name)
		return
	}
	outer, depth := w.scope, w.depth
	if !s.isContained {
		w.push(t.Name)
		w.steps[depth].root = true
		s.contained = newTargets(v.Get("contained"), "id")
	}
	if t.Name == "Bundle" {
		s.entries = newTargets(v.Get("entry"), "fullUrl")
	}
	s.kind, s.resource, s.depth = t, v, w.depth
	w.scope = s
	w.object(t, v)
	w.scope, w.depth = outer, depth
}

// object checks the fields of an object of type t.
func (w *walker) object(t *schema.Type, v *fhir.Value) {
	var present uint64   // one bit for each slot
	var forms [64]uint16 // for each slot, one more than the index of the element that filled it
	last := -1
	for _, p := range v.Properties {
		if w.full() {
			return
		}
		if t.Resource && p.Name == "resourceType" || w.rules.EmptyStrings && isBlank(p.Value, w.depth) {
			continue
		}
		at, isExtras := findField(t, p.Name, last)
		if at < 0 {
			w.unknown(t, p.Name)
			continue
		}
		last = at
		e := &t.Elements[at]
		w.push(p.Name)
		w.steps[w.depth-1].choice, w.parent, w.owner = e.Choice() != "", v, t
		if form := forms[e.Slot]; form != 0 && form != uint16(at+1) {
			w.invalid(WrongType, "is a second form of "+e.Choice()+"[x], which can have only one")
		}
		forms[e.Slot] = uint16(at + 1)
		if w.field(e, v, p.Value, isExtras) {
			present |= 1 << e.Slot
		}
		w.pop()
	}
	if absent := t.Mandatory &^ present; absent != 0 {
		w.missing(t, v, absent)
	}
}

// findField returns the index of the element of t that a JSON field belongs to, or -1. isExtras is true for a field
// such as "_given", which holds the id and the extensions of a primitive. last is a hint; see schema.Type.Find.
func findField(t *schema.Type, field string, last int) (at int, isExtras bool) {
	name, isExtras := strings.CutPrefix(field, "_")
	at = t.Find(name, last)
	if at >= 0 && isExtras && (!t.Elements[at].Kind.IsPrimitive() || t.IsAttribute(name)) {
		return -1, true
	}
	return at, isExtras
}

// siblingName returns "_given" for "given", and the reverse.
func siblingName(name string) string {
	if plain, isExtras := strings.CutPrefix(name, "_"); isExtras {
		return plain
	}
	return "_" + name
}

// unknown reports a field that the type t does not define.
func (w *walker) unknown(t *schema.Type, name string) {
	if isQuotable(name) {
		w.report(UnknownField, name, false, "is not a field of "+t.Name)
	} else {
		w.invalid(UnknownField, "has a field that "+t.Name+" does not define")
	}
}

// missing reports the mandatory fields in the given slots, unless the service makes them optional.
func (w *walker) missing(t *schema.Type, v *fhir.Value, slots uint64) {
	for i := range t.Elements {
		e := &t.Elements[i]
		if slots&(1<<e.Slot) == 0 {
			continue
		}
		slots &^= 1 << e.Slot
		name := e.Name
		if e.Choice() != "" {
			name = e.Choice() + "[x]"
		}
		if !w.rules.Incomplete && !selects(w.rules.Optional, t, name, v) {
			w.absent(t, v, name)
		}
	}
}

// field checks the value v of one field of parent, and reports whether the field counts as present. If isExtras is
// true, v holds the id and the extensions of a primitive.
func (w *walker) field(e *schema.Element, parent, v *fhir.Value, isExtras bool) (present bool) {
	switch {
	case v.Kind == fhir.KindNull:
		w.empty(v, "must not be null")
	case v.Kind == fhir.KindArray && !e.Repeats:
		w.invalid(WrongType, "must be a single value, not a list")
	case v.Kind != fhir.KindArray && e.Repeats:
		w.invalid(WrongType, "must be a list")
	case !e.Repeats:
		w.value(e, v, isExtras)
	default:
		w.list(e, parent, v, isExtras)
		return len(v.Items) > 0
	}
	return true
}

// list checks the items of a repeating field. A list of primitives and the list of their extensions are aligned by
// null, so an item may be null where the other list has a value.
func (w *walker) list(e *schema.Element, parent, v *fhir.Value, isExtras bool) {
	at := &w.steps[w.depth-1]
	var sibling *fhir.Value
	owner := w.owner
	for i, item := range v.Items {
		if w.full() {
			return
		}
		at.index, w.parent, w.owner = int32(i), parent, owner
		switch {
		case w.rules.EmptyStrings && isBlank(item, w.depth):
		case item.Kind != fhir.KindNull:
			w.value(e, item, isExtras)
		default:
			if sibling == nil && e.Kind.IsPrimitive() {
				sibling = parent.Get(siblingName(at.name))
			}
			if other := sibling.At(i); other == nil || other.Kind == fhir.KindNull {
				w.empty(item, "must not be null")
			}
		}
	}
}

// value checks one value of the element e.
func (w *walker) value(e *schema.Element, v *fhir.Value, isExtras bool) {
	switch {
	case !isExtras && e.Kind != schema.Complex && e.Kind != schema.Resource:
		w.primitive(e, v)
	case v.Kind != fhir.KindObject:
		w.invalid(WrongType, "must be an object")
	case len(v.Properties) == 0:
		w.empty(v, "must not be empty")
	case w.depth >= maxSteps:
		w.invalid(WrongType, "is nested too deeply")
	case isExtras:
		w.object(w.rules.Release.PrimitiveExtras(), v)
	case e.Name == "contained":
		w.resource(v, scope{isContained: true, contained: w.scope.contained, entries: w.scope.entries})
	case e.Kind == schema.Resource:
		w.resource(v, scope{entries: w.scope.entries})
	default:
		t, before := w.rules.Release.TypeOf(e), len(w.faults)
		w.object(t, v)
		if len(w.faults) == before {
			w.meaning(e, t, v)
		}
	}
}

// isBlank reports whether v is an empty string, or a list or object that contains nothing but empty strings.
func isBlank(v *fhir.Value, depth int) bool {
	switch {
	case v.Kind == fhir.KindString:
		return v.Text == ""
	case len(v.Items)+len(v.Properties) == 0 || depth > maxSteps:
		return false
	}
	return !slices.ContainsFunc(v.Items, func(item *fhir.Value) bool { return !isBlank(item, depth+1) }) &&
		!slices.ContainsFunc(v.Properties, func(p fhir.Property) bool { return !isBlank(p.Value, depth+1) })
}
