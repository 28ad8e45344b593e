package fhir

import (
	"iter"

	"github.com/tidwall/gjson"
)

// RawFields yields the undecoded name and value of each field of a stored JSON object. It yields nothing for any other
// value. It is several times faster than looking up the fields one by one.
func RawFields(object []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(name, value []byte) bool) {
		_ = eachMember(object, func(name []byte, _, value, end int) error {
			if !yield(name, object[value:end]) {
				return errFound
			}
			return nil
		})
	}
}

// RawItems yields the elements of a stored JSON array. A single value counts as an array of one, as earlier releases
// could store it, and null as an empty one.
func RawItems(array []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		switch {
		case len(array) == 0 || string(array) == "null":
		case array[0] != '[':
			yield(array)
		default:
			_ = eachItem(array, func(start, end int) error {
				if !yield(array[start:end]) {
					return errFound
				}
				return nil
			})
		}
	}
}

// RawText decodes a JSON string. It returns "" for any other value.
func RawText(value []byte) string { return gjson.ParseBytes(value).Str }
