package api

import (
	"time"

	"vertebra/api/framework/alias"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/framework/visibility"
	"vertebra/api/server/delivery"
	"vertebra/api/server/edge"
	"vertebra/api/server/revoked"
	"vertebra/storage/record"
)

// Catalogue returns the record types of the services and the server. Only their declarations may be used: the functions
// that need a node have none.
func Catalogue() service.Catalogue { return catalogueOf(Declared()).With(nil, serverRecords()...) }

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
		revoked.RecordType(),
		service.RecordType{Table: record.RateLimits, Description: "limits and quotas"}.
			Kept(service.KeptAsConfiguration()),
		service.InternalTables("the state of the cluster and of a sandbox", record.Settings, record.Seeds).
			Kept(service.KeptAsConfiguration()),
		service.InternalTables("client-chosen IDs, which lead to records in other tables",
			record.Aliases, record.AliasFences).
			Kept(service.KeptForEver("an ID must not be used twice", aliasTrace())),
		// A restore drops or outlasts these.
		service.InternalTables("access tokens, sessions and other short-lived credentials",
			record.Tokens, record.Sessions, record.UsedAssertions).Kept(service.Retention{
			Period: "at most 12 hours", Why: "they expire",
			Erasure: service.ErasureLeaves,
			Remains: "the NHS number in a token or session, until it expires",
		}),
		service.InternalTables("events, including those that are queued or dead letters",
			record.Events, record.OutboxQueue, record.DeadLetters).Kept(service.Retention{
			Period:  "events 7 days; dead letters 30 days, then the newest 1,000 of each target",
			Why:     "operators can replay and resend them",
			Erasure: service.ErasureLeaves,
			Remains: "events, which may hold any detail, for 7 days; they are no longer delivered",
			Traces:  delivery.Traces(),
		}),
		service.InternalTables("markers of the last event delivered to each subscriber", record.OutboxMarks).
			Kept(service.Retention{
				Period: "for ever", Why: "an event must not be delivered twice",
				Erasure: service.ErasureLeaves,
				Remains: "the NHS number, for ever",
			}),
		service.InternalTables("stored results of writes", record.Outcomes).Kept(service.Retention{
			Period: "24 hours", Why: "recognises retries",
			Erasure: service.ErasureLeaves,
			Remains: "the NHS number and IDs of records, for 24 hours",
		}),
		// An entry stays with the NHS number that was accessed.
		service.InternalTables("the audit log",
			record.AuditLogs, record.AuditBlocks, record.AuditSecrets, record.AuditIndexes,
			record.AuditChains, record.AuditManifests, record.AuditPages).Kept(service.Retention{
			Period: "8 years, or the [audit period](#the-audit-period)", Why: "accountability for every access",
			Erasure: service.ErasureLeaves,
			Remains: "every entry, with the NHS number, until it expires",
		}),
	)
}

// aliasTrace removes the aliases that lead to an erased person.
func aliasTrace() service.Trace {
	erase := func(tx *txn.Tx, rec record.Record, erased func(string) bool, _ time.Time) error {
		if erased(string(alias.PersonOf(rec))) {
			tx.Delete(rec.Key)
		}
		return nil
	}
	return service.Trace{Table: record.Aliases, Erase: erase}
}
