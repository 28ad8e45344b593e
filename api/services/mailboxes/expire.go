package mailboxes

import (
	"encoding/binary"
	"slices"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// atOnce is how soon a timer runs again that has more to do: it must be later than now.
const atOnce = time.Microsecond

// cleanedAtOnce is about how many records one run of a timer deletes.
const cleanedAtOnce = 1000

// MessageDue is the timer of table Messages. What nobody acknowledged in time leaves the
// inbox and is reported to its sender, what nobody finished sending is given up; then the
// content goes, and at last the message.
func MessageDue(tx *txn.Tx, key record.Key, now time.Time) error {
	h, found, err := find(tx, key.Rest)
	if err != nil || !found {
		return err
	}
	switch h.State {
	case Uploading:
		h.State, h.Ended = Undeliverable, now.UnixMicro()
		h.write(tx, nil, now.Add(atOnce))
	case Accepted:
		if err := h.leave(tx, Undeliverable, now, false); err != nil {
			return err
		}
		if h.Type == Data && IsID(h.From) {
			h.run(tx, now)
		}
	default:
		err = h.clean(tx, now)
	}
	return err
}

// clean deletes what is left of a message that has come to its end: some of its chunks,
// or the message itself when there are none and it can no longer be followed.
func (h *held) clean(tx *txn.Tx, now time.Time) error {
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
		if len(tx.Pending().Writes) >= cleanedAtOnce {
			h.write(tx, nil, now.Add(atOnce))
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
	h.write(tx, nil, slices.MaxFunc([]time.Time{h.until(), now.Add(atOnce)}, time.Time.Compare))
	return nil
}

// until is how long the message can be followed.
func (h *held) until() time.Time { return time.UnixMicro(max(h.Sent, h.Arrived)).Add(KeepTime) }

// SentDue is the timer of table SentMessages: the sender can no longer follow the message.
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
