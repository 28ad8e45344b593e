package pointers

import (
	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
)

// apis lists the API names that a token's scope may use for this service.
var apis = service.PointerAPIs()

// accessPolicy is the access policy. Patients have no access. Every operation also checks the caller's [Permission].
var accessPolicy = access.Policy{
	accessRule("SearchPointers"), accessRule("SearchPointersByBody"), accessRule("CountPointers"), accessRule("ReadPointer"),
	accessRule("CreatePointer"), accessRule("UpsertPointer"), accessRule("UpdatePointer"), accessRule("DeletePointer"),
	accessRule("ReadOwnPointer"), accessRule("SearchOwnPointers"), accessRule("SearchOwnPointersByBody"),
	accessRule("ListOwnPointers"),
}

func accessRule(operation string) access.Rule {
	return access.Rule{Operation: operation, Worker: access.Conditional, Application: access.Conditional, Privileged: access.Conditional, APIs: apis}
}
