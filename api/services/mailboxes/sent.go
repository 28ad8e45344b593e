package mailboxes

import (
	"crypto/sha256"
	"strings"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// trackingRetention is the lifetime of the sender's tracking record, which must outlast the recipient's record.
const trackingRetention = KeepTime + CollectTime

func sentKey(sender, id string) record.Key {
	return record.Key{Subject: Subject(sender), Table: record.SentMessages, Rest: id}
}

func localIDPrefix(localID string) string {
	sum := sha256.Sum256([]byte(localID))
	return string(sum[:16])
}

func localIDKey(sender record.Subject, localID, id string) record.Key {
	return record.Key{Subject: sender, Table: record.SentLocalIDs, Rest: localIDPrefix(localID) + id}
}

// RecordSent stores the sender's tracking record, unless it exists. It runs on the sender's subject after the message has
// been stored, so a retry repairs a failure between the two.
func RecordSent(tx *txn.Tx, m Message, now time.Time) error {
	if tx.Version(sentKey(m.From, m.ID)) != 0 {
		return nil
	}
	m.Sent = now.UnixMicro()
	sentTable.Put(tx, sentKey(m.From, m.ID), m, record.Due(now.Add(trackingRetention)))
	if m.LocalID != "" {
		tx.BlindWrite(record.Write{Key: localIDKey(Subject(m.From), m.LocalID, m.ID), Version: 1})
	}
	return nil
}

// FindSent returns the tracking record of a message. v must be a view of the sender.
func FindSent(v record.Reader, sender, id string) (m Message, err error) {
	m, version, err := sentTable.Get(v, sentKey(sender, id))
	if err == nil && version == 0 {
		err = notSent(id)
	}
	return m, err
}

// FindSentLocal is like FindSent, but takes the sender's local ID. It fails if that is ambiguous.
func FindSentLocal(v record.Reader, sender, localID string) (Message, error) {
	prefix, id := localIDPrefix(localID), ""
	for place, err := range v.ScanFrom(Subject(sender), record.SentLocalIDs, prefix) {
		if err != nil {
			return Message{}, err
		}
		found, ok := strings.CutPrefix(place.Key.Rest, prefix)
		if !ok {
			break
		}
		if id != "" {
			return Message{}, &Issue{Status: 300, Event: eventTracking, Text: "Several messages have this local id"}
		}
		id = found
	}
	if id == "" {
		return Message{}, notSent("")
	}
	return FindSent(v, sender, id)
}

// Track returns the current state of a sent message. v must be a view of the recipient.
func Track(v record.Reader, sent Message) (Message, error) {
	h, found, err := find(v, sent.ID)
	if err == nil && !found { // its tracking period has ended
		err = notSent(sent.ID)
	}
	return h.Message, err
}
