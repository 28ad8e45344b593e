package pointers

import "vertebra/api/framework/access"

// apis are the names under which scopes are for the service.
var apis = []string{"record-locator", "national-record-locator"}

// table is who may do what (contract 2.2, 2.3). Which types of pointers, and whose, is the
// permission of the organisation through the application, which all operations ask for; a
// patient is neither.
var table = access.Table{
	line("SearchPointers"), line("SearchPointersByBody"), line("CountPointers"), line("ReadPointer"),
	line("CreatePointer"), line("UpsertPointer"), line("UpdatePointer"), line("DeletePointer"),
	line("ReadOwnPointer"), line("SearchOwnPointers"), line("SearchOwnPointersByBody"),
}

func line(operation string) access.Line {
	return access.Line{Operation: operation, Worker: access.Asked, Application: access.Asked, Privileged: access.Asked, APIs: apis}
}
