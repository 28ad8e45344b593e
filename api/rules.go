package api

import (
	"slices"

	"vertebra/api/framework/access"
)

// Rules are the tables of who may do what, by the name of the service. Each stands beside
// the rules of its service; those of the edge itself are here. What no line is about
// nobody may do.
func Rules() map[string]access.Table {
	rules := map[string]access.Table{"access": accessRules()}
	for _, s := range declared() {
		if s.Access.Policy != nil {
			rules[s.Name] = s.Access.Policy
		}
	}
	return rules
}

// accessRules: who has no token yet asks for one.
func accessRules() access.Table {
	return access.Table{
		{Operation: "IssueToken", Without: "the application's signature is looked at"},
		{Operation: "UserInfo", Worker: access.Own, Patient: access.Own, Late: true},
	}
}

// ServiceScopes are the scopes for every service, of an application on its own: what a
// sandbox registers its applications with.
func ServiceScopes() []string {
	var scopes []string
	for _, table := range Rules() {
		for _, line := range table {
			for _, name := range line.APIs {
				scopes = append(scopes, access.ApplicationScope(name))
			}
		}
	}
	slices.Sort(scopes)
	return slices.Compact(scopes)
}

// KnownScopes are all scopes that allow something. One that ends in ":*" stands for all that begin so: a name follows that
// operators choose, such as an event type or a domain.
func KnownScopes() []string {
	scopes := []string{"events:create:*", "deid:pseudonymise:*", "deid:reidentify:*", "imms:*", "patient/Bundle.write", "patient/Subscription.*"}
	for _, table := range Rules() {
		for _, line := range table {
			scopes = append(scopes, line.Needs...)
			for _, name := range line.APIs {
				scopes = append(scopes, access.APIScopes(name)...)
			}
		}
	}
	for _, persona := range access.Personas() { // have those that a service asks for by itself
		caller, _ := access.PersonaCaller(persona)
		scopes = append(scopes, caller.Scopes...)
	}
	slices.Sort(scopes)
	return slices.Compact(scopes)
}
