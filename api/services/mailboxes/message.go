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
	"vertebra/storage/record/prefetch"
)

// MaxInline limits the content stored in a message's own record. Larger content is stored in pieces of this size, which
// fit in a request between nodes and do not hold up the log.
const MaxInline = 256 << 10

// The lifetimes of messages.
const (
	// CollectTime is how long a message waits to be acknowledged.
	CollectTime = 5 * 24 * time.Hour
	// KeepTime is how long a message can be tracked.
	KeepTime = 30 * 24 * time.Hour
	// UploadTime is how long a message waits for its next chunk.
	UploadTime = 24 * time.Hour
)

// Type is the kind of a message.
type Type string

// The types of messages.
const (
	// Data is an ordinary message. It is the default.
	Data Type = "DATA"
	// Report notifies a sender that a message was not collected.
	Report Type = "REPORT"
)

// State is the delivery state of a message.
type State string

// The states of messages.
const (
	// Uploading means that chunks are missing. Only the sender can see the message.
	Uploading State = "uploading"
	// Accepted means that the message is in the recipient's inbox.
	Accepted State = "accepted"
	// Acknowledged means that the recipient has collected it.
	Acknowledged State = "acknowledged"
	// Undeliverable means that it was not acknowledged or not fully uploaded in time.
	Undeliverable State = "undeliverable"
)

// Message holds the metadata of a message.
type Message struct {
	// ID comes from MessageID, and contains the mailbox that stores the message.
	ID string `json:"id"`
	// From and To are mailbox IDs. From may also be Notifier.
	From     string `json:"from,omitempty"`
	To       string `json:"to"`
	Workflow string `json:"workflow"`
	Type     Type   `json:"type,omitempty"`

	// The sender's headers, which the recipient gets unchanged.
	LocalID     string `json:"local,omitempty"`
	Subject     string `json:"subject,omitempty"`
	FileName    string `json:"file,omitempty"`
	PartnerID   string `json:"partner,omitempty"`
	Checksum    string `json:"checksum,omitempty"`
	Encrypted   string `json:"encrypted,omitempty"`
	Compressed  string `json:"compressed,omitempty"`
	ContentType string `json:"contentType,omitempty"`
	// WholeType is the content type of the reassembled chunks.
	WholeType string `json:"wholeType,omitempty"`
	// Gzip reports that each chunk is compressed separately.
	Gzip bool `json:"gzip,omitempty"`

	// In a report, Linked is the original message's ID, and StatusCode and StatusText describe the failure.
	Linked     string `json:"linked,omitempty"`
	StatusCode string `json:"code,omitempty"`
	StatusText string `json:"text,omitempty"`

	// Cluster times in Unix microseconds, or 0 for what has not happened yet.
	Sent    int64 `json:"sent,omitempty"`
	Arrived int64 `json:"arrived,omitempty"`
	Ended   int64 `json:"ended,omitempty"`

	State State `json:"state,omitempty"`
	// Chunks is the total number of chunks. ChunksReceived and Size are the number and bytes of those received.
	Chunks         int   `json:"chunks,omitempty"`
	ChunksReceived int   `json:"here,omitempty"`
	Size           int64 `json:"size,omitempty"`
	// Content determines the subject of the chunks. It is empty for inline content.
	Content string `json:"content,omitempty"`
	// Patients lists the patients that a service's message concerns. A download is audited as an access to each.
	Patients []string `json:"about,omitempty"`
	// Terms is service.Message.Terms, while the message is in the inbox.
	Terms json.RawMessage `json:"terms,omitempty"`
	// Notify marks a message that is passed to a service on arrival.
	Notify bool `json:"notify,omitempty"`
	// InboxPlace is the former inbox position of a message that has left, so that a listing can continue from it.
	InboxPlace string `json:"place,omitempty"`
}

// Sum is the SHA-256 hash of a request body.
type Sum [sha256.Size]byte

// Subject returns the subject of a mailbox's messages.
func Subject(mailbox string) record.Subject { return record.Subject(record.MailboxPrefix + mailbox) }

// MessageID derives the ID of a message from a seed, so that a retry gets the same ID. The ID ends with the mailbox.
func MessageID(to, seed string) string {
	sum := sha256.Sum256([]byte(to + "\x00" + seed))
	return fmt.Sprintf("%X_%s", sum[:16], to)
}

// Seed returns the seed for the ID of a client's message. It covers the headers and the body's hash as well as the
// request ID, because clients may reuse that for different messages.
func (m Message) Seed(request string, sum Sum) string {
	fields, _ := json.Marshal(m) // strings and numbers cannot fail
	return fmt.Sprintf("request:%s:%x:%s", strings.ToLower(request), sum, fields)
}

// recipientOf returns the mailbox in a message ID, and reports whether the ID is well formed.
func recipientOf(id string) (mailbox string, ok bool) {
	sum, mailbox, ok := strings.Cut(id, "_")
	return mailbox, ok && len(sum) == 32 && isID(sum) && isID(mailbox)
}

// mailbox returns the mailbox that stores the message. For a report, that differs from To.
func (m Message) mailbox() string {
	mailbox, _ := recipientOf(m.ID)
	return mailbox
}

