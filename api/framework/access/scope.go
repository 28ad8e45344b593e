package access

import (
	"slices"
	"strings"
)

// What the scopes of the public services begin with; the name of an API follows.
const (
	scopeApplication = "urn:nhsd:apim:app:level3:"
	scopeUser        = "urn:nhsd:apim:user-nhs-id:"
	scopeAAL2        = scopeUser + "aal2:"
	scopeAAL3        = scopeUser + "aal3:"
	scopePatient     = "urn:nhsd:apim:user-nhs-login:P9:"
	scopeAnyPatient  = "urn:nhsd:apim:user-nhs-login:"
)

// Reaches reports whether the caller's token is for one of the named APIs, in the way in
// which the caller was authenticated: an application's token for users is none for the
// application itself.
func (c Caller) Reaches(apis ...string) bool {
	return slices.ContainsFunc(c.Scopes, func(scope string) bool {
		var name string
		ok := false
		switch c.Mode {
		case Application, PrivilegedApplication:
			name, ok = strings.CutPrefix(scope, scopeApplication)
		case HealthcareWorker:
			if name, ok = strings.CutPrefix(scope, scopeAAL2); !ok {
				name, ok = strings.CutPrefix(scope, scopeAAL3)
			}
		case Patient:
			name, ok = strings.CutPrefix(scope, scopePatient)
		}
		return ok && slices.Contains(apis, name)
	})
}

// ApplicationScope is the scope of an application's own calls of an API.
func ApplicationScope(api string) string { return scopeApplication + api }

// APIScopes are the scopes of an API for every kind of caller.
func APIScopes(api string) []string {
	return []string{scopeApplication + api, scopeAAL2 + api, scopeAAL3 + api, scopePatient + api}
}

// scopesOf are the scopes of an application that a user's token gets: those for such users,
// and none of what the application may do on its own. Whoever proved more may do what
// needs less.
func scopesOf(app Client, prefixes ...string) []string {
	var scopes []string
	for _, scope := range app.Scopes {
		if slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(scope, p) }) {
			scopes = append(scopes, scope)
		}
	}
	return scopes
}
