package params

import (
	"slices"
	"strconv"
	"strings"
)

// Prefix is the comparison that precedes a date.
type Prefix string

// The supported prefixes. None means the same as Eq, but some parameters require an explicit prefix.
const (
	None Prefix = ""
	Eq   Prefix = "eq"
	Ge   Prefix = "ge"
	Le   Prefix = "le"
)

// CutPrefix splits a value such as "ge2024-01-01". An unsupported prefix stays in rest.
func CutPrefix(value string) (prefix Prefix, rest string) {
	switch prefix = Prefix(value[:min(2, len(value))]); prefix {
	case Eq, Ge, Le:
		return prefix, value[2:]
	}
	return None, value
}

// CutPrefixFold is like CutPrefix, but ignores the case of the prefix.
func CutPrefixFold(value string) (prefix Prefix, rest string) {
	prefix, _ = CutPrefix(strings.ToLower(value[:min(2, len(value))]))
	return prefix, value[len(prefix):]
}

// Lower reports whether a value with this prefix is a lower bound.
func (p Prefix) Lower() bool { return p != Le }

// Upper reports whether a value with this prefix is an upper bound.
func (p Prefix) Upper() bool { return p != Ge }

// Token splits "system|code". A value without a bar is a code in any system.
func Token(value string) (system, code string, hasSystem bool) {
	if system, code, hasSystem = strings.Cut(value, "|"); hasSystem {
		return system, code, true
	}
	return "", value, false
}

// List returns the comma-separated items of all values of a repeated parameter, including empty items.
func List(values []string) (items []string) {
	for _, value := range values {
		items = slices.AppendSeq(items, strings.SplitSeq(value, ","))
	}
	return items
}

// Single returns the value of a parameter, or "" if it is absent. It reports false if the parameter is repeated.
func Single(values []string) (value string, ok bool) {
	if len(values) == 1 {
		return values[0], true
	}
	return "", len(values) == 0
}

// Limit parses a page size from 1 to maximum. It returns fallback for an empty value.
func Limit(value string, fallback, maximum int) (n int, ok bool) {
	if value == "" {
		return fallback, true
	}
	n, err := strconv.Atoi(value)
	if err != nil || n < 1 || n > maximum {
		return 0, false
	}
	return n, true
}
