package immunisations

import (
	"strings"

	"vertebra/api/framework/access"
)

// table lets every caller come to the operations' own checks: the contract refuses a malformed id
// or search before a caller without permission.
func table() access.Table {
	var lines access.Table
	apis := []string{"immunisation-fhir-api"}
	for _, name := range []string{"CreateImmunization", "UpdateImmunization", "DeleteImmunization"} {
		lines = append(lines, access.Line{Operation: name, Application: access.Asked, Privileged: access.Asked, APIs: apis, Late: true})
	}
	for _, name := range []string{"ReadImmunization", "SearchImmunizations", "SearchImmunizationsByForm"} {
		lines = append(lines, access.Line{Operation: name, Worker: access.Open, Application: access.Asked, Privileged: access.Asked, Patient: access.Own, APIs: apis, Late: true})
	}
	return lines
}

// permissions are the letters of CRUDS that a caller has, by vaccine type; "*" is every type (contract 3).
type permissions map[string]string

// permissionsOf reads an application's scopes imms:TYPE.LETTERS. Users read every type and write
// none, so for an operation that writes they have no permission at all.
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
		if !writes && (caller.Mode == access.HealthcareWorker || caller.Proved()) {
			p["*"] = "RS"
		}
	}
	return p
}

func (p permissions) allow(letter, vaccine string) bool {
	return strings.Contains(p[vaccine], letter) || strings.Contains(p["*"], letter)
}
