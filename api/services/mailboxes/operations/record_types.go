package operations

import (
	"vertebra/api/framework/service"
	"vertebra/api/services/mailboxes"
	"vertebra/storage/record"
)

// recordTypes declares the service's kinds of record.
func recordTypes() []service.RecordType {
	return []service.RecordType{{
		Table: record.Messages, Description: "messages",
		Auxiliary: []record.Table{
			record.Inboxes, record.SentMessages, record.SentLocalIDs, record.MessageChunks, record.MessagePieces,
			record.MailboxTasks,
		},
		Retention: service.Retention{
			Period: "content until collected, or 5 days; tracking 35 days", Why: "the periods of the national service",
			Erasure: service.ErasureDeletes,
			Remains: "messages from clients, and those about several patients: content 5 days, headers 35",
			Traces:  []service.Trace{mailboxes.MessageTrace()},
		},
	}, {
		Table: record.Mailboxes, Description: "mailboxes",
		Auxiliary: []record.Table{record.MailboxAddresses, record.MailboxNonces},
		Retention: service.KeptAsConfiguration(),
		Reapply:   mailboxes.Reapply, Reapplied: "removals, workflows taken away, and new secrets",
	}}
}
