package shard

import (
	"strings"

	"github.com/google/uuid"

	"vertebra/index"
	"vertebra/storage"
	"vertebra/storage/record"
)

// DocumentID is a record's id in the search index of a node: its table, its
// subject and the rest of its key.
func DocumentID(k record.Key) string {
	head := string([]byte{byte(k.Table)}) + string(k.Subject)
	// Bleve's dictionary of ids costs by their length, so a UUID takes its sixteen bytes.
	if id, err := uuid.Parse(k.Rest); err == nil && id.String() == k.Rest {
		return head + "\x00u" + string(id[:])
	}
	if k.Rest == "" {
		return head + "\x00"
	}
	return head + "\x00t" + k.Rest
}

// DocumentKey is the inverse of DocumentID.
func DocumentKey(id string) (record.Key, bool) {
	if id == "" {
		return record.Key{}, false
	}
	subject, rest, ok := strings.Cut(id[1:], "\x00")
	if len(rest) == 1+len(uuid.UUID{}) && rest[0] == 'u' {
		rest = uuid.UUID([]byte(rest[1:])).String()
	} else if rest != "" {
		rest = rest[1:]
	}
	return record.Key{Table: record.Table(id[0]), Subject: record.Subject(strings.Clone(subject)), Rest: strings.Clone(rest)}, ok
}

// Recalled says how the records of tables that are recalled (record.Table.IsRecalled) are found. Their documents are neither in
// the log nor in the state: each node makes them when it indexes or checks one.
type Recalled struct {
	Profile *index.Profile
	// Documents are pure. A record without a document is not found.
	Documents map[record.Table]func(record.Record) index.Document
}

// documentOf returns a record's document in a view: the stored one, unless there is a function that makes it.
func documentOf(view *storage.View, key record.Key, made func(record.Record) index.Document) (index.Document, error) {
	if made == nil {
		return view.Document(key)
	}
	found, exists, err := view.Get(key)
	if !exists {
		return nil, err
	}
	return made(found), nil
}
