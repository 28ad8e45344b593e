package main

import (
	"bytes"
	"errors"
	"fmt"
	"go/format"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
)

func main() {
	if err := run(os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "generate:", err)
		os.Exit(1)
	}
}

func run(args []string, out io.Writer) error {
	if len(args) != 2 {
		return errors.New("usage: generate stu3|r4 MODULE")
	}
	t := table{types: map[string][]element{}, resources: map[string]bool{}}
	var release, folder string
	switch args[0] {
	case "stu3":
		release, folder, t.prefix = "FHIR STU3 (3.0)", "stu3", "google.fhir.stu3.proto."
	case "r4":
		release, folder, t.prefix = "FHIR R4 (4.0)", "r4/core", "google.fhir.r4.core."
	default:
		return fmt.Errorf("unknown release %s", args[0])
	}
	definitions, err := readDefinitions(args[1]+"/proto/google/fhir/proto", "annotations_go_proto", folder)
	if err != nil {
		return err
	}
	t.definitions = definitions
	found, err := definitions.files.FindDescriptorByName(protoreflect.FullName(t.prefix + "ContainedResource"))
	if err != nil {
		return err
	}
	contained := found.(protoreflect.MessageDescriptor)
	for i := range contained.Fields().Len() {
		t.resources[t.add(contained.Fields().Get(i).Message())] = true
	}
	// Element is the base of every type. No field has it, but it describes the id and extensions of a primitive.
	t.types["Element"] = []element{
		{name: "id", kind: "String"},
		{name: "extension", kind: "Complex", typeName: "Extension", repeats: true, slot: 1},
	}
	if t.err != nil {
		return t.err
	}
	code, err := t.source(args[0], release)
	if err != nil {
		return err
	}
	_, err = out.Write(code)
	return err
}

// element corresponds to schema.Element.
type element struct {
	name string
	// kind is the name of a schema.Kind.
	kind string
	// typeName is set for the kind Complex, and codes for a Code with a required binding.
	typeName           string
	codes              []string
	repeats, mandatory bool
	slot, stem         int
}

// table collects all types that can occur in a resource, with their elements in the order of FHIR's XML schema.
type table struct {
	definitions *definitions
	// prefix is the protocol buffer package of the types.
	prefix    string
	types     map[string][]element
	resources map[string]bool
	// err reports the definitions that the tables cannot represent.
	err error
}

// add adds a type and the types of its elements, and returns its name.
func (t *table) add(m protoreflect.MessageDescriptor) string {
	name := strings.TrimPrefix(string(m.FullName()), t.prefix)
	if _, known := t.types[name]; known {
		return name
	}
	t.types[name] = nil // types can be recursive
	var all []element
	slot := 0
	for i := range m.Fields().Len() {
		field := m.Fields().Get(i)
		forms := t.elements(name, field)
		for _, e := range forms {
			e.slot, e.repeats = slot, field.IsList()
			e.mandatory = t.definitions.number(field, "validation_requirement") == 1
			all = append(all, e)
		}
		slot += min(len(forms), 1)
	}
	if slot > 64 {
		t.err = errors.Join(t.err, fmt.Errorf("%s has more than 64 fields", name))
	}
	switch name { // the protocol buffers of these types deviate from the XML order
	case "Extension":
		all = move(all, "extension", 1)
	case "Reference":
		all = move(all, "reference", 2)
	}
	t.types[name] = all
	return name
}

// move moves the named element to the index to.
func move(all []element, name string, to int) []element {
	at := slices.IndexFunc(all, func(e element) bool { return e.name == name })
	e := all[at]
	return slices.Insert(slices.Delete(all, at, at+1), to, e)
}

// elements returns the element that a field stands for, or one element for each form of a choice.
func (t *table) elements(owner string, f protoreflect.FieldDescriptor) (all []element) {
	name := f.JSONName()
	switch {
	case owner == "Reference" && f.ContainingOneof() != nil: // parsed variants of the one string "reference"
		if f.ContainingOneof().Fields().Get(0) != f {
			return nil
		}
		return []element{{name: "reference", kind: "String"}}
	case f.Message().Name() == "ContainedResource" || f.Message().FullName() == "google.protobuf.Any":
		return []element{{name: name, kind: "Resource"}}
	case t.definitions.number(f.Message(), "is_choice_type") == 1:
		forms := f.Message().Fields()
		for i := range forms.Len() {
			suffix := forms.Get(i).JSONName()
			e := t.element(name+strings.ToUpper(suffix[:1])+suffix[1:], forms.Get(i).Message())
			e.stem = len(name)
			all = append(all, e)
		}
		return all
	}
	return []element{t.element(name, f.Message())}
}

