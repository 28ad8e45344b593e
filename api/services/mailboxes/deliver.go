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

// Deliver adds messages to one mailbox, in order. It skips any that exist, unless they expired; see EffectiveID. The IDs
// must come from MessageID. Deliver sets the times, state and sizes.
//
// The transaction must be on the mailbox's subject. The caller must check that the mailbox is registered.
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
			return fmt.Errorf("%w: malformed ID or too much content", ErrBadDraft)
		}
		h.Message = d.Message
		h.Chunks, h.ChunksReceived, h.Size, h.Content = 1, 1, int64(len(d.Body)), ""
		if h.Type == "" {
			h.Type = Data
		}
		h.Sent = now.UnixMicro()
		h.arrive(tx, d.Body, now)
	}
	return nil
}
