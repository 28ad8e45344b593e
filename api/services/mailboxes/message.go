package mailboxes

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// MaxInline is the most content that is kept in the message's own record; more is kept
// in pieces of this size. It is small enough that nobody waits long for its turn in the
// log, and a call between nodes holds it.
const MaxInline = 256 << 10

// The lives of messages (contract 4.3).
const (
	// CollectTime is how long a message waits to be acknowledged.
	CollectTime = 5 * 24 * time.Hour
	// KeepTime is how long it can be followed.
	KeepTime = 30 * 24 * time.Hour
	// UploadTime is how long a message waits for its next chunk.
	UploadTime = 24 * time.Hour
)

// Type says what a message is.
type Type string

// The types of messages.
const (
	// Data is a message that somebody sent; the empty Type means it too.
	Data Type = "DATA"
	// Report tells a sender what became of a message.
	Report Type = "REPORT"
)

// State says where a message stands.
type State string

// The states of messages.
const (
	// Uploading: chunks are missing; nobody but the sender knows of it.
	Uploading State = "uploading"
	// Accepted: it is in the recipient's inbox.
	Accepted State = "accepted"
	// Acknowledged: the recipient has it.
	Acknowledged State = "acknowledged"
	// Undeliverable: nobody acknowledged it in CollectTime, or nobody finished sending it.
	Undeliverable State = "undeliverable"
)

// Message is a message without its content.
type Message struct {
	// ID is made by MessageID, which puts To into it.
	ID string `json:"id"`
	// From and To are mailboxes. From may be a name that no mailbox has: of a service.
	From     string `json:"from,omitempty"`
	To       string `json:"to"`
	Workflow string `json:"workflow"`
	Type     Type   `json:"type,omitempty"`

	// What the sender said of it, given back as it is.
	LocalID     string `json:"local,omitempty"`
	Subject     string `json:"subject,omitempty"`
	FileName    string `json:"file,omitempty"`
	PartnerID   string `json:"partner,omitempty"`
	Checksum    string `json:"checksum,omitempty"`
	Encrypted   string `json:"encrypted,omitempty"`
	Compressed  string `json:"compressed,omitempty"`
	ContentType string `json:"contentType,omitempty"`
	// WholeType is what the chunks make together, where that is said apart from the type of a
	// chunk. Since cluster.VersionMessagePlaces.
	WholeType string `json:"wholeType,omitempty"`
	// Gzip: each chunk is compressed by itself.
	Gzip bool `json:"gzip,omitempty"`

	// Linked, StatusCode and StatusText are a report's: the message that it is about and
	// what became of it.
	Linked     string `json:"linked,omitempty"`
	StatusCode string `json:"code,omitempty"`
	StatusText string `json:"text,omitempty"`

	// Times of the cluster's clock, in microseconds since 1970; 0 when it has not happened.
	Sent    int64 `json:"sent,omitempty"`
	Arrived int64 `json:"arrived,omitempty"`
	Ended   int64 `json:"ended,omitempty"`

	State State `json:"state,omitempty"`
	// Chunks is in how many parts it is sent, Here how many of them are there, Size the
	// bytes of those.
	Chunks int   `json:"chunks,omitempty"`
	Here   int   `json:"here,omitempty"`
	Size   int64 `json:"size,omitempty"`
	// Content finds the subject of its chunks; empty when the content is in the record.
	Content string `json:"content,omitempty"`
	// About are the people whom a message of the services tells of: who fetches it has an access to each.
	About []string `json:"about,omitempty"`
	// Notify: a service of ours is handed it when it arrives.
	Notify bool `json:"notify,omitempty"`
	// InboxPlace is where in the inbox it was, as Page.Next has it, once it was acknowledged: a client
	// may go on from there. Since cluster.VersionMessagePlaces.
	InboxPlace string `json:"place,omitempty"`
}

// Sum is the SHA-256 of what one request brought.
type Sum [sha256.Size]byte

// Subject is whom everything in a mailbox is about.
func Subject(mailbox string) record.Subject { return record.Subject("mailbox/" + mailbox) }

// MessageID makes the id of a message to a mailbox. Equal seeds give equal ids, which
// is how a message that is sent again is recognised. The id names the mailbox, so that
// it can be told whose message it is.
func MessageID(to, seed string) string {
	sum := sha256.Sum256([]byte(to + "\x00" + seed))
	return fmt.Sprintf("%X_%s", sum[:16], to)
}

// Seed is the seed of a message that was sent under a request id, whose ID is not made yet:
// equal for what is sent again, and no other message's. Clients may well use a request id
// for more than one message. sum is the hash of the whole body.
func (m Message) Seed(request string, sum Sum) string {
	fields, _ := json.Marshal(m) // strings and numbers cannot fail
	return fmt.Sprintf("request:%s:%x:%s", strings.ToLower(request), sum, fields)
}

// recipientOf is the mailbox that a message id names, false when it is no such id.
func recipientOf(id string) (mailbox string, ok bool) {
	sum, mailbox, ok := strings.Cut(id, "_")
	return mailbox, ok && len(sum) == 32 && IsID(sum) && IsID(mailbox)
}

// mailbox is whose inbox the message is for: a report's is the sender's, whereas its To
// names the intended receiver of the message that it is about.
func (m Message) mailbox() string {
	mailbox, _ := recipientOf(m.ID)
	return mailbox
}

func messageKey(id string) (record.Key, bool) {
	to, ok := recipientOf(id)
	return record.Key{Subject: Subject(to), Table: record.Messages, Rest: id}, ok
}

// ContentSubject is whom the chunks of a message are about: a subject in the mailbox's
// slot, and so always in its shard, whose decisions do not wait for the mailbox's. The
// message's Content must have been set by Place.
func (m Message) ContentSubject() record.Subject {
	return record.Subject("mailbox-content/" + m.Content)
}

