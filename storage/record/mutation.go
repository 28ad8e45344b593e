package record

import (
	"errors"
	"slices"
)

// MaxMutationBytes is the maximum size of an encoded mutation. It limits how much one request can add to a raft entry.
const MaxMutationBytes = 1 << 20

// ErrCorrupt is returned when a command is malformed or uses a format that this release does not support.
var ErrCorrupt = errors.New("record: corrupt or unknown encoding")

// ErrTooLarge is returned when a mutation or a part of it is over its limit.
var ErrTooLarge = errors.New("record: mutation over the size limit")

// RequestID identifies a client's request so that retries can be deduplicated. It is a hash of the application, method,
// path, client-supplied ID and body. The zero value disables deduplication.
type RequestID [32]byte

// IsZero reports whether r is the zero value.
func (r RequestID) IsZero() bool { return r == RequestID{} }

// Mutation is the result of a transaction: a set of changes, and the reads on which they depend. A service builds it
// before it is proposed to raft. Applying it only compares versions and writes one batch, and is atomic.
type Mutation struct {
	// Subject is the subject of the transaction, under which Outcome is stored. Every key in the mutation must belong
	// to the same shard as Subject.
	Subject Subject
	// Time is the cluster time in Unix microseconds, set by the proposing leader. A shard's time is monotonic, so apply
	// uses the later of Time and the shard's current time.
	Time int64
	// Request, if nonzero, is stored with Outcome to deduplicate retries.
	Request RequestID
	// Outcome is returned when Request is retried.
	Outcome Outcome
	// Reads is the transaction's read set. The mutation is rejected if any of these records has changed version.
	Reads []Read
	// Writes are new versions of records, or deletions.
	Writes []Write
	// Appends are unconditional: their key ends in the log index.
	Appends []Append
	// Events are written in the same batch as the change that caused them.
	Events []Event
	// Purges drop the history of Subject's records. They require cluster version 39.
	Purges []Purge
	// Repeatable lets the transaction run again if the outcome is unknown, although it stores no Request. It is not
	// encoded.
	Repeatable bool
}

// IsZero reports whether the mutation would change nothing.
func (m *Mutation) IsZero() bool {
	return len(m.Writes) == 0 && len(m.Appends) == 0 && len(m.Events) == 0 && len(m.Purges) == 0
}

// Read is a precondition: the record must still have the version that the transaction read.
type Read struct {
	Key Key
	// Version is the version read; 0 means that the record was absent.
	Version uint64
}

// Write is one new version of a record.
type Write struct {
	Key Key
	// Version is the new version; 0 deletes the record.
	Version uint64
	// KeepHistory exempts the replaced version from garbage collection.
	KeepHistory bool
	// Compressed means that storage.Compress has replaced Body. Services never set it, and read the original.
	Compressed bool
	Attributes []byte
	Body       []byte
	// SameDocument, if nonzero, is the log index of the replaced version, whose search document and postings the new
	// version inherits. Document and Postings must then be empty. The mutation is rejected if the current version has a
	// different log index. Comparing version numbers is not enough, because they restart at 1 when a record is deleted
	// and recreated.
	SameDocument uint64
	// Reindexes, if nonzero, is the log index of the current version, which is rewritten with a new Document and
	// Postings or in compressed form, but keeps its timestamp. Version, Attributes and Body must be those of the current
	// version. The mutation is rejected if the current version has a different log index.
	Reindexes uint64
	// Inherited means that the version which Reindexes names is from an earlier era; see [Record.Inherited]. The shard
	// sets it, and it requires cluster version 44.
	Inherited bool
	// Document is the encoded search document. It is empty if the record is not searchable.
	Document []byte
	// Postings are the record's secondary index entries. They are computed before the mutation is proposed, so that
	// replicas running different releases cannot diverge.
	Postings []Posting
}

// Posting is a secondary index entry that maps a field and value to a record.
type Posting struct {
	// Field is a number declared by the service's search profile. It is stored on disk.
	Field uint16
	Value []byte
	// Covers makes this a covering index entry: it stores a copy of the search document, which saves a lookup during a
	// search at the cost of disk space.
	Covers bool
}

// covers is the bit that encodes Posting.Covers. It lies above all field numbers.
const covers = 1 << 16

// Code packs Field and Covers into one number, as stored in the log and the state.
func (p Posting) Code() uint64 {
	if p.Covers {
		return covers | uint64(p.Field)
	}
	return uint64(p.Field)
}

// PostingOf is the inverse of [Posting.Code]. It reports false if code is invalid.
func PostingOf(code uint64, value []byte) (Posting, bool) {
	return Posting{Field: uint16(code), Value: value, Covers: code&covers != 0}, code < 2*covers
}

// Append creates a record unconditionally. The log index and the append's ordinal within the entry are added to
// Key.Rest to make the key unique.
type Append struct {
	Key  Key
	Body []byte
}

// Purge makes garbage of every version that its mutation or an earlier one has replaced, whatever their
// Write.KeepHistory. That includes the history of records that were deleted long ago. It changes no current version, and
// the history stays readable until garbage collection reaches the mutation.
//
// A summary may be stored as a delta from its history, so a purge may cover it only once it has been deleted.
type Purge struct {
	Scope PurgeScope
	// Table and Rest select the records, as far as Scope uses them.
	Table Table
	Rest  string
}

