package candidates

import (
	"strings"

	"github.com/google/uuid"

	"vertebra/index"
	"vertebra/storage"
	"vertebra/storage/record"
)

// DocumentID returns a record's ID in the search index, made of its table, its subject and the rest of its key.
func DocumentID(k record.Key) string {
	head := string([]byte{byte(k.Table)}) + string(k.Subject)
	// Bleve's ID dictionary grows with the length of the IDs, so store a UUID in binary.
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

// RecallIndexing describes how to index the tables for which record.Table.FeedsRecallIndex is true. Their documents are neither
// logged nor stored: each node derives one from the record when it indexes or checks it.
type RecallIndexing struct {
	Profile *index.Profile
	// Documents holds a pure function for each table. A record with an empty document is not indexed.
	Documents map[record.Table]func(record.Record) index.Document
}

// documentOf returns a record's document, derived by made if that is not nil and read from the view otherwise.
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

// Summariser returns the functions that derive the sketches and excerpts of a profile's documents.
func Summariser(p *index.Profile) storage.Summariser {
	return storage.Summariser{Sketch: p.Sketch, AppendExcerpt: p.AppendExcerpt}
}