// Place looks for a Content for the message: some thousand hashes, which is nothing
// beside what is about to be uploaded.
func (m Message) Place() Message {
	slot := Subject(m.mailbox()).Slot()
	for salt := 0; ; salt++ {
		m.Content = m.ID + "/" + strconv.Itoa(salt)
		if m.ContentSubject().Slot() == slot {
			return m
		}
	}
}

// held is a message's record as it was read, and what it says.
type held struct {
	record.Record
	Message
}

// find returns the message of an id, whoever's it is.
func find(v record.Reader, id string) (h held, found bool, err error) {
	key, ok := messageKey(id)
	if !ok {
		return held{}, false, nil
	}
	h, version, err := messageTable.Get(v, key)
	h.Key = key
	return h, version != 0, err
}

// Notifier is the sender of notices that services send. No mailbox has that id.
const Notifier = "SPINE"

// FindMessage returns a message of a mailbox as its owner may see it, with the content
// that stands in its record: not one of others', not one that is not all there. Its view
// is of the mailbox's subject.
func FindMessage(v record.Reader, mailbox, id string) (Message, []byte, error) {
	h, found, err := find(v, id)
	switch {
	case err != nil:
		return Message{}, nil, err
	case !found:
		return Message{}, nil, NoSuchMessage(id)
	case h.mailbox() != mailbox:
		return Message{}, nil, notYours(id)
	case h.State != Accepted:
		return Message{}, nil, Gone(id)
	}
	return h.Message, h.Body, nil
}

// FindHead returns a message as its sender and its recipient may ask about it: the sender always,
// the recipient once it has arrived. To others it does not exist. Its view is of the subject Whose.
func FindHead(v record.Reader, mailbox, id string) (Message, error) {
	h, found, err := find(v, id)
	switch {
	case err != nil:
		return Message{}, err
	case !found || h.mailbox() != mailbox && h.From != mailbox:
		return Message{}, NoSuchMessage(id)
	case h.From != mailbox && h.State != Accepted && h.State != Acknowledged:
		return Message{}, Gone(id)
	}
	return h.Message, nil
}

// Whose is the subject at which a message of an id can be looked for: its recipient's, or
// the given mailbox's for what is no id of ours.
func Whose(id, mailbox string) record.Subject {
	if to, ok := recipientOf(id); ok {
		return Subject(to)
	}
	return Subject(mailbox)
}

// current is find for a message that is sent: what came to nothing is not there, and to take the same for a repetition would
// be to lose it. So then it is another, and always the same other.
func current(v record.Reader, id string) (h held, found bool, err error) {
	for {
		if h, found, err = find(v, id); err != nil || !found || h.State != Undeliverable {
			return h, found, err
		}
		id = MessageID(h.mailbox(), "again:"+id)
	}
}

// FindOwn returns a message that a service has sent, or has begun to, under an id.
func FindOwn(v record.Reader, id string) (Message, bool, error) {
	h, found, err := current(v, id)
	return h.Message, found, err
}

// SentAgain is the id under which Deliver and Commit keep a message of an id: that one, unless what had it came to nothing.
func SentAgain(v record.Reader, id string) (string, error) {
	h, _, err := current(v, id)
	return h.Key.Rest, err
}

// write adds the message's next version to a mutation, with its timer.
func (h held) write(tx *txn.Tx, body []byte, due time.Time) {
	h.Body = body
	messageTable.Put(tx, h.Key, h, record.Due(due))
}

// rename gives the message another id, which no message has.
func (h *held) rename(tx *txn.Tx, id string) {
	if id == h.ID {
		return
	}
	tx.Delete(h.Key)
	h.ID = id
	key, _ := messageKey(id) // of the same mailbox
	h.Record = record.Record{Key: key}
}

// arrive makes the message visible.
func (h *held) arrive(tx *txn.Tx, body []byte, now time.Time) {
	h.State, h.Arrived = Accepted, now.UnixMicro()
	h.write(tx, body, now.Add(CollectTime))
	tx.Append(record.Key{Subject: h.Key.Subject, Table: record.Inboxes}, []byte(h.ID+"\n"+h.Workflow))
	if h.Notify {
		h.run(tx, now)
	}
}

// listing finds the message's place in the inbox: it was written by the same entry.
func (h held) listing(v record.Reader) (record.Record, bool, error) {
	at := string(binary.BigEndian.AppendUint64(nil, h.Index))
	for place, err := range v.ScanFrom(h.Key.Subject, record.Inboxes, at) {
		if err != nil || !strings.HasPrefix(place.Key.Rest, at) {
			return record.Record{}, false, err
		}
		if id, _, _ := strings.Cut(string(place.Body), "\n"); id == h.ID {
			return place, true, nil
		}
	}
	return record.Record{}, false, nil
}

// leave takes the message out of the inbox, for good. With places it says where it was.
func (h *held) leave(tx *txn.Tx, state State, now time.Time, places bool) error {
	place, found, err := h.listing(tx.Untracked())
	if err != nil {
		return err
	}
	if found {
		tx.Require(place.Key, place.Version)
		tx.Delete(place.Key)
		if places {
			h.InboxPlace = token(place.Key.Rest)
		}
	}
	h.State, h.Ended = state, now.UnixMicro()
	due := time.UnixMicro(h.Sent).Add(KeepTime)
	if h.Content != "" {
		due = now // its chunks go first
	}
	h.write(tx, nil, due)
	return nil
}

// token is a place in an inbox as it is handed out, and back.
func token(rest string) string { return hex.EncodeToString([]byte(rest)) }
