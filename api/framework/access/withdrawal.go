package access

import "slices"

// Within returns the caller with only those rights that its application's registration still grants. It reports false
// if the token is void, because it would act for an organisation that no longer owns the application.
//
// Every request with a token calls it, so it allocates only if a right has been removed.
func (c Caller) Within(app Client) (Caller, bool) {
	actsAlone := c.Mode == Application || c.Mode == PrivilegedApplication
	if actsAlone && c.Organisation != app.Organisation {
		return Caller{}, false
	}
	if actsAlone && !app.Privileged {
		c.Mode, c.Privileged = Application, false
	}
	// A worker's permissions are derived from the registered scopes, and follow them.
	grantsPermission := func(name string) bool {
		return slices.ContainsFunc(app.Scopes, func(scope string) bool {
			permission, ok := cutWorkerPrefix(scope)
			return ok && permission == name
		})
	}
	c.Scopes = retain(c.Scopes, func(scope string) bool {
		if c.Mode == HealthcareWorker && isWorkerPermission(scope) && grantsPermission(scope) {
			return true
		}
		return slices.Contains(app.Scopes, scope)
	})
	c.Mailboxes = retain(c.Mailboxes, func(id string) bool { return slices.Contains(app.Mailboxes, id) })
	c.Attributes = retain(c.Attributes, app.Attributes.Has)
	return c, true
}

// retain returns the elements of a list that are to be kept. It does not modify the list, which may be shared.
func retain[S ~[]E, E any](list S, keep func(E) bool) S {
	for i, element := range list {
		if keep(element) {
			continue
		}
		kept := slices.Clone(list[:i])
		for _, later := range list[i+1:] {
			if keep(later) {
				kept = append(kept, later)
			}
		}
		return kept
	}
	return list
}
