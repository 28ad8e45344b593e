package xml

import (
	"bytes"
	"encoding/xml"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
)

// The namespaces used in FHIR documents.
const (
	fhirSpace   = "http://hl7.org/fhir"
	xhtmlSpace  = "http://www.w3.org/1999/xhtml"
	schemaSpace = "http://www.w3.org/2001/XMLSchema-instance"
	xmlSpace    = "http://www.w3.org/XML/1998/namespace"
)

// Parse converts an XML resource to its JSON form. Elements may be in any order. Any error is a *fhir.SyntaxError.
//
// The limits of fhir.ParseJSON apply. Document type declarations are rejected, so there is no entity expansion, and
// time and memory are linear in the input. The caller must limit the size of body.
func (v Version) Parse(body []byte) (*fhir.Value, error) {
	r := newReader(v, bytes.TrimPrefix(body, []byte("\ufeff")))
	start, e := r.start()
	if e != nil {
		return nil, e
	}
	if start == nil {
		return nil, r.fail("no element")
	}
	// Only the root may have a schemaLocation.
	var rest []xml.Attr
	for _, a := range start.Attr {
		if a.Name != (xml.Name{Space: schemaSpace, Local: "schemaLocation"}) {
			rest = append(rest, a)
		}
	}
	start.Attr = rest
	found, e := r.resource(*start, 0)
	if e != nil {
		return nil, e
	}
	if more, e := r.token(); e != nil || more != nil {
		return nil, r.fail("something follows the resource")
	}
	return found, nil
}

// reader reads one document.
type reader struct {
	version Version
	body    []byte
	decoder *xml.Decoder
	// extras is the type of a primitive's id and extensions.
	extras *schema.Type
	// begin is where the last token begins in body.
	begin int64
	// values counts the values created.
	values int
}

func newReader(v Version, body []byte) *reader {
	return &reader{version: v, body: body, decoder: xml.NewDecoder(bytes.NewReader(body)), extras: v.release.PrimitiveExtras()}
}

func (r *reader) fail(reason string) *fhir.SyntaxError {
	return &fhir.SyntaxError{Offset: int(r.decoder.InputOffset()), Reason: reason}
}

// prependPath prepends step to the error's path.
func prependPath(step string, e *fhir.SyntaxError) *fhir.SyntaxError {
	if e.Path != "" {
		step += "/" + e.Path
	}
	e.Path = step
	return e
}

// next returns the next token of any kind, or nil at the end.
func (r *reader) next() (xml.Token, *fhir.SyntaxError) {
	r.begin = r.decoder.InputOffset()
	token, err := r.decoder.Token()
	switch {
	case errors.Is(err, io.EOF):
		return nil, nil
	case errors.As(err, new(*xml.SyntaxError)):
		return nil, r.fail("not well-formed XML")
	case err != nil:
		return nil, r.fail("not XML in UTF-8")
	}
	if _, ok := token.(xml.Directive); ok {
		return nil, r.fail("a document type is not accepted")
	}
	return token, nil
}

// token returns the next start or end of an element; nil at the end of the document.
func (r *reader) token() (xml.Token, *fhir.SyntaxError) {
	for {
		token, e := r.next()
		switch token := token.(type) {
		case nil, xml.StartElement, xml.EndElement:
			return token, e
		case xml.CharData:
			if len(bytes.TrimLeft(token, " \t\r\n")) > 0 {
				return nil, r.fail("text between elements")
			}
		}
	}
}

// start returns the next element; nil where its parent ends.
func (r *reader) start() (*xml.StartElement, *fhir.SyntaxError) {
	token, e := r.token()
	start, ok := token.(xml.StartElement)
	if e != nil || !ok {
		return nil, e
	}
	r.normaliseAttributes(start.Attr)
	return &start, nil
}

