package xml

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
)

// Write returns a resource as XML, with its elements in schema order. It omits empty values, which FHIR XML cannot
// represent. Any error is a *fhir.SyntaxError without a meaningful Offset.
func (v Version) Write(resource *fhir.Value) ([]byte, error) {
	w := writer{version: v, extras: v.release.PrimitiveExtras()}
	if e := w.resource(resource, ` xmlns="`+fhirSpace+`"`); e != nil {
		return nil, e
	}
	return w.out, nil
}

// writer writes one document.
type writer struct {
	version Version
	// extras is the type of a primitive's id and extensions.
	extras *schema.Type
	out    []byte
}

func syntaxError(reason string) *fhir.SyntaxError { return &fhir.SyntaxError{Reason: reason} }

// resource writes a resource as an element named after its type. declared holds preformatted attributes.
func (w *writer) resource(v *fhir.Value, declared string) *fhir.SyntaxError {
	name := v.Get("resourceType").Str()
	d := w.version.release.Resource(name)
	if d == nil {
		return prependPath("resourceType", syntaxError("no resource of FHIR"))
	}
	w.out = append(append(append(w.out, '<'), name...), declared...)
	return w.object(d, v, name)
}

// member is a field to be written: its schema position, its value, and a primitive's id and extensions.
type member struct {
	place         int
	value, extras *fhir.Value
}

// members returns an object's elements and attributes in schema order.
func (w *writer) members(d *schema.Type, v *fhir.Value) (members []member, e *fhir.SyntaxError) {
	if v.Kind != fhir.KindObject {
		return nil, syntaxError("must be an object")
	}
	last := -1
	for _, p := range v.Properties {
		if d.Resource && p.Name == "resourceType" {
			continue
		}
		name, beside := strings.CutPrefix(p.Name, "_")
		last = d.Find(name, last)
		if last < 0 || beside && (!d.Elements[last].Kind.IsPrimitive() || d.IsAttribute(name)) {
			return nil, prependPath(fhir.Truncate(p.Name), syntaxError("no element of "+d.Name))
		}
		i := slices.IndexFunc(members, func(m member) bool { return m.place == last })
		if i < 0 {
			i, members = len(members), append(members, member{place: last})
		}
		if beside {
			members[i].extras = p.Value
		} else {
			members[i].value = p.Value
		}
	}
	slices.SortFunc(members, func(a, b member) int { return cmp.Compare(a.place, b.place) })
	return members, nil
}

// object completes a complex element whose start tag is still open.
func (w *writer) object(d *schema.Type, v *fhir.Value, name string) *fhir.SyntaxError {
	members, e := w.members(d, v)
	if e != nil {
		return e
	}
	for _, m := range members {
		if attribute := &d.Elements[m.place]; d.IsAttribute(attribute.Name) {
			if e := w.value(attribute, attribute.Name, m.value); e != nil {
				return prependPath(attribute.Name, e)
			}
		}
	}
	open := len(w.out)
	w.out = append(w.out, '>')
	for _, m := range members {
		if of := &d.Elements[m.place]; !d.IsAttribute(of.Name) {
			if e := w.member(of, m); e != nil {
				return prependPath(of.Name, e)
			}
		}
	}
	w.end(name, open)
	return nil
}

// end closes an element. open is the offset of the ">" of its start tag.
func (w *writer) end(name string, open int) {
	if len(w.out) == open+1 { // no content
		w.out = append(w.out[:open], "/>"...)
		return
	}
	w.out = append(append(append(w.out, "</"...), name...), '>')
}

// member writes one element for each value.
func (w *writer) member(of *schema.Element, m member) *fhir.SyntaxError {
	list := isArray(m.value) || isArray(m.extras)
	switch {
	case !list: // accept a single value for a repeating element
		return w.element(of, m.value, m.extras)
	case !of.Repeats:
		return syntaxError("must not be a list")
	case !isNull(m.value) && !isArray(m.value) || !isNull(m.extras) && !isArray(m.extras):
		return syntaxError("must be a list")
	}
	for i := range max(len(m.value.List()), len(m.extras.List())) {
		if e := w.element(of, m.value.At(i), m.extras.At(i)); e != nil {
			return prependPath(strconv.Itoa(i), e)
		}
	}
	return nil
}

func isArray(v *fhir.Value) bool { return v != nil && v.Kind == fhir.KindArray }

// element writes one element, unless it is empty.
func (w *writer) element(of *schema.Element, value, beside *fhir.Value) *fhir.SyntaxError {
	begin := len(w.out)
	if of.Kind == schema.XHTML {
		if value.Str() == "" {
			return nil
		}
		div, e := asNarrative(w.version, value.Str())
		w.out = append(w.out, div...)
		return e
	}
	w.out = append(append(w.out, '<'), of.Name...)
	bare := len(w.out)
	var e *fhir.SyntaxError
	switch {
	case of.Kind.IsPrimitive():
		if e = w.value(of, "value", value); e != nil {
			return e
		}
		if isNull(beside) {
			beside = fhir.NewObject()
		}
		e = w.object(w.extras, beside, of.Name)
	case isNull(value) || value.Kind == fhir.KindObject && len(value.Properties) == 0:
	case of.Kind == schema.Resource:
		w.out = append(w.out, '>')
		if e = w.resource(value, ""); e == nil {
			w.end(of.Name, bare)
		}
	default:
		e = w.object(w.version.release.TypeOf(of), value, of.Name)
	}
	if len(w.out)-bare <= len("/>") {
		w.out = w.out[:begin]
	}
	return e
}

func isNull(v *fhir.Value) bool { return v == nil || v.Kind == fhir.KindNull }

// value writes a primitive as an attribute.
func (w *writer) value(of *schema.Element, attribute string, v *fhir.Value) *fhir.SyntaxError {
	switch {
	case isNull(v) || v.Kind == fhir.KindString && v.Text == "":
		return nil
	case v.Kind == fhir.KindObject || v.Kind == fhir.KindArray || !canHold(of, v.Text):
		return syntaxError("a value that its type cannot have")
	}
	w.out = append(append(append(w.out, ' '), attribute...), `="`...)
	for _, r := range v.Text {
		switch {
		case r == '&':
			w.out = append(w.out, "&amp;"...)
		case r == '<':
			w.out = append(w.out, "&lt;"...)
		case r == '"':
			w.out = append(w.out, "&quot;"...)
		case r == '\t' || r == '\n' || r == '\r': // a parser would normalise literal ones to spaces
			w.out = append(strconv.AppendInt(append(w.out, "&#"...), int64(r), 10), ';')
		case r < ' ' || r == '\ufffe' || r == '\uffff':
			return syntaxError("a character that XML cannot have")
		default:
			w.out = utf8.AppendRune(w.out, r)
		}
	}
	w.out = append(w.out, '"')
	return nil
}
