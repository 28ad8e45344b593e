package mailboxes

import (
	"slices"
	"time"

	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// MessageTrace empties the services' messages that concern only erased people, and takes them out of their inboxes. The
// ID stays, so that a repeated delivery is still recognised.
func MessageTrace() service.Trace {
	erase := func(tx *txn.Tx, rec record.Record, erased func(string) bool, now time.Time) error {
		h, err := messageTable.Value(rec)
		concernsOthers := slices.ContainsFunc(h.Patients, func(n string) bool { return !erased(n) })
		if err != nil || len(h.Patients) == 0 || concernsOthers {
			return err
		}
		h.Patients, h.Subject, h.LocalID, h.FileName, h.PartnerID = nil, "", "", "", ""
		h.Terms = nil
		switch h.State {
		case Accepted:
			return h.leaveInbox(tx, Acknowledged, now)
		case Uploading:
			h.State, h.Ended = Undeliverable, now.UnixMicro()
		}
		h.write(tx, nil, now) // the timer deletes any chunks, and then waits for the end of the tracking period
		return nil
	}
	return service.Trace{Table: record.Messages, Urgent: true, Erase: erase}
}
