package validate

import (
	"errors"
	"strconv"
	"strings"

	"vertebra/api/fhir"
)

// MaxFaults is the largest number of faults that one check reports.
const MaxFaults = 20

// Fault describes one invalid field.
type Fault struct {
	// Rule is the rule that the field breaks.
	Rule Rule
	// Path leads from the type of the resource to the field, such as "MedicationRequest.dosageInstruction[0].text".
	// The path of a field of a contained resource starts at its container.
	Path string
	// Object is the part of Path that leads to the object with the field. It is set only for UnknownField.
	Object string
	// Within locates the resource if it is inside a Bundle or Parameters, such as "Bundle.entry[1].resource".
	Within string
	// Missing is true if the field is absent, and false if it has an invalid value.
	Missing bool
	// Reason completes a sentence that starts with the path, such as "must be a string".
	Reason string
	// origin is nil for a fault that a service found itself.
	origin *origin
}

// String returns the fault as a sentence without a full stop.
func (f Fault) String() string {
	if f.Within == "" {
		return f.Path + " " + f.Reason
	}
	return f.Path + " " + f.Reason + " (in " + f.Within + ")"
}

// Faults lists the faults of a resource in document order.
type Faults []Fault

// Error returns all faults, separated by semicolons.
func (faults Faults) Error() string {
	texts := make([]string, len(faults))
	for i, f := range faults {
		texts[i] = f.String()
	}
	return strings.Join(texts, "; ")
}

// Paths returns the path of each fault, for the expression of an OperationOutcome's issue.
func (faults Faults) Paths() []string {
	paths := make([]string, len(faults))
	for i, f := range faults {
		paths[i] = f.Path
	}
	return paths
}

// Rules returns the rules that the faults break.
func (faults Faults) Rules() (broken RuleSet) {
	for _, f := range faults {
		broken = broken.With(f.Rule)
	}
	return broken
}

// Attach returns a copy of the issue from which [FaultsOf] recovers the faults. The response does not change.
func (faults Faults) Attach(issue *fhir.Issue) *fhir.Issue {
	caused := *issue
	caused.Cause = faults
	return &caused
}

// FaultsOf returns the faults for which a write was rejected with err, or nil. The server uses them to count the
// rejection and to apply an override, so every error that reports faults must come from [Faults.Reject] or
// [Faults.Attach].
func FaultsOf(err error) Faults {
	issue, ok := errors.AsType[*fhir.Issue](err)
	if !ok {
		return nil
	}
	faults, _ := errors.AsType[Faults](issue.Cause)
	return faults
}

// Reject returns the error for a write, given the result of the service's own checks.
//
// If those checks failed, own is returned with its code and text. If it is a 400 that has no expression, it receives
// the paths of the faults, because its text may describe only a consequence of the invalid field. Otherwise the result
// is nil if there are no faults, and the issue that newIssue makes, with the paths, if there are.
func (faults Faults) Reject(own error, newIssue func(Faults) *fhir.Issue) error {
	if len(faults) == 0 {
		return own
	}
	issue, _ := errors.AsType[*fhir.Issue](own)
	switch {
	case own == nil:
		issue = newIssue(faults)
	case issue == nil || issue.Status != 400 || issue.Expression != nil:
		return own
	}
	located := faults.Attach(issue)
	located.Expression = faults.Paths()
	return located
}

// step is one segment of the path to the value that the walker is visiting.
type step struct {
	name string
	// index is the position in a list, or -1.
	index int32
	// root is true if name is the type of a resource that is not contained.
	root bool
	// choice is true if name is one form of a choice, such as valueQuantity.
	choice bool
}

// formatPath splits the steps at the innermost resource that is not contained, and formats both parts.
func formatPath(steps []step) (within, path string) {
	var b []byte
	for i, s := range steps {
		switch {
		case s.root && i > 0:
			within, b = within+string(b), b[:0]
			if hasRoot(steps[i+1:]) {
				continue // a Bundle within a Bundle
			}
		case i > 0:
			b = append(b, '.')
		}
		b = append(b, s.name...)
		if s.index >= 0 {
			b = append(strconv.AppendInt(append(b, '['), int64(s.index), 10), ']')
		}
	}
	return within, string(b)
}

func hasRoot(steps []step) bool {
	for _, s := range steps {
		if s.root {
			return true
		}
	}
	return false
}

// isQuotable reports whether the name of an unknown field can be repeated in a fault. The name must be short, and must
// have too few digits to hold an NHS number.
func isQuotable(name string) bool {
	const maxLength, maxDigits = 64, 4
	digits := 0
	for i := range len(name) {
		switch c := name[i]; {
		case isDigit(c):
			digits++
		case c < ' ' || c > '~':
			return false
		}
	}
	return name != "" && len(name) <= maxLength && digits <= maxDigits
}