// PurgeScope says which of a subject's records a [Purge] covers.
type PurgeScope uint8

// The scopes of a purge. The numbers are stored in the log and the state.
const (
	// PurgeRecord covers the one record with Table and Rest.
	PurgeRecord PurgeScope = 1
	// PurgeTable covers all records in Table.
	PurgeTable PurgeScope = 2
	// PurgeSubject covers the records in all tables of the services.
	PurgeSubject PurgeScope = 3
)

// valid reports whether the purge has a scope, and names no table of packages cluster and storage.
func (p Purge) valid() bool {
	return p.Scope >= PurgeRecord && p.Scope <= PurgeSubject && p.Table < OutboxCursors
}

// Event is a notification emitted by a mutation.
type Event struct {
	// Type is the event's name in the public catalogue.
	Type string
	// Subject is the patient or other entity that the event concerns.
	Subject Subject
	Body    []byte
}

// Outcome is the stored result of a request. It holds just enough to render the response again for a retry, subject to
// the caller's permissions.
type Outcome struct {
	// Status is the HTTP status of the original response.
	Status uint16
	// Version is the version of the record in the response.
	Version uint64
	// Subject is the subject of the record in the response.
	Subject Subject
	// Note is service-defined data, such as a generated ID.
	Note []byte
	// If set, Receipt describes the request for the audit log, in case its node is lost with the entry. It requires
	// cluster version 44.
	Receipt []byte
}

// Footprint returns the distinct slots that the mutation modifies. It is stored in the log entry's header, so that a
// reader can check whether a pending entry affects it without decoding the entry. It lists slots rather than subjects
// because subjects that are read together share a slot.
func (m *Mutation) Footprint() []uint64 {
	slots := make([]uint64, 0, 1)
	touch := func(s Subject) {
		if slot := uint64(s.Slot()); !slices.Contains(slots, slot) {
			slots = append(slots, slot)
		}
	}
	if m.Subject != "" {
		touch(m.Subject)
	}
	for i := range m.Writes {
		touch(m.Writes[i].Key.Subject)
	}
	for i := range m.Appends {
		touch(m.Appends[i].Key.Subject)
	}
	return slots
}

// Kind is the type of a [Command].
type Kind uint8

// Command kinds. The numbers are stored in the log.
const (
	// KindMarker is a no-op, which a new leader commits to establish its term.
	KindMarker Kind = 1
	// KindMutation applies Command.Mutation.
	KindMutation Kind = 2
	// KindCollect drops versions and postings that no read at or above Command.Floor needs.
	KindCollect Kind = 3
	// KindWipe removes all the shard's records, postings, outcomes and events, except for the tables in Command.Keep.
	// It may be used only to reset a sandbox.
	KindWipe Kind = 4
	// KindTrim drops the events at or below Command.Floor, which have been delivered.
	KindTrim Kind = 5
	// KindPrepareSplit starts preparing the split described by Command.Split.
	KindPrepareSplit Kind = 6
	// KindMigrateKeys performs one bounded step of the key migration that precedes and follows a split, and follows a merge.
	KindMigrateKeys Kind = 7
	// KindSplit applies Command.Mutation and then moves the upper half of the shard's slots to the shard named by
	// Command.Split. It is rejected if the shard has an event above Command.Floor.
	KindSplit Kind = 8
	// KindFreeze makes the shard immutable, so that the shard named by Command.Merge can absorb it. It is rejected if
	// the shard has an event above Command.Floor.
	KindFreeze Kind = 9
	// KindAbsorb takes over the slots of the frozen neighbour named by Command.Merge, atomically with Command.Mutation.
	KindAbsorb Kind = 10
)

// Command is one state machine operation. A raft entry may contain several. Kind determines which other fields are
// used.
type Command struct {
	Kind     Kind
	Mutation Mutation // KindMutation, KindSplit, KindAbsorb
	Floor    uint64   // KindCollect, KindTrim, KindSplit, KindFreeze
	Keep     []Table  // KindWipe
	Split    Split    // KindPrepareSplit, KindSplit
	Merge    Merge    // KindFreeze, KindAbsorb
}

// Merge describes a merge of two shards.
type Merge struct {
	// Generation is the expected generation of the shard that applies the command. It makes the command idempotent.
	Generation uint32
	// With is the number of the other shard.
	With uint16
	// Frozen is the log index at which the other shard was frozen; 0 in KindFreeze.
	Frozen uint64
}

// Split describes a split of a shard.
type Split struct {
	// Generation is the shard's generation before the split. It makes the command idempotent.
	Generation uint32
	// New is the ID of the shard that the split creates.
	New uint16
	// Servers is the initial membership of the new shard's raft group, encoded by package cluster.
	Servers []byte
}

// Result is the result of applying a command.
type Result struct {
	// Index is the entry's log index, and Ordinal is the command's position within the entry.
	Index   uint64
	Ordinal int
	// Conflict is the first precondition that failed, or nil if none did.
	Conflict *Conflict
	// If the request is a duplicate, nothing is applied and Replay holds the original outcome. ReplayIndex is the
	// original's log index, which must be visible before the response is sent.
	Replay      *Outcome
	ReplayIndex uint64
}

// Conflict describes a failed precondition.
type Conflict struct {
	Key Key
	// CurrentVersion is the record's current version, or 0 if it does not exist.
	CurrentVersion uint64 `json:"Have"`
}
