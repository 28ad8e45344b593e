package api

import (
	"vertebra/api/framework/service"
	"vertebra/api/framework/visibility"
	"vertebra/api/server/edge"
	"vertebra/storage/record"
)

// Catalogue returns the record types of the services and the server. Only their declarations may be used: the functions
// that need a node have none.
func Catalogue() service.Catalogue { return catalogueOf(declared()).With(nil, serverRecords()...) }

// VisibilityPolicy returns the visibility rules of all services.
func VisibilityPolicy() visibility.Policy { return Catalogue().Visibility() }

func catalogueOf(all edge.Services) service.Catalogue {
	size := 0
	for _, s := range all {
		size += len(s.Records)
	}
	c := make(service.Catalogue, 0, size)
	for _, s := range all {
		for _, t := range s.Records {
			c = append(c, service.DeclaredType{RecordType: t, Service: s.Name, Policy: s.Access.Policy})
		}
	}
	return c
}

// serverRecords declares the tables that belong to no service.
func serverRecords() []service.RecordType {
	return append(systemsRegister().RecordTypes(),
		service.RecordType{Table: record.RateLimits, Description: "limits and quotas"},
		service.InternalTables("the state of the cluster and of a sandbox", record.Settings, record.Seeds),
		service.InternalTables("client-chosen IDs, which lead to records in other tables", record.Aliases, record.AliasFences),
		service.InternalTables("short-lived credentials, which a restore drops or outlasts",
			record.Tokens, record.Sessions, record.UsedAssertions),
		service.InternalTables("the audit log, which stays with the NHS number that was accessed",
			record.AuditLogs, record.AuditBlocks, record.AuditSecrets, record.AuditIndexes),
	)
}