// primitiveKinds maps the messages of FHIR's primitive types to the names of schema's kinds.
var primitiveKinds = map[protoreflect.Name]string{
	"Xhtml": "XHTML", "Boolean": "Boolean", "Integer": "Integer", "PositiveInt": "PositiveInt",
	"UnsignedInt": "UnsignedInt", "Decimal": "Decimal", "String": "String", "Markdown": "Markdown", "Code": "Code",
	"Id": "ID", "Uri": "URI", "Url": "URI", "Canonical": "URI", "Oid": "OID", "Uuid": "UUID", "Base64Binary": "Base64",
	"Date": "Date", "DateTime": "DateTime", "Instant": "Instant", "Time": "Time",
}

// element returns an element whose type is the message m.
func (t *table) element(name string, m protoreflect.MessageDescriptor) element {
	const primitive = 1 // StructureDefinitionKindValue
	value := m.Fields().ByName("value")
	switch {
	case (value == nil || value.Message() != nil) && t.definitions.number(m, "structure_definition_kind") != primitive:
		if m.Name() == "SimpleQuantity" { // a profile of Quantity, not a type of its own
			m = m.ParentFile().Messages().ByName("Quantity")
		}
		return element{name: name, kind: "Complex", typeName: t.add(m)}
	case value != nil && value.Enum() != nil:
		return element{name: name, kind: "Code", codes: t.codes(value.Enum())}
	case primitiveKinds[m.Name()] != "":
		return element{name: name, kind: primitiveKinds[m.Name()]}
	case t.definitions.text(m, "fhir_valueset_url") == "": // otherwise an open-ended value set, such as media types
		t.err = errors.Join(t.err, fmt.Errorf("unknown primitive type %s", m.FullName()))
	}
	return element{name: name, kind: "Code"}
}

// codes returns the FHIR codes of an enumeration. A code is its constant in lower case with hyphens, unless an
// annotation spells it out.
func (t *table) codes(enum protoreflect.EnumDescriptor) (codes []string) {
	for i := range enum.Values().Len() {
		value := enum.Values().Get(i)
		code := t.definitions.text(value, "fhir_original_code")
		if code == "" {
			code = strings.ReplaceAll(strings.ToLower(string(value.Name())), "_", "-")
		}
		if value.Number() != 0 && !slices.Contains(codes, code) { // 0 is INVALID_UNINITIALIZED
			codes = append(codes, code)
		}
	}
	return codes
}

// source returns the Go source of the tables.
func (t *table) source(variable, release string) ([]byte, error) {
	names := slices.Sorted(maps.Keys(t.types))
	valueSets := [][]string{nil}
	var b bytes.Buffer
	fmt.Fprintf(&b, "// Code generated by api/fhir/schema/internal/generate. DO NOT EDIT.\n\npackage schema\n\n"+
		"// %[1]sTypes are the types of %[2]s as HL7 defines them (CC0), from github.com/google/fhir (Apache 2.0).\n"+
		"var %[1]sTypes = [...]Type{\n", variable, release)
	for _, name := range names {
		var mandatory uint64
		var elements strings.Builder
		for _, e := range t.types[name] {
			if e.mandatory {
				mandatory |= 1 << e.slot
			}
			index := slices.IndexFunc(valueSets, func(codes []string) bool { return slices.Equal(codes, e.codes) })
			if index < 0 {
				index, valueSets = len(valueSets), append(valueSets, e.codes)
			}
			if e.kind == "Complex" {
				index, _ = slices.BinarySearch(names, e.typeName)
			}
			fmt.Fprintf(&elements, "{%q, %s, %d, %t, %d, %d}, ", e.name, e.kind, index, e.repeats, e.slot, e.stem)
		}
		fmt.Fprintf(&b, "{%q, %t, %#x, []Element{%s}},\n", name, t.resources[name], mandatory, &elements)
	}
	fmt.Fprintf(&b, "}\n\n// %[1]sCodes are the value sets of the required bindings.\nvar %[1]sCodes = [...][]string{\nnil,\n", variable)
	for _, codes := range valueSets[1:] {
		fmt.Fprintf(&b, "%s,\n", strings.TrimPrefix(fmt.Sprintf("%#v", codes), "[]string"))
	}
	b.WriteString("}\n")
	return format.Source(b.Bytes())
}
