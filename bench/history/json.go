package history

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// object is a JSON object, as alternating names and values. A value is a string, an int, a bool, an object, a list,
// or JSON as bytes.
// A field is omitted if its value is nil, an empty string or a list without items.
type object []any

// list is a JSON array. Items that are nil are omitted.
type list []any

// when returns value if the condition holds, and otherwise nil.
func when(condition bool, value any) any {
	if condition {
		return value
	}
	return nil
}

func isAbsent(value any) bool {
	items, isList := value.(list)
	if isList {
		return !slices.ContainsFunc(items, func(item any) bool { return item != nil })
	}
	text, isText := value.(string)
	return value == nil || isText && text == ""
}

// appendJSON appends a value. If sorted is set, the fields of each object are in alphabetical order after resourceType.
func appendJSON(b []byte, value any, sorted bool) []byte {
	switch v := value.(type) {
	case string:
		return appendString(b, v)
	case []byte:
		return append(b, v...)
	case int:
		return strconv.AppendInt(b, int64(v), 10)
	case bool:
		return strconv.AppendBool(b, v)
	case list:
		b = append(b, '[')
		for _, item := range v {
			if item != nil {
				b = appendJSON(separate(b), item, sorted)
			}
		}
		return append(b, ']')
	}
	return value.(object).append(b, sorted)
}

func (o object) append(b []byte, sorted bool) []byte {
	names := make([]int, 0, 32)
	for i := 0; i < len(o); i += 2 {
		if !isAbsent(o[i+1]) {
			names = append(names, i)
		}
	}
	if sorted {
		rank := func(i int) string { return strings.TrimPrefix(o[i].(string), "resourceType") }
		slices.SortFunc(names, func(i, j int) int { return cmp.Compare(rank(i), rank(j)) })
	}
	b = append(b, '{')
	for _, i := range names {
		b = append(appendString(separate(b), o[i].(string)), ':')
		b = appendJSON(b, o[i+1], sorted)
	}
	return append(b, '}')
}

// separate appends a comma, unless b ends with the start of an object or an array.
func separate(b []byte) []byte {
	if last := b[len(b)-1]; last != '{' && last != '[' {
		return append(b, ',')
	}
	return b
}

// appendString appends a text whose only control characters are newlines.
func appendString(b []byte, s string) []byte {
	b = append(b, '"')
	for i := range len(s) {
		switch c := s[i]; c {
		case '"', '\\':
			b = append(b, '\\', c)
		case '\n':
			b = append(b, '\\', 'n')
		default:
			b = append(b, c)
		}
	}
	return append(b, '"')
}
