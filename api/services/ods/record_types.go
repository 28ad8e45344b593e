package ods

import (
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// recordTypes declares the service's kinds of record.
func recordTypes() []service.RecordType {
	return []service.RecordType{{
		Table: record.DirectoryOrganisations, Description: "organisations in the directory",
		Auxiliary: []record.Table{record.DirectoryIndexes},
		Retention: service.KeptAsConfiguration(),
	}, {
		Table: record.DirectoryPostcodes, Description: "positions of postcodes",
		Retention: service.KeptAsConfiguration(),
	}}
}
