package mailboxes

import (
	"crypto/sha256"
	"strings"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// followTime is how long a sender's record of a message stays: for as long as its
// recipient's does, or a little longer.
const followTime = KeepTime + CollectTime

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

// Note keeps what a sender needs to follow a message, unless it is kept. It is decided
// under the sender's subject, after the recipient's record was made: a message that is
// sent again repairs what was lost in between.
func Note(tx *txn.Tx, m Message, now time.Time) error {
	if tx.Version(sentKey(m.From, m.ID)) != 0 {
		return nil
	}
	m.Sent = now.UnixMicro()
	sentTable.Put(tx, sentKey(m.From, m.ID), m, record.Due(now.Add(followTime)))
	if m.LocalID != "" {
		tx.BlindWrite(record.Write{Key: localIDKey(Subject(m.From), m.LocalID, m.ID), Version: 1})
	}
	return nil
}

// FindSent returns a message that a mailbox sent, as it was noted. Its view is of the
// sender's subject.
func FindSent(v record.Reader, sender, id string) (m Message, err error) {
	m, version, err := sentTable.Get(v, sentKey(sender, id))
	if err == nil && version == 0 {
		err = notSent(id)
	}
	return m, err
}

// FindSentLocal is FindSent by the sender's own id. It refuses when several messages have
// it.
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

// Follow returns how a message that was sent stands now. Its view is of the recipient's
// subject.
func Follow(v record.Reader, sent Message) (Message, error) {
	h, found, err := find(v, sent.ID)
	if err == nil && !found { // its time is over
		err = notSent(sent.ID)
	}
	return h.Message, err
}
