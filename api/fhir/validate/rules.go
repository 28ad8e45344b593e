package validate

import (
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
)

// Rules describes how a service deviates from the rules that apply to every write.
type Rules struct {
	// Release is the FHIR release of the service.
	Release *schema.Release

	// Resolve lists further references that must name an entry of their Bundle if they are a "urn:uuid:".
	Resolve []Field
	// Optional lists fields that FHIR makes mandatory and the service does not.
	Optional []Field

	// Incomplete accepts missing mandatory fields and references that lead nowhere.
	Incomplete bool
	// QuotedScalars accepts a boolean or an integer that is written as a string. A decimal must still be a number.
	QuotedScalars bool
	// EmptyStrings treats an empty string as absent.
	EmptyStrings bool
	// AnyID accepts any string as the id of the outermost resource. The service must check or replace it.
	AnyID bool
	// ShortLastUpdated accepts a meta.lastUpdated without a time, without seconds or without a time zone.
	ShortLastUpdated bool
	// ShortCompositionDate accepts a Composition.date whose time has a zone but no seconds.
	ShortCompositionDate bool
	// SeveralNumbers accepts different NHS numbers in one resource.
	SeveralNumbers bool
}

// Field selects a field of a type.
type Field struct {
	// Path is the name of the type in package schema and the name of the field, such as "Composition.title".
	Path string
	// If set, When restricts the selection to the objects for which it returns true.
	When func(object *fhir.Value) bool
}

// selects reports whether one of the fields is the named field of an object of type t.
func selects(fields []Field, t *schema.Type, name string, object *fhir.Value) bool {
	for _, f := range fields {
		if dot := strings.LastIndexByte(f.Path, '.'); f.Path[:dot] == t.Name && f.Path[dot+1:] == name {
			return f.When == nil || f.When(object)
		}
	}
	return false
}

// Check returns the faults of a resource, or nil if it is valid.
func (r Rules) Check(resource *fhir.Value) Faults {
	w := walker{rules: r}
	if !r.SeveralNumbers {
		w.person = findPerson(resource)
	}
	w.resource(resource, scope{})
	if w.faults != nil {
		from := &origin{r, resource.Get("resourceType").Str()}
		for i := range w.faults {
			w.faults[i].origin = from
		}
	}
	return w.faults
}

// Resource returns the faults of a response or an exported resource. It makes no exception for any service, and it
// allows the resource to be about several people.
func Resource(release *schema.Release, resource *fhir.Value) Faults {
	return Rules{Release: release, SeveralNumbers: true}.Check(resource)
}

// JSON parses body and checks it like [Resource]. The error is nil, a *fhir.SyntaxError or a [Faults].
//
//	if err := validate.JSON(schema.R4, response); err != nil {
//		t.Error(err)
//	}
func JSON(release *schema.Release, body []byte) error {
	resource, err := fhir.ParseJSON(body)
	if err != nil {
		return err
	}
	if faults := Resource(release, resource); faults != nil {
		return faults
	}
	return nil
}
