package mailboxes

import (
	"encoding/binary"
	"slices"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// minTimerDelay is the delay of a timer that has more work. It must be positive.
const minTimerDelay = time.Microsecond

// cleanupBatch is about how many records one run of a timer deletes.
const cleanupBatch = 1000

// MessageDue is the timer of a message. It expires an incomplete upload, or an uncollected message, whose sender gets a
// report. Later runs delete the content, and finally the message.
func MessageDue(tx *txn.Tx, key record.Key, now time.Time) error {
	h, found, err := find(tx, key.Rest)
	if err != nil || !found {
		return err
	}
	switch h.State {
	case Uploading:
		h.State, h.Ended = Undeliverable, now.UnixMicro()
		h.write(tx, nil, now.Add(minTimerDelay))
	case Accepted:
		if err := h.leaveInbox(tx, Undeliverable, now); err != nil {
			return err
		}
		if h.Type == Data && isID(h.From) && h.From != Notifier {
			h.scheduleTask(tx, now)
		}
	default:
		err = h.clean(tx, now)
	}
	return err
}

// Uncollected returns the notification that MessageDue would expire, if the key is that of one in an inbox. Its Body is
// empty unless the content is inline.
func Uncollected(r record.Reader, key record.Key) (d Draft, found bool, err error) {
	h, found, err := find(r, key.Rest)
	return Draft{h.Message, h.Body}, found && h.IsWaitingNotification(), err
}

// IsWaitingNotification reports whether the message is from Notifier, and in its inbox.
func (m Message) IsWaitingNotification() bool { return m.From == Notifier && m.State == Accepted }

// clean deletes some chunks of a finished message. When none remain and tracking has ended, it deletes the message.
//
// Guard: the message is a precondition, and accepts no more chunks once it has finished.
func (h *storedMessage) clean(tx *txn.Tx, now time.Time) error {
	if h.Content == "" {
		if until := h.until(); now.Before(until) {
			h.write(tx, nil, until)
			return nil
		}
		tx.Delete(h.Key)
		return nil
	}
	for found, err := range tx.Scan(h.ContentSubject(), record.MessageChunks) {
		if err != nil {
			return err
		}
		if len(tx.Pending().Writes) >= cleanupBatch {
			h.write(tx, nil, now.Add(minTimerDelay))
			return nil
		}
		c, err := chunkTable.Value(found)
		if err != nil {
			return err
		}
		n := 0
		if len(found.Key.Rest) == 4 {
			n = int(binary.BigEndian.Uint32([]byte(found.Key.Rest)))
		}
		for _, attempt := range c.Open {
			Upload{h.Message, n, attempt}.deletePieces(tx, maxPieces)
		}
		Upload{h.Message, n, c.Attempt}.deletePieces(tx, c.Pieces)
		tx.Delete(found.Key)
	}
	h.Content = ""
	h.write(tx, nil, slices.MaxFunc([]time.Time{h.until(), now.Add(minTimerDelay)}, time.Time.Compare))
	return nil
}

// until returns the end of the message's tracking period.
func (h *storedMessage) until() time.Time {
	return time.UnixMicro(max(h.Sent, h.Arrived)).Add(KeepTime)
}

// SentDue is the timer that deletes the sender's tracking record.
func SentDue(tx *txn.Tx, key record.Key, _ time.Time) error {
	m, version, err := sentTable.Get(tx, key)
	if err != nil || version == 0 {
		return err
	}
	tx.Delete(key)
	if m.LocalID != "" {
		tx.BlindDelete(localIDKey(key.Subject, m.LocalID, m.ID))
	}
	return nil
}
