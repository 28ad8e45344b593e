package access

import (
	"slices"
	"strings"
)

// Verdict says what an operation is to a mode of access.
type Verdict uint8

// The verdicts. The zero value refuses: what no line of a table says is denied.
const (
	Denied Verdict = iota
	// Open to all such callers.
	Open
	// Own: to a patient, about the patient.
	Own
	// Asked: the service's rule decides once it knows what the request says: which message it
	// is, which domain or event type it is about.
	Asked
)

// Table says who may use the operations of a service: a line for each. What it does not say
// is refused. It is a value that nobody changes.
type Table []Line

// Line is one operation.
type Line struct {
	// Operation is its name, as the interface and the metrics have it.
	Operation string
	// What it is to each mode of access.
	Worker, Application, Privileged, Patient Verdict
	// Needs are permissions of which the token has one; none for none. One that ends in *
	// stands for all that begin so.
	Needs []string
	// Activities are those of which a worker's role has one, where its activities are known.
	Activities []string
	// APIs are the names under which scopes are for the service. The token of a caller whom we
	// identified ourselves has one (Reaches); none for none.
	APIs []string
	// Late: the service refuses in its own words and order, which needs more of the request
	// than its headers.
	Late bool
	// Without says why the operation needs no token; empty for one that does.
	Without string
}

// Line returns the line of an operation, or one that refuses everybody.
func (t Table) Line(operation string) Line {
	for i := range t {
		if t[i].Operation == operation {
			return t[i]
		}
	}
	return Line{Operation: operation}
}

// Verdict is what the operation is to a mode.
func (l Line) Verdict(mode Mode) Verdict {
	switch mode {
	case HealthcareWorker:
		return l.Worker
	case Application:
		return l.Application
	case PrivilegedApplication:
		return l.Privileged
	case Patient:
		return l.Patient
	}
	return Denied
}

// Admits reports whether the line lets the caller come to the operation: what the mode is
// denied, or a permission or an activity is missing for, it does not. About whom the request
// is remains to be looked at where the verdict is Own, and what it says where it is Asked.
func (l Line) Admits(c Caller) bool {
	scoped := len(l.Needs) == 0 || slices.ContainsFunc(c.Scopes, func(scope string) bool {
		return slices.ContainsFunc(l.Needs, func(need string) bool {
			start, all := strings.CutSuffix(need, "*")
			return scope == need || all && strings.HasPrefix(scope, start)
		})
	})
	return l.Verdict(c.Mode) != Denied && scoped && (c.Mode != HealthcareWorker || c.May(l.Activities...))
}

// Within reports whether the caller's token is for the service at all.
func (l Line) Within(c Caller) bool { return len(l.APIs) == 0 || c.Reaches(l.APIs...) }
