package schema

import (
	"slices"
	"strings"
)

// Release is the set of types of one FHIR release.
type Release struct {
	// Name is "R4" or "STU3".
	Name string
	// Types are sorted by name. A backbone element has a name such as "Bundle.Entry".
	Types []Type
	// codes are the value sets of the required bindings. The first one is empty and stands for no binding.
	codes [][]string
}

// The releases that the services use.
var (
	R4   = &Release{"R4", r4Types[:], r4Codes[:]}
	STU3 = &Release{"STU3", stu3Types[:], stu3Codes[:]}
)

// Type is a resource, a complex data type or a backbone element.
type Type struct {
	Name     string
	Resource bool
	// Mandatory has one bit for the Slot of each element whose minimum cardinality is 1.
	Mandatory uint64
	// Elements are in the order of the XML schema. A choice has one element for each of its forms.
	Elements []Element
}

// Element is one field of a type.
type Element struct {
	// Name is the name in JSON and XML, such as "valueQuantity".
	Name string
	Kind Kind
	// index locates the type of a Complex element, or the value set of a Code element, in the release.
	index   uint16
	Repeats bool
	// Slot numbers the fields of a type from 0 to 63. The forms of one choice share a slot.
	Slot uint8
	// stem is the length of the name without its type suffix, or 0 if the element is not part of a choice.
	stem uint8
}

// Kind is the primitive type of an element, or says that the element is not a primitive.
type Kind uint8

// The kinds of element. Boolean and all later ones are primitives.
const (
	Complex  Kind = iota // see Release.TypeOf
	Resource             // a resource of any type
	XHTML                // the div of a narrative
	Boolean
	Integer
	PositiveInt
	UnsignedInt
	Decimal
	String
	Markdown
	Code
	ID
	URI
	OID
	UUID
	Base64
	Date
	DateTime
	Instant
	Time
)

// IsPrimitive reports whether a value of the kind can have an id and extensions in a sibling field, such as
// "_birthDate".
func (k Kind) IsPrimitive() bool { return k >= Boolean }

// IsNumber reports whether JSON represents the kind as a number.
func (k Kind) IsNumber() bool { return k >= Integer && k <= Decimal }

// Choice returns the name of the choice that the element is a form of, such as "value", or "" if there is none.
func (e *Element) Choice() string { return e.Name[:e.stem] }

// Type returns the type with the given name, or nil.
func (r *Release) Type(name string) *Type {
	i, found := slices.BinarySearchFunc(r.Types, name, func(t Type, name string) int { return strings.Compare(t.Name, name) })
	if !found {
		return nil
	}
	return &r.Types[i]
}

// Resource returns the resource type with the given name, or nil.
func (r *Release) Resource(name string) *Type {
	if t := r.Type(name); t != nil && t.Resource {
		return t
	}
	return nil
}

// TypeOf returns the type of an element whose kind is Complex.
func (r *Release) TypeOf(e *Element) *Type { return &r.Types[e.index] }

// Codes returns the values that FHIR allows for an element, or nil if it does not list them.
func (r *Release) Codes(e *Element) []string {
	if e.Kind != Code {
		return nil
	}
	return r.codes[e.index]
}

// PrimitiveExtras returns the type of the object that holds the id and the extensions of a primitive.
func (r *Release) PrimitiveExtras() *Type { return r.Type("Element") }

// Find returns the index of the named element, or -1. Fields mostly arrive in the order of the schema, so the search
// starts after the index last, which may be -1.
func (t *Type) Find(name string, last int) int {
	for i := last + 1; i < len(t.Elements); i++ {
		if t.Elements[i].Name == name {
			return i
		}
	}
	for i := last; i >= 0; i-- {
		if t.Elements[i].Name == name {
			return i
		}
	}
	return -1
}

// IsAttribute reports whether XML represents the named element as an attribute, which cannot have extensions. That
// applies to the id of anything but a resource, and to the URL of an extension.
func (t *Type) IsAttribute(name string) bool {
	return name == "id" && !t.Resource || name == "url" && t.Name == "Extension"
}
