package bulk

import (
	"slices"

	"vertebra/api/framework/access"
)

// allowSMART rejects the operations that a SMART token does not allow. Such a token may run exports, and it may read
// groups if it covers all types. A nil grant allows everything.
func allowSMART(operation string, grant *access.SMARTGrant) error {
	if grant == nil {
		return nil
	}
	switch operation {
	case "Export", "ExportGroup", "ReadJob", "DeleteJob", "ReadFile":
		return nil
	case "ReadMeasure", "SearchMeasures", "EvaluateMeasure":
		return nil // auditDomain checks the types
	case "ReadGroup", "SearchGroups":
		if grant.CoversType("Group") {
			return nil
		}
		return errorCodes.Forbidden("Reading groups with a SMART token requires the scope system/*.read")
	}
	return errorCodes.Forbidden("A SMART token only allows reading; request a token from /oauth2/token")
}

// restrictTypes limits an export without _type to the types that the grant covers. It rejects an export whose _type
// names another type.
func (o *order) restrictTypes(grant *access.SMARTGrant) error {
	uncovered := func(resourceType string) bool { return !grant.CoversType(resourceType) }
	if o.defaultTypes {
		o.Types = slices.DeleteFunc(o.Types, uncovered)
	}
	if at := slices.IndexFunc(o.Types, uncovered); at >= 0 {
		return errorCodes.Forbidden("The token's SMART scopes do not cover the type " + o.Types[at])
	}
	return nil
}

// fileCovered reports whether the grant covers a file of the export. A file of deletions names resources of any
// exported type.
func (o *order) fileCovered(f file, grant *access.SMARTGrant) bool {
	switch f.list {
	case outcomeList:
		return true
	case deletedList:
		return !slices.ContainsFunc(o.Types, func(resourceType string) bool { return !grant.CoversType(resourceType) })
	}
	return grant.CoversType(f.resourceType)
}
