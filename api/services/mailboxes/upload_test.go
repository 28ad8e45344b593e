package mailboxes

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// A message stays invisible until all chunks have arrived, in any order. Concurrent attempts do not mix, and the
// content is deleted with the message.
func TestChunks(t *testing.T) {
	s := newStore(t)
	m := sample("X26ABC2", "1")
	m.Chunks = 2
	m = m.WithContentSubject()
	if m.ContentSubject().Slot() != Subject("X26ABC2").Slot() {
		t.Fatal("the content is elsewhere")
	}
	s.update(func(tx *txn.Tx) error { return Begin(tx, m, start) })
	s.update(func(tx *txn.Tx) error { return Begin(tx, m, start) }) // idempotent
	late, other := Upload{m, 2, 7}, Upload{m, 2, 8}
	step := func(change record.Mutation, done bool, err error) bool {
		t.Helper()
		s.apply(change, err)
		return done
	}
	step(try(s, late.Open))
	step(try(s, other.Open))
	step(s.piece(late, 0, []byte("late")))
	step(s.piece(other, 0, []byte("oth")))
	step(s.piece(other, 1, []byte("er")))
	commit(s, other, m.ID, UploadSummary{2, 5, Sum{2}})
	commit(s, late, m.ID, UploadSummary{2, 5, Sum{2}}) // a duplicate
	_, _, err := try(s, func(tx *txn.Tx) (Message, error) { return late.Commit(tx, m.ID, UploadSummary{2, 4, Sum{3}}, start) })
	refused(t, err, 409, "")
	if !step(s.piece(late, 1, nil)) {
		t.Fatal("the chunk is there: the other try is done")
	}
	s.update(func(tx *txn.Tx) error { return late.Discard(tx) })
	if len(list(t, s, "X26ABC2", "")) != 0 {
		t.Fatal("visible without the first chunk")
	}
	_, _, err = FindMessage(s, "X26ABC2", m.ID)
	refused(t, err, 410, "")
	first := Upload{m, 1, 9}
	step(try(s, first.Open))
	_, _, err = s.piece(Upload{m, 1, 10}, 0, nil)
	refused(t, err, 410, "")
	step(s.piece(first, 0, []byte("first")))
	commit(s, first, m.ID, UploadSummary{1, 5, Sum{1}})
	if len(list(t, s, "X26ABC2", "")) != 1 {
		t.Fatal("all chunks are there")
	}
	if !step(try(s, first.Open)) {
		t.Fatal("a chunk that was acknowledged is sent again in vain")
	}
	found, _, err := FindMessage(s, "X26ABC2", m.ID)
	if err != nil || found.Size != 10 {
		t.Fatal(found, err)
	}
	var whole []byte
	for n := 1; n <= 2; n++ {
		part, err := FindPart(s, found, n)
		if err != nil {
			t.Fatal(err)
		}
		for piece := range part.Pieces() {
			body, err := part.Piece(s, piece)
			if err != nil {
				t.Fatal(err)
			}
			whole = append(whole, body...)
		}
	}
	if string(whole) != "firstother" {
		t.Fatal(string(whole))
	}
	_, err = FindPart(s, found, 3)
	refused(t, err, 404, "20")
	s.update(func(tx *txn.Tx) error { return Acknowledge(tx, "X26ABC2", m.ID, start) })
	s.run(start.Add(time.Second))
	if n := s.count(record.MessageChunks, record.MessagePieces); n != 0 {
		t.Fatalf("%d records of content are left", n)
	}
	s.run(start.Add(KeepTime))
	if len(s.Records) != 0 {
		t.Fatalf("%d records are left", len(s.Records))
	}
}

// commit commits an attempt and returns the updated message.
func commit(s *store, u Upload, id string, all UploadSummary) Message {
	s.t.Helper()
	change, m, err := try(s, func(tx *txn.Tx) (Message, error) { return u.Commit(tx, id, all, start) })
	s.apply(change, err)
	return m
}

// A message gets its final ID at commit. A duplicate upload or a repeated commit leaves no extra records.
func TestUploadNamed(t *testing.T) {
	s := newStore(t)
	lasting := MessageID("X26ABC2", "what was sent")
	upload := func(attempt uint64) Upload {
		m := sample("X26ABC2", fmt.Sprint(attempt)).WithContentSubject()
		s.update(func(tx *txn.Tx) error { return Begin(tx, m, start) })
		u := Upload{m, 1, attempt}
		change, _, err := try(s, u.Open)
		s.apply(change, err)
		change, _, err = s.piece(u, 0, []byte("x"))
		s.apply(change, err)
		return u
	}
	first, again := upload(1), upload(2)
	for _, u := range []Upload{first, first, again, again, upload(3)} {
		if m := commit(s, u, lasting, UploadSummary{1, 1, Sum{1}}); m.ID != lasting || m.Content != first.Message.Content {
			t.Fatalf("try %d became %+v", u.Attempt, m)
		}
	}
	s.update(func(tx *txn.Tx) error { return upload(4).Discard(tx) })
	if got := list(t, s, "X26ABC2", ""); !slices.Equal(got, []string{lasting}) {
		t.Fatal(got)
	}
	if n := s.count(record.Messages, record.MessageChunks, record.MessagePieces); n != 3 {
		t.Fatalf("%d records instead of a message, its chunk and its piece", n)
	}
}

// An abandoned upload is deleted with all its attempts, and accepts no further pieces.
func TestHalfUploaded(t *testing.T) {
	s := newStore(t)
	m := sample("X26ABC2", "1")
	m.Chunks = 3
	m = m.WithContentSubject()
	s.update(func(tx *txn.Tx) error { return Begin(tx, m, start) })
	u := Upload{m, 1, 1}
	change, _, err := try(s, u.Open)
	s.apply(change, err)
	change, _, err = s.piece(u, 0, []byte("x"))
	s.apply(change, err)
	s.run(start.Add(UploadTime))
	s.run(start.Add(UploadTime + time.Second)) // the cleanup is a second run of the timer
	if n := s.count(record.MessageChunks, record.MessagePieces); n != 0 {
		t.Fatalf("%d records of content are left", n)
	}
	_, _, err = s.piece(u, 1, []byte("y"))
	refused(t, err, 410, "")
	_, _, err = try(s, u.Open)
	refused(t, err, 410, "")
	if s.count(record.MailboxTasks) != 0 {
		t.Fatal("nobody is told of what nobody sent")
	}
	for attempt := range uint64(maxAttempts + 1) {
		s = newStore(t)
		s.update(func(tx *txn.Tx) error { return Begin(tx, m, start) })
		for a := range attempt {
			change, _, err := try(s, Upload{m, 1, a}.Open)
			s.apply(change, err)
		}
	}
	_, _, err = try(s, Upload{m, 1, 99}.Open)
	refused(t, err, 429, "")
}