// normaliseAttributes replaces literal tabs and line breaks in attribute values with spaces, which XML requires but encoding/xml
// omits. Character references are preserved.
func (r *reader) normaliseAttributes(attributes []xml.Attr) {
	for _, a := range attributes {
		if !strings.ContainsAny(a.Value, "\t\n\r") {
			continue
		}
		tag := string(r.body[r.begin:r.decoder.InputOffset()])
		tag = strings.NewReplacer("\r\n", " ", "\t", " ", "\n", " ", "\r", " ").Replace(tag)
		if token, err := xml.NewDecoder(strings.NewReader(tag)).RawToken(); err == nil {
			for i, again := range token.(xml.StartElement).Attr[:len(attributes)] {
				attributes[i].Value = again.Value
			}
		}
		return
	}
}

// value creates a value and counts it towards fhir.MaxValues.
func (r *reader) value(kind fhir.Kind, text string) (*fhir.Value, *fhir.SyntaxError) {
	return &fhir.Value{Kind: kind, Text: text}, r.count()
}

func (r *reader) count() *fhir.SyntaxError {
	if r.values++; r.values > fhir.MaxValues {
		return r.fail("too many values")
	}
	return nil
}

// resource reads the resource whose start tag was just read.
func (r *reader) resource(start xml.StartElement, depth int) (*fhir.Value, *fhir.SyntaxError) {
	d := r.version.release.Resource(start.Name.Local)
	if start.Name.Space != fhirSpace || d == nil {
		return nil, prependPath(fhir.Truncate(start.Name.Local), r.fail("no resource of FHIR"))
	}
	found, e := r.object(d, start, depth)
	if e == nil {
		found.SetFirst("resourceType", fhir.NewString(d.Name))
	}
	return found, e
}

// contained reads the resource nested in an element.
func (r *reader) contained(start xml.StartElement, depth int) (*fhir.Value, *fhir.SyntaxError) {
	if slices.ContainsFunc(start.Attr, func(a xml.Attr) bool { return !isDeclaration(a) }) {
		return nil, r.fail("an attribute that is not one of its type")
	}
	inner, e := r.start()
	if e != nil {
		return nil, e
	}
	if inner == nil {
		return nil, r.fail("no resource in it")
	}
	found, e := r.resource(*inner, depth)
	if e != nil {
		return nil, e
	}
	if second, e := r.start(); e != nil || second != nil {
		return nil, r.fail("more than one resource in it")
	}
	return found, nil
}

func isDeclaration(a xml.Attr) bool {
	return a.Name.Space == "xmlns" || a.Name.Space == "" && a.Name.Local == "xmlns"
}

// object reads a complex element. The result may be empty.
func (r *reader) object(d *schema.Type, start xml.StartElement, depth int) (*fhir.Value, *fhir.SyntaxError) {
	if depth >= fhir.MaxDepth {
		return nil, r.fail("nested too deep")
	}
	object := fhir.NewObject()
	for _, a := range start.Attr {
		switch name := a.Name.Local; {
		case isDeclaration(a):
		case a.Name.Space != "" || !d.IsAttribute(name):
			return nil, prependPath(fhir.Truncate(name), r.fail("no attribute of "+d.Name))
		case a.Value == "" || object.Get(name) != nil:
			return nil, prependPath(name, r.fail("an attribute that is empty or comes twice"))
		default:
			value, e := r.value(fhir.KindString, a.Value)
			if e != nil {
				return nil, e
			}
			object.Set(name, value)
		}
	}
	for last := -1; ; {
		child, e := r.start()
		if e != nil {
			return nil, e
		}
		if child == nil {
			break
		}
		name, space := child.Name.Local, fhirSpace
		if last = d.Find(name, last); last >= 0 && d.Elements[last].Kind == schema.XHTML {
			space = xhtmlSpace
		}
		if last < 0 || d.IsAttribute(name) || child.Name.Space != space {
			return nil, prependPath(fhir.Truncate(name), r.fail("no element of "+d.Name))
		}
		if e := r.member(object, &d.Elements[last], *child, depth+1); e != nil {
			return nil, prependPath(name, e)
		}
		if len(object.Properties) > fhir.MaxMembers {
			return nil, r.fail("too many members")
		}
	}
	dropNullArrays(object)
	if len(object.Properties) == 0 { // most primitives have no id or extensions
		return object, nil
	}
	return object, r.count()
}

