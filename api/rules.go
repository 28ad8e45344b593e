package api

import (
	"slices"

	"vertebra/api/framework/access"
	"vertebra/api/load"
)

// Rules returns the access policies by service name. An operation without a rule is denied.
func Rules() map[string]access.Policy {
	rules := map[string]access.Policy{"access": accessRules()}
	for _, s := range Declared() {
		if s.Access.Policy != nil {
			rules[s.Name] = s.Access.Policy
		}
	}
	return rules
}

// accessRules returns the policy of the token endpoints.
func accessRules() access.Policy {
	return access.Policy{
		{Operation: "IssueToken", NoTokenReason: "the application's signature is looked at"},
		{Operation: "UserInfo", Worker: access.OwnRecord, Patient: access.OwnRecord, CheckedByService: true},
	}
}

// ServiceScopes returns the application scopes of all services. The sandbox grants them to its applications.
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

// KnownScopes returns all scopes that grant a permission. A final ":*" stands for a name that operators choose, such as
// an event type or a domain.
func KnownScopes() []string {
	scopes := []string{
		"events:create:*", "deid:pseudonymise:*", "deid:reidentify:*", "imms:*", "patient/Bundle.write",
		"patient/Subscription.*", "eps:prescribing", "eps:dispensing", load.HistoryScope,
		access.MailboxScopePrefix + "*",
	}
	for _, table := range Rules() {
		for _, line := range table {
			scopes = append(scopes, line.Scopes...)
			for _, name := range line.APIs {
				scopes = append(scopes, access.APIScopes(name)...)
			}
		}
	}
	for _, persona := range access.Personas() { // adds the scopes that services check themselves
		caller, _ := access.PersonaCaller(persona)
		scopes = append(scopes, caller.Scopes...)
	}
	for _, permission := range scopes {
		scopes = append(scopes, access.WorkerScopes(permission)...)
	}
	slices.Sort(scopes)
	return slices.Compact(scopes)
}

// ServiceMailboxes returns the IDs of the mailboxes that services read. A sender needs a grant for each of them.
func ServiceMailboxes() []string { return Declared().InboxMailboxes() }
