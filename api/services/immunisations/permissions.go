package immunisations

import (
	"strings"

	"vertebra/api/framework/access"
)

// policy returns the access policy. It is enforced late, because a malformed ID or search is reported before a missing
// permission.
func policy() access.Policy {
	var lines access.Policy
	apis := []string{"immunisation-fhir-api"}
	for _, name := range []string{"CreateImmunization", "UpdateImmunization", "DeleteImmunization"} {
		lines = append(lines, access.Rule{Operation: name, Application: access.Conditional, Privileged: access.Conditional, APIs: apis, CheckedByService: true})
	}
	for _, name := range []string{"ReadImmunization", "SearchImmunizations", "SearchImmunizationsByForm"} {
		lines = append(lines, access.Rule{Operation: name, Worker: access.Open, Application: access.Conditional, Privileged: access.Conditional, Patient: access.OwnRecord, Proxy: true, APIs: apis, CheckedByService: true})
	}
	return lines
}

// permissions maps a vaccine type, or "*" for all types, to the caller's letters of CRUDS.
type permissions map[string]string

// permissionsOf parses an application's scopes, which have the form imms:TYPE.LETTERS. Users may read every type, and
// have no permissions if writes is set.
func permissionsOf(caller access.Caller, writes bool) permissions {
	p := permissions{}
	switch caller.Mode {
	case access.Application, access.PrivilegedApplication:
		for _, scope := range caller.Scopes {
			permission, ours := strings.CutPrefix(strings.ToUpper(scope), "IMMS:")
			if vaccine, letters, _ := strings.Cut(permission, "."); ours && letters != "" && strings.Trim(letters, "CRUDS") == "" {
				p[vaccine] += letters
			}
		}
	case access.HealthcareWorker, access.Patient:
		if !writes && (caller.Mode == access.HealthcareWorker || caller.IdentityVerified()) {
			p["*"] = "RS"
		}
	}
	return p
}

// allowAny reports whether the letter is granted for at least one vaccine type.
func (p permissions) allowAny(letter string) bool {
	for _, letters := range p {
		if strings.Contains(letters, letter) {
			return true
		}
	}
	return false
}

func (p permissions) allow(letter, vaccine string) bool {
	return strings.Contains(p[vaccine], letter) || strings.Contains(p["*"], letter)
}
