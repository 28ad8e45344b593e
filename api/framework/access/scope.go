package access

import (
	"slices"
	"strings"
)

// Prefixes of the national API scopes. The name of an API follows the prefix.
const (
	scopeApplication = "urn:nhsd:apim:app:level3:"
	scopeUser        = "urn:nhsd:apim:user-nhs-id:"
	scopeAAL2        = scopeUser + "aal2:"
	scopeAAL3        = scopeUser + "aal3:"
	scopePatient     = "urn:nhsd:apim:user-nhs-login:P9:"
	scopeAnyPatient  = "urn:nhsd:apim:user-nhs-login:"
)

// HasAPIScope reports whether the caller has a scope for one of the APIs that matches its access mode. For example, a user
// scope does not count for an application acting alone.
func (c Caller) HasAPIScope(apis ...string) bool {
	return slices.ContainsFunc(c.Scopes, func(scope string) bool {
		var name string
		ok := false
		switch c.Mode {
		case Application, PrivilegedApplication:
			name, ok = strings.CutPrefix(scope, scopeApplication)
		case HealthcareWorker:
			name, ok = cutWorkerPrefix(scope)
		case Patient:
			name, ok = strings.CutPrefix(scope, scopePatient)
		}
		return ok && slices.Contains(apis, name)
	})
}

// ApplicationScope returns the scope that an application needs to call an API without a user.
func ApplicationScope(api string) string { return scopeApplication + api }

// APIScopes returns an API's scopes for all access modes.
func APIScopes(api string) []string {
	return []string{scopeApplication + api, scopeAAL2 + api, scopeAAL3 + api, scopePatient + api}
}

// scopesOf returns the application's scopes that start with one of the prefixes.
func scopesOf(app Client, prefixes ...string) []string {
	var scopes []string
	for _, scope := range app.Scopes {
		if slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(scope, p) }) {
			scopes = append(scopes, scope)
		}
	}
	return scopes
}
