package access

import (
	"slices"
	"strings"
)

// A permission is a scope that does not name an API, such as mns:subscribe. An application's own permissions never pass
// to its users, who could otherwise load, export or re-identify records because the application may. An operator grants
// a permission to an application's healthcare workers by putting a worker's prefix before it.

// backOfficePrefix starts the permissions of the identity service. Only users can exercise them, so they need no
// worker's prefix at the highest assurance level.
const backOfficePrefix = "identity:"

// isWorkerPermission reports whether the scope is a permission that a healthcare worker can hold.
func isWorkerPermission(scope string) bool {
	switch scope {
	case LoadScope, "mns:subscribe", "recall:read", "record:search":
		return true
	}
	for _, family := range [...]string{backOfficePrefix, "deid:", "events:create:", "patient/"} {
		if strings.HasPrefix(scope, family) {
			return true
		}
	}
	return false
}

// WorkerScopes returns the scopes that grant a permission to healthcare workers at assurance levels 2 and 3, or nil if
// they cannot hold it.
func WorkerScopes(permission string) []string {
	if !isWorkerPermission(permission) {
		return nil
	}
	return []string{scopeAAL2 + permission, scopeAAL3 + permission}
}

// WithPermissions returns a healthcare worker with the permissions that their scopes grant, in the form that services
// check. It returns any other caller unchanged.
func (c Caller) WithPermissions() Caller {
	if c.Mode != HealthcareWorker {
		return c
	}
	c.Scopes = slices.Clip(c.Scopes) // the caller's list may be shared
	for _, scope := range c.Scopes {
		name, ok := cutWorkerPrefix(scope)
		if ok && isWorkerPermission(name) && !slices.Contains(c.Scopes, name) {
			c.Scopes = append(c.Scopes, name)
		}
	}
	return c
}

// cutWorkerPrefix returns the API or permission that a healthcare worker's scope names.
func cutWorkerPrefix(scope string) (name string, ok bool) {
	if name, ok = strings.CutPrefix(scope, scopeAAL2); ok {
		return name, true
	}
	return strings.CutPrefix(scope, scopeAAL3)
}
