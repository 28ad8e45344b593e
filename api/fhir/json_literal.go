package fhir

import (
	"fmt"
	"slices"
	"strconv"
)

// Object returns a JSON object from alternating names and values. It is meant for literals in code, and panics unless
// each value is a string, int, bool or *Value. Fields with a nil *Value are omitted.
func Object(members ...any) *Value {
	o := &Value{Kind: KindObject, Properties: make([]Property, 0, len(members)/2)}
	for pair := range slices.Chunk(members, 2) {
		var value *Value
		switch v := pair[1].(type) {
		case *Value:
			value = v
		case string:
			value = NewString(v)
		case int:
			value = &Value{Kind: KindNumber, Text: strconv.Itoa(v)}
		case bool:
			value = &Value{Kind: KindBool, Text: strconv.FormatBool(v)}
		default:
			panic(fmt.Sprintf("fhir: a %T in an object", v))
		}
		if value != nil {
			o.Properties = append(o.Properties, Property{Name: pair[0].(string), Value: value})
		}
	}
	return o
}

// Array returns a JSON array of the items that are not nil.
func Array(items ...*Value) *Value {
	return NewArray(slices.DeleteFunc(slices.Clone(items), func(v *Value) bool { return v == nil })...)
}
