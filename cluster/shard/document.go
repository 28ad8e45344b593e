package shard

import (
	"strings"

	"vertebra/index"
	"vertebra/storage"
	"vertebra/storage/record"
)

// DocumentID is a record's id in the search index of a node: its table, its
// subject and the rest of its key.
func DocumentID(k record.Key) string {
	return string([]byte{byte(k.Table)}) + string(k.Subject) + "\x00" + k.Rest
}

// DocumentKey is the inverse of DocumentID.
func DocumentKey(id string) (record.Key, bool) {
	if id == "" {
		return record.Key{}, false
	}
	subject, rest, ok := strings.Cut(id[1:], "\x00")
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
