package access

import "strings"

// Missing describes each right that the rule requires and the caller lacks. The result depends only on the rule and the
// token, so it reveals nothing about a patient.
func (l Rule) Missing(c Caller) (missing []string) {
	switch {
	case l.NoTokenReason != "", !c.Mode.Known():
		return nil
	case l.Verdict(c.Mode) == Denied:
		return l.missingMode()
	case c.IsProxy() && !l.Proxy:
		return []string{"a proxy may not use this operation"}
	}
	if !l.CoversAPI(c) {
		missing = append(missing, "the token needs the scope "+c.apiPrefix()+l.APIs[0])
	}
	if !l.isScoped(c) {
		missing = append(missing, c.NeedsPermission(l.Scopes...))
	}
	if c.Mode == HealthcareWorker && len(l.Activities) > 0 && !c.HasActivity(l.Activities...) {
		missing = append(missing, "the user's role needs the activity "+strings.Join(l.Activities, " or "))
	}
	if c.Mode == Patient && !c.IdentityVerified() {
		missing = append(missing, "the token needs the vector of trust P9.Cp.Cd, P9.Cp.Ck or P9.Cm")
	}
	if c.IsProxy() && missing == nil { // whether the role exists is a fact about the patient, so this does not say
		missing = append(missing, "a proxy needs a proxy role that is in force for the patient")
	}
	return missing
}

// missingMode names the access modes that the rule admits. It returns nil if there are none.
func (l Rule) missingMode() []string {
	var modes []string
	for _, mode := range [...]Mode{HealthcareWorker, Application, PrivilegedApplication, Patient} {
		if l.Verdict(mode) != Denied {
			modes = append(modes, string(mode))
		}
	}
	if modes == nil {
		return nil
	}
	return []string{"the token needs the access mode " + strings.Join(modes, " or ")}
}

// NeedsPermission says that the caller needs one of the permissions, in the form in which an operator grants them.
func (c Caller) NeedsPermission(permissions ...string) string {
	var scopes []string
	for _, scope := range permissions {
		if c.Mode == HealthcareWorker && isWorkerPermission(scope) {
			scope = c.apiPrefix() + scope
		}
		scopes = append(scopes, scope)
	}
	return "the token needs the scope " + strings.Join(scopes, " or ")
}

// apiPrefix returns the prefix of the scopes that apply to the caller. A token does not record its assurance level, but
// one that has only scopes of level 2 may belong to a user whom a scope of level 3 would not reach.
func (c Caller) apiPrefix() string {
	has := func(prefix string) bool { return scopesOf(Client{Scopes: c.Scopes}, prefix) != nil }
	switch {
	case c.Mode == Patient:
		return scopePatient
	case c.Mode != HealthcareWorker:
		return scopeApplication
	case has(scopeAAL2) && !has(scopeAAL3):
		return scopeAAL2
	}
	return scopeAAL3
}
