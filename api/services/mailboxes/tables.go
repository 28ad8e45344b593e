package mailboxes

import (
	"encoding/json"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

var (
	mailboxTable = txn.Table[Mailbox]{ID: record.Mailboxes}
	addressTable = txn.Table[Address]{ID: record.MailboxAddresses}
	sentTable    = txn.Table[Message]{ID: record.SentMessages}
	taskTable    = txn.Table[Message]{ID: record.MailboxTasks}
	chunkTable   = txn.Table[chunk]{ID: record.MessageChunks}

	// messageTable stores a message in the record's attributes, and its inline content in the body.
	messageTable = txn.Table[storedMessage]{
		ID: record.Messages,
		Encode: func(h storedMessage, w *record.Write) (err error) {
			w.Body = h.Body
			w.Attributes, err = json.Marshal(h.Message)
			return err
		},
		Decode: func(rec record.Record) (storedMessage, error) {
			m, err := txn.DecodeJSON[Message](record.Record{Key: rec.Key, Body: rec.Attributes})
			return storedMessage{rec, m}, err
		},
	}
)
