package mailboxes

import (
	"fmt"
	"slices"
	"time"

	"vertebra/api/framework/txn"
)

// Draft is a message with its content, of at most MaxInline bytes.
type Draft struct {
	Message
	Body []byte
}

// Deliver puts messages into one mailbox, in their order, each once: those that are there
// already are left out, but for those that came to nothing (SentAgain).
// Their IDs are made by MessageID; what else the rules keep in a Message (times, state,
// sizes) need not be set. An empty mutation means that all of them are there. Its subject
// is the mailbox's.
//
// Whether the mailbox is registered is not looked at: that is known elsewhere.
func Deliver(tx *txn.Tx, now time.Time, drafts ...Draft) error {
	for i, d := range drafts {
		h, found, err := current(tx, d.ID)
		if err != nil {
			return err
		}
		if found || slices.ContainsFunc(drafts[:i], func(earlier Draft) bool { return earlier.ID == d.ID }) {
			continue
		}
		d.ID = h.Key.Rest
		if d.mailbox() == "" || len(d.Body) > MaxInline {
			return fmt.Errorf("%w: no id of ours, or too large", ErrBadDraft)
		}
		h.Message = d.Message
		h.Chunks, h.Here, h.Size, h.Content = 1, 1, int64(len(d.Body)), ""
		if h.Type == "" {
			h.Type = Data
		}
		h.Sent = now.UnixMicro()
		h.arrive(tx, d.Body, now)
	}
	return nil
}