// dropNullArrays removes arrays of only nulls, which result from repeated primitives with extensions but no values.
func dropNullArrays(object *fhir.Value) {
	kept := object.Properties[:0]
	for _, p := range object.Properties {
		blank := p.Value.Kind == fhir.KindArray
		for _, item := range p.Value.Items {
			blank = blank && item.Kind == fhir.KindNull
		}
		if !blank {
			kept = append(kept, p)
		}
	}
	object.Properties = kept
}

// member reads one element of an object.
func (r *reader) member(object *fhir.Value, e *schema.Element, start xml.StartElement, depth int) *fhir.SyntaxError {
	had := object.Get(e.Name)
	if !e.Repeats {
		if had != nil || e.Kind.IsPrimitive() && object.Get("_"+e.Name) != nil {
			return r.fail("comes more than once")
		}
		value, further, failed := r.read(e, start, depth)
		if failed != nil {
			return failed
		}
		if value != nil {
			object.Properties = append(object.Properties, fhir.Property{Name: e.Name, Value: value})
		}
		if further != nil {
			object.Properties = append(object.Properties, fhir.Property{Name: "_" + e.Name, Value: further})
		}
		return nil
	}
	if depth >= fhir.MaxDepth {
		return r.fail("nested too deep")
	}
	if had == nil {
		var failed *fhir.SyntaxError
		if had, failed = r.value(fhir.KindArray, ""); failed != nil {
			return failed
		}
		object.Properties = append(object.Properties, fhir.Property{Name: e.Name, Value: had})
	}
	value, further, failed := r.read(e, start, depth+1)
	if failed != nil {
		return prependPath(strconv.Itoa(len(had.Items)), failed)
	}
	if failed := r.fill(had, len(had.Items), value); failed != nil {
		return failed
	}
	beside := object.Get("_" + e.Name)
	if further != nil && beside == nil {
		beside = fhir.NewArray()
		object.Properties = append(object.Properties, fhir.Property{Name: "_" + e.Name, Value: beside})
	}
	if beside == nil {
		return nil
	}
	return r.fill(beside, len(had.Items)-1, further)
}

// fill pads list with nulls up to index at, and appends value, or null if it is nil.
func (r *reader) fill(list *fhir.Value, at int, value *fhir.Value) *fhir.SyntaxError {
	for len(list.Items) < at || value == nil && len(list.Items) == at {
		null, e := r.value(fhir.KindNull, "")
		if e != nil {
			return e
		}
		list.Items = append(list.Items, null)
	}
	if value != nil {
		list.Items = append(list.Items, value)
	}
	return nil
}

// read reads an element according to its type. further holds a primitive's id and extensions.
func (r *reader) read(e *schema.Element, start xml.StartElement, depth int) (value, further *fhir.Value, failed *fhir.SyntaxError) {
	switch {
	case e.Kind == schema.Resource:
		value, failed = r.contained(start, depth)
		return value, nil, failed
	case e.Kind == schema.XHTML:
		value, failed = r.narrative(start)
		return value, nil, failed
	case e.Kind.IsPrimitive():
		if value, failed = r.attributeValue(e, &start); failed != nil {
			return nil, nil, failed
		}
		if further, failed = r.object(r.extras, start, depth); further != nil && len(further.Properties) == 0 {
			further = nil
		}
	default:
		if value, failed = r.object(r.version.release.TypeOf(e), start, depth); value != nil && len(value.Properties) == 0 {
			value = nil
		}
	}
	if failed == nil && value == nil && further == nil {
		failed = r.fail("neither a value nor elements")
	}
	return value, further, failed
}

// attributeValue removes and returns a primitive's value attribute, or nil if there is none.
func (r *reader) attributeValue(e *schema.Element, start *xml.StartElement) (value *fhir.Value, failed *fhir.SyntaxError) {
	var rest []xml.Attr
	for _, a := range start.Attr {
		if a.Name != (xml.Name{Local: "value"}) {
			rest = append(rest, a)
			continue
		}
		if value != nil || !canHold(e, a.Value) {
			return nil, r.fail("a value that its type cannot have, or two")
		}
		if value, failed = r.value(jsonKind(e), a.Value); failed != nil {
			return nil, failed
		}
	}
	start.Attr = rest
	return value, nil
}
