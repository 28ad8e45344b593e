package mailboxes

import (
	"encoding/binary"
	"slices"
	"time"

	"vertebra/storage/record"
)

// atOnce is how soon a timer runs again that has more to do: it must be later than now.
const atOnce = time.Microsecond

// cleanedAtOnce is about how many records one run of a timer deletes.
const cleanedAtOnce = 1000

// MessageDue is the timer of table Messages. What nobody acknowledged in time leaves the
// inbox and is reported to its sender, what nobody finished sending is given up; then the
// content goes, and at last the message.
func MessageDue(v record.Reader, key record.Key, now time.Time) (record.Mutation, error) {
	var change record.Mutation
	h, found, err := find(v, key.Rest)
	if err != nil || !found {
		return change, err
	}
	switch h.State {
	case Uploading:
		h.State, h.Ended = Undeliverable, now.UnixMicro()
		h.write(&change, nil, now.Add(atOnce))
	case Accepted:
		if err := h.leave(v, &change, Undeliverable, now, false); err != nil {
			return change, err
		}
		if h.Type == Data && IsID(h.From) {
			h.run(&change, now)
		}
	default:
		err = h.clean(v, &change, now)
	}
	return change, err
}

// clean deletes what is left of a message that has come to its end: some of its chunks,
// or the message itself when there are none and it can no longer be followed.
func (h *held) clean(v record.Reader, m *record.Mutation, now time.Time) error {
	if h.Content == "" {
		if until := h.until(); now.Before(until) {
			h.write(m, nil, until)
			return nil
		}
		remove(m, h.Record)
		return nil
	}
	for found, err := range v.Scan(h.ContentSubject(), record.MessageChunks) {
		if err != nil {
			return err
		}
		if len(m.Writes) >= cleanedAtOnce {
			h.write(m, nil, now.Add(atOnce))
			return nil
		}
		c := heldChunk{Record: found}
		if err := decode(found.Body, &c.chunk); err != nil {
			return err
		}
		n := 0
		if len(found.Key.Rest) == 4 {
			n = int(binary.BigEndian.Uint32([]byte(found.Key.Rest)))
		}
		for _, attempt := range c.Open {
			Upload{h.Message, n, attempt}.deletePieces(m, maxPieces)
		}
		Upload{h.Message, n, c.Attempt}.deletePieces(m, c.Pieces)
		remove(m, found)
	}
	h.Content = ""
	h.write(m, nil, slices.MaxFunc([]time.Time{h.until(), now.Add(atOnce)}, time.Time.Compare))
	return nil
}

// until is how long the message can be followed.
func (h *held) until() time.Time { return time.UnixMicro(max(h.Sent, h.Arrived)).Add(KeepTime) }

// SentDue is the timer of table SentMessages: the sender can no longer follow the message.
func SentDue(v record.Reader, key record.Key, _ time.Time) (record.Mutation, error) {
	var change record.Mutation
	sent, found, err := v.Get(key)
	if err != nil || !found {
		return change, err
	}
	var m Message
	if err := decode(sent.Body, &m); err != nil {
		return change, err
	}
	remove(&change, sent)
	if m.LocalID != "" {
		change.Writes = append(change.Writes, record.Write{Key: localIDKey(key.Subject, m.LocalID, m.ID)})
	}
	return change, nil
}
