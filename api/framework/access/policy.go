package access

import (
	"slices"
	"strings"
)

// Verdict is the permission that an access mode has for an operation.
type Verdict uint8

// The verdicts. The zero value denies access.
const (
	Denied Verdict = iota
	// Open allows every caller of the mode.
	Open
	// OwnRecord allows patients to access only their own records.
	OwnRecord
	// Conditional leaves the decision to the service, which needs the request's content, such as its message type, domain or
	// event type.
	Conditional
)

// Policy is a service's access policy, with one rule per operation. Anything not listed is denied. It must not be
// modified.
type Policy []Rule

// Rule is the access rule for one operation.
type Rule struct {
	// Operation is the name used in the gRPC service and in metrics.
	Operation string
	// The verdict for each access mode.
	Worker, Application, Privileged, Patient Verdict
	// Proxy extends the verdict for patients to a proxy whose role is in force. The server checks the role, and rejects
	// proxies from all other operations, even those that are CheckedByService.
	Proxy bool
	// If set, Scopes lists scopes of which the token must have one. A trailing * matches any suffix.
	Scopes []string
	// If set, Activities lists codes of which a worker's role must have one. See [Caller.HasActivity].
	Activities []string
	// If set, APIs lists the service's names in national scopes. A token issued by this cluster must have a scope for
	// one of them.
	APIs []string
	// CheckedByService means that the service enforces the rule itself, because its errors or their order depend on more than the
	// headers.
	CheckedByService bool
	// NoTokenReason, if set, is the reason why the operation needs no token.
	NoTokenReason string
}

// Rule returns the rule for an operation. If there is none, it returns a rule that denies all callers.
func (t Policy) Rule(operation string) Rule {
	for i := range t {
		if t[i].Operation == operation {
			return t[i]
		}
	}
	return Rule{Operation: operation}
}

// Verdict returns the verdict for an access mode.
func (l Rule) Verdict(mode Mode) Verdict {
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

// Allows reports whether the caller has the required mode, scope and activity. For the verdict [OwnRecord], the patient must
// still be checked, and for [Conditional], the request's content.
func (l Rule) Allows(c Caller) bool {
	if c.IsProxy() && !l.Proxy {
		return false
	}
	hasActivity := c.Mode != HealthcareWorker || c.HasActivity(l.Activities...)
	return l.Verdict(c.Mode) != Denied && l.isScoped(c) && hasActivity
}

// isScoped reports whether the caller has one of the rule's scopes, or needs none.
func (l Rule) isScoped(c Caller) bool {
	return len(l.Scopes) == 0 || slices.ContainsFunc(c.Scopes, func(scope string) bool {
		return slices.ContainsFunc(l.Scopes, func(need string) bool {
			start, all := strings.CutSuffix(need, "*")
			return scope == need || all && strings.HasPrefix(scope, start)
		})
	})
}

// CoversAPI reports whether the caller's token has a scope for the rule's API.
func (l Rule) CoversAPI(c Caller) bool { return len(l.APIs) == 0 || c.HasAPIScope(l.APIs...) }
