package pointers

import "vertebra/api/framework/access"

// apis lists the API names that a token's scope may use for this service.
var apis = []string{"record-locator", "national-record-locator"}

// table is the access policy. Patients have no access. Every operation also checks the caller's [Permission].
var table = access.Table{
	line("SearchPointers"), line("SearchPointersByBody"), line("CountPointers"), line("ReadPointer"),
	line("CreatePointer"), line("UpsertPointer"), line("UpdatePointer"), line("DeletePointer"),
	line("ReadOwnPointer"), line("SearchOwnPointers"), line("SearchOwnPointersByBody"),
}

func line(operation string) access.Line {
	return access.Line{Operation: operation, Worker: access.Asked, Application: access.Asked, Privileged: access.Asked, APIs: apis}
}