func messageKey(id string) (record.Key, bool) {
	to, ok := recipientOf(id)
	return record.Key{Subject: Subject(to), Table: record.Messages, Rest: id}, ok
}

// ContentSubject returns the subject of a message's chunks, once [Message.WithContentSubject] has chosen it. It is in
// the mailbox's slot, but has its own transaction queue.
func (m Message) ContentSubject() record.Subject {
	return record.Subject(record.ContentPrefix + m.Content)
}

// WithContentSubject sets Content so that the chunks are in the mailbox's slot. That takes a few thousand hashes.
func (m Message) WithContentSubject() Message {
	slot := Subject(m.mailbox()).Slot()
	for salt := 0; ; salt++ {
		m.Content = m.ID + "/" + strconv.Itoa(salt)
		if m.ContentSubject().Slot() == slot {
			return m
		}
	}
}

// storedMessage is a message with its record.
type storedMessage struct {
	record.Record
	Message
}

// find reads a message without checking who may see it. It sets the key even if the message is absent.
func find(v record.Reader, id string) (h storedMessage, found bool, err error) {
	key, ok := messageKey(id)
	if !ok {
		return storedMessage{}, false, nil
	}
	h, version, err := messageTable.Get(v, key)
	h.Key = key
	return h, version != 0, err
}

// Notifier is the sender of the services' notifications. It is not a registered mailbox.
const Notifier = "SPINE"

// FindMessage returns a message in a mailbox's inbox, with its inline content. v must be a view of the message.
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

// DownloadHint returns the hint for a view in which only FindMessage reads. That view waits for no other message, although
// a busy mailbox always has one in flight.
func DownloadHint(id string) *prefetch.Hint {
	key, ok := messageKey(id)
	if !ok {
		return nil
	}
	return &prefetch.Hint{Keys: []record.Key{key}, OnlyKeys: true}
}

// FindHead returns a message's metadata to its sender, or to its recipient once it has arrived. Other mailboxes get a
// 404 error. v must be a view of the message.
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

// SubjectOf returns the subject of a message, or that of the given mailbox if the ID is malformed.
func SubjectOf(id, mailbox string) record.Subject {
	if to, ok := recipientOf(id); ok {
		return Subject(to)
	}
	return Subject(mailbox)
}

// current is like find, for a message that is being sent. Treating it as a duplicate of an expired message would lose
// it, so current moves on to an ID derived from the expired one's.
func current(v record.Reader, id string) (h storedMessage, found bool, err error) {
	for {
		if h, found, err = find(v, id); err != nil || !found || h.State != Undeliverable {
			return h, found, err
		}
		id = MessageID(h.mailbox(), "again:"+id)
	}
}

// FindOwn returns the message that a service has sent or started to send under an ID.
func FindOwn(v record.Reader, id string) (Message, bool, error) {
	h, found, err := current(v, id)
	return h.Message, found, err
}

// EffectiveID returns the ID under which Deliver and Commit store a message. It differs from id if that one has expired.
func EffectiveID(v record.Reader, id string) (string, error) {
	h, _, err := current(v, id)
	return h.Key.Rest, err
}

// write stores the message and sets its timer.
func (h storedMessage) write(tx *txn.Tx, body []byte, due time.Time) {
	h.Body = body
	messageTable.Put(tx, h.Key, h, record.Due(due))
}

// rename moves the message to an unused ID. The caller must then write it.
func (h *storedMessage) rename(tx *txn.Tx, id string) {
	if id == h.ID {
		return
	}
	tx.Delete(h.Key)
	h.ID = id
	key, _ := messageKey(id)
	h.Record = record.Record{Key: key}
}

// arrive stores the message and adds it to the inbox.
func (h *storedMessage) arrive(tx *txn.Tx, body []byte, now time.Time) {
	h.State, h.Arrived = Accepted, now.UnixMicro()
	h.write(tx, body, now.Add(CollectTime))
	tx.Append(record.Key{Subject: h.Key.Subject, Table: record.Inboxes}, []byte(h.ID+"\n"+h.Workflow))
	if h.Notify {
		h.scheduleTask(tx, now)
	}
}

// inboxEntry finds the message's inbox entry, which has the same log index as the message's record.
func (h storedMessage) inboxEntry(v record.Reader) (record.Record, bool, error) {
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

// leaveInbox removes the message from the inbox, records its position and drops its content.
//
// Guard: the inbox entry was written together with the message, which is a precondition.
func (h *storedMessage) leaveInbox(tx *txn.Tx, state State, now time.Time) error {
	place, found, err := h.inboxEntry(tx.Untracked())
	if err != nil {
		return err
	}
	if found {
		tx.Require(place.Key, place.Version)
		tx.Delete(place.Key)
		h.InboxPlace = token(place.Key.Rest)
	}
	h.State, h.Ended, h.Terms = state, now.UnixMicro(), nil
	due := time.UnixMicro(h.Sent).Add(KeepTime)
	if h.Content != "" {
		due = now // delete the chunks first
	}
	h.write(tx, nil, due)
	return nil
}

// token encodes an inbox position for clients.
func token(rest string) string { return hex.EncodeToString([]byte(rest)) }
