package fhir

import (
	"errors"
	"fmt"
	"strings"
)

// Limit identifies one of the parser's limits on well-formed JSON.
type Limit uint8

// The limits. The zero value means that no limit was exceeded.
const (
	DepthLimit Limit = iota + 1
	MemberLimit
	ValueLimit
)

// ExceededLimit returns the limit that caused a parse error, or 0 if err is nil or has another cause. Callers that do
// not pass on the parser's message use it to avoid reporting well-formed JSON as malformed.
func ExceededLimit(err error) Limit {
	if syntax, ok := errors.AsType[*SyntaxError](err); ok {
		switch syntax.Reason {
		case "nested too deep":
			return DepthLimit
		case "too many members":
			return MemberLimit
		case "too many values":
			return ValueLimit
		}
	}
	return 0
}

// LimitNamedIn returns the limit whose SyntaxError a text quotes, or 0.
func LimitNamedIn(text string) Limit {
	for _, reason := range [...]string{"nested too deep", "too many members", "too many values"} {
		if strings.Contains(text, reason+" at byte ") {
			return ExceededLimit(&SyntaxError{Reason: reason})
		}
	}
	return 0
}

// String describes the limit as a phrase that completes "The body has ...".
func (l Limit) String() string {
	switch l {
	case DepthLimit:
		return fmt.Sprintf("a nesting depth of more than %d levels", MaxDepth)
	case MemberLimit:
		return fmt.Sprintf("an object with more than %d members", MaxMembers)
	case ValueLimit:
		return fmt.Sprintf("more than %d values", MaxValues)
	}
	return "no excess"
}
