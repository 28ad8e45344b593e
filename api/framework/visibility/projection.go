package visibility

import (
	"strings"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
)

// Keep returns the part of a JSON value that may be disclosed, or nil if there is none.
type Keep func(gjson.Result) *fhir.Value

// Elements maps the name of each element that is kept to the function that filters it.
type Elements map[string]Keep

// Projection builds a new object from the listed elements of an existing one. The result has no empty object or array.
type Projection struct {
	Elements Elements
	// Mandatory names the elements that FHIR requires. If nothing is kept of one, it gets the data-absent-reason
	// "masked". The name of a primitive element starts with an underscore, as its extensions do in JSON.
	Mandatory []string
}

// Of returns the projection of a JSON object. The result is never nil.
func (p Projection) Of(object []byte) *fhir.Value {
	return p.maskMissing(p.listed(gjson.ParseBytes(object)))
}

// Keep applies the projection to an object, or to each object of an array. It drops objects of which nothing is kept.
func (p Projection) Keep(v gjson.Result) *fhir.Value {
	if v.IsArray() {
		return eachItem(v, p.Keep)
	}
	if kept := p.listed(v); len(kept.Properties) > 0 {
		return p.maskMissing(kept)
	}
	return nil
}

func (p Projection) listed(v gjson.Result) *fhir.Value {
	out := fhir.Object()
	if !v.IsObject() {
		return out
	}
	v.ForEach(func(name, element gjson.Result) bool {
		if keep := p.Elements[name.Str]; keep != nil {
			if kept := keep(element); kept != nil {
				out.Set(name.Str, kept)
			}
		}
		return true
	})
	return out
}

func (p Projection) maskMissing(object *fhir.Value) *fhir.Value {
	for _, name := range p.Mandatory {
		if object.Get(strings.TrimPrefix(name, "_")) == nil {
			object.Set(name, people.Masked())
		}
	}
	return object
}

// Object returns the Keep of a projection.
func Object(elements Elements, mandatory ...string) Keep {
	return Projection{elements, mandatory}.Keep
}

// Each returns a Keep that applies keep to a single value, or to each item of an array.
func Each(keep Keep) Keep {
	return func(v gjson.Result) *fhir.Value {
		if v.IsArray() {
			return eachItem(v, keep)
		}
		return keep(v)
	}
}

func eachItem(array gjson.Result, keep Keep) *fhir.Value {
	var items []*fhir.Value
	array.ForEach(func(_, item gjson.Result) bool {
		if kept := keep(item); kept != nil {
			items = append(items, kept)
		}
		return true
	})
	if items == nil {
		return nil
	}
	return fhir.NewArray(items...)
}

// Mask replaces a complex element with the data-absent-reason "masked".
func Mask(gjson.Result) *fhir.Value { return people.Masked() }

// OrMask returns a Keep that masks a complex element of which keep leaves nothing.
func OrMask(keep Keep) Keep {
	return func(v gjson.Result) *fhir.Value {
		if kept := keep(v); kept != nil {
			return kept
		}
		return people.Masked()
	}
}

// StringIf returns a Keep for the non-empty strings that pass a check.
func StringIf(valid func(string) bool) Keep {
	return func(v gjson.Result) *fhir.Value {
		if v.Str == "" || !valid(v.Str) {
			return nil
		}
		return fhir.NewString(v.Str)
	}
}

// Number keeps a JSON number as it was written.
func Number(v gjson.Result) *fhir.Value {
	if v.Type != gjson.Number {
		return nil
	}
	return &fhir.Value{Kind: fhir.KindNumber, Text: v.Raw}
}

// Boolean keeps true or false.
func Boolean(v gjson.Result) *fhir.Value {
	if !v.IsBool() {
		return nil
	}
	return &fhir.Value{Kind: fhir.KindBool, Text: v.Raw}
}

// DateTime keeps a valid date, dateTime or instant.
func DateTime(v gjson.Result) *fhir.Value {
	if _, valid := fhir.ParseDateTime(v.Str); !valid {
		return nil
	}
	return fhir.NewString(v.Str)
}

// Period keeps the start and the end of a Period.
func Period(v gjson.Result) *fhir.Value { return period(v) }

var period = Object(Elements{"start": DateTime, "end": DateTime})
