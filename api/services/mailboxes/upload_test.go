package mailboxes

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"vertebra/storage/record"
)

// TestChunks: a message in chunks is invisible until the last is there, whatever the
// order; two tries of one chunk do not mix; the content goes with the message.
func TestChunks(t *testing.T) {
	s := newStore(t)
	m := sample("X26ABC2", "1")
	m.Chunks = 2
	m = m.Place()
	if m.ContentSubject().Slot() != Subject("X26ABC2").Slot() {
		t.Fatal("the content is elsewhere")
	}
	s.apply(Begin(s, m, start))
	s.apply(Begin(s, m, start)) // again: nothing
	late, other := Upload{m, 2, 7}, Upload{m, 2, 8}
	step := func(change record.Mutation, done bool, err error) bool {
		t.Helper()
		s.apply(change, err)
		return done
	}
	step(late.Open(s))
	step(other.Open(s))
	step(late.Piece(s, 0, []byte("late")))
	step(other.Piece(s, 0, []byte("oth")))
	step(other.Piece(s, 1, []byte("er")))
	commit(s, other, m.ID, Uploaded{2, 5, Sum{2}})
	commit(s, late, m.ID, Uploaded{2, 5, Sum{2}}) // the same one: nothing
	_, _, err := late.Commit(s, m.ID, Uploaded{2, 4, Sum{3}}, start)
	refused(t, err, 409, "")
	if !step(late.Piece(s, 1, nil)) {
		t.Fatal("the chunk is there: the other try is done")
	}
	s.apply(late.Discard(s))
	if len(list(t, s, "X26ABC2", "")) != 0 {
		t.Fatal("visible without the first chunk")
	}
	_, _, err = FindMessage(s, "X26ABC2", m.ID)
	refused(t, err, 410, "")
	first := Upload{m, 1, 9}
	step(first.Open(s))
	_, _, err = Upload{m, 1, 10}.Piece(s, 0, nil)
	refused(t, err, 410, "")
	step(first.Piece(s, 0, []byte("first")))
	commit(s, first, m.ID, Uploaded{1, 5, Sum{1}})
	if len(list(t, s, "X26ABC2", "")) != 1 {
		t.Fatal("all chunks are there")
	}
	if !step(first.Open(s)) {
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
	s.apply(Acknowledge(s, "X26ABC2", m.ID, start, true))
	s.run(start.Add(time.Second))
	if n := s.count(record.MessageChunks, record.MessagePieces); n != 0 {
		t.Fatalf("%d records of content are left", n)
	}
	s.run(start.Add(KeepTime))
	if len(s.Records) != 0 {
		t.Fatalf("%d records are left", len(s.Records))
	}
}

// commit ends a try and returns the message as it stands then.
func commit(s *store, u Upload, id string, all Uploaded) Message {
	s.t.Helper()
	change, m, err := u.Commit(s, id, all, start)
	s.apply(change, err)
	return m
}

// TestUploadNamed: a message gets its lasting id when its content is known. The same one
// sent again, and a commit whose outcome was lost, are that message and leave nothing.
func TestUploadNamed(t *testing.T) {
	s := newStore(t)
	lasting := MessageID("X26ABC2", "what was sent")
	upload := func(attempt uint64) Upload {
		m := sample("X26ABC2", fmt.Sprint(attempt)).Place()
		s.apply(Begin(s, m, start))
		u := Upload{m, 1, attempt}
		change, _, err := u.Open(s)
		s.apply(change, err)
		change, _, err = u.Piece(s, 0, []byte("x"))
		s.apply(change, err)
		return u
	}
	first, again := upload(1), upload(2)
	for _, u := range []Upload{first, first, again, again, upload(3)} {
		if m := commit(s, u, lasting, Uploaded{1, 1, Sum{1}}); m.ID != lasting || m.Content != first.Message.Content {
			t.Fatalf("try %d became %+v", u.Attempt, m)
		}
	}
	s.apply(upload(4).Discard(s))
	if got := list(t, s, "X26ABC2", ""); !slices.Equal(got, []string{lasting}) {
		t.Fatal(got)
	}
	if n := s.count(record.Messages, record.MessageChunks, record.MessagePieces); n != 3 {
		t.Fatalf("%d records instead of a message, its chunk and its piece", n)
	}
}

// TestHalfUploaded: what nobody finishes goes, tries that were left included, and can
// be written no more.
func TestHalfUploaded(t *testing.T) {
	s := newStore(t)
	m := sample("X26ABC2", "1")
	m.Chunks = 3
	m = m.Place()
	s.apply(Begin(s, m, start))
	u := Upload{m, 1, 1}
	change, _, err := u.Open(s)
	s.apply(change, err)
	change, _, err = u.Piece(s, 0, []byte("x"))
	s.apply(change, err)
	s.run(start.Add(UploadTime))
	s.run(start.Add(UploadTime + time.Second)) // what is left to do comes a moment later
	if n := s.count(record.MessageChunks, record.MessagePieces); n != 0 {
		t.Fatalf("%d records of content are left", n)
	}
	_, _, err = u.Piece(s, 1, []byte("y"))
	refused(t, err, 410, "")
	_, _, err = u.Open(s)
	refused(t, err, 410, "")
	if s.count(record.MailboxErrands) != 0 {
		t.Fatal("nobody is told of what nobody sent")
	}
	for attempt := range uint64(maxAttempts + 1) {
		s = newStore(t)
		s.apply(Begin(s, m, start))
		for a := range attempt {
			change, _, err := Upload{m, 1, a}.Open(s)
			s.apply(change, err)
		}
	}
	_, _, err = Upload{m, 1, 99}.Open(s)
	refused(t, err, 429, "")
}
