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
	}, {
		Table: record.Mailboxes, Description: "mailboxes",
		Auxiliary: []record.Table{record.MailboxAddresses, record.MailboxNonces},
		Reapply:   service.NarrowAccess(mailboxes.Mailbox.WithSecretsOf), Reapplied: "new passwords and keys",
	}}
}
