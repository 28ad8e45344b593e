package mailboxes

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// The limits of an upload.
const (
	// MaxChunkBytes limits the body of one request.
	MaxChunkBytes = 100 << 20
	// MaxMessageBytes limits the total size of a message.
	MaxMessageBytes = 100 << 30
	// MaxChunks limits the chunks of a message.
	MaxChunks = 9999
	// maxPieces limits the pieces of a chunk.
	maxPieces = MaxChunkBytes / MaxInline
	// maxAttempts limits the running or abandoned uploads of one chunk.
	maxAttempts = 8
)

// ErrBadDraft means that a draft has a malformed ID or more than MaxInline bytes.
var ErrBadDraft = errors.New("mailboxes: invalid draft")

// chunk is the upload state of one chunk. Each attempt writes its own pieces, and the first to commit wins.
type chunk struct {
	// Open lists the unfinished attempts.
	Open []uint64 `json:"open,omitempty"`
	// Attempt is the committed attempt, if Pieces is not 0.
	Attempt uint64 `json:"attempt,omitempty"`
	Pieces  int    `json:"pieces,omitempty"`
	Bytes   int64  `json:"bytes,omitempty"`
	Sum     []byte `json:"sum,omitempty"`
}

func chunkKey(m Message, n int) record.Key {
	return record.Key{Subject: m.ContentSubject(), Table: record.MessageChunks, Rest: string(binary.BigEndian.AppendUint32(nil, uint32(n)))}
}

func pieceKey(m Message, n int, attempt uint64, piece int) record.Key {
	rest := binary.BigEndian.AppendUint32(nil, uint32(n))
	rest = binary.BigEndian.AppendUint64(rest, attempt)
	rest = binary.BigEndian.AppendUint32(rest, uint32(piece))
	return record.Key{Subject: m.ContentSubject(), Table: record.MessagePieces, Rest: string(rest)}
}

// storedChunk is a chunk's state with its key.
type storedChunk struct {
	Key record.Key
	chunk
}

func findChunk(v record.Reader, m Message, n int) (h storedChunk, err error) {
	h.Key = chunkKey(m, n)
	h.chunk, _, err = chunkTable.Get(v, h.Key)
	return h, err
}

func (h storedChunk) write(tx *txn.Tx) {
	if len(h.Open) == 0 && h.Pieces == 0 {
		tx.Delete(h.Key)
		return
	}
	chunkTable.Put(tx, h.Key, h.chunk)
}

func (h *storedChunk) end(attempt uint64) {
	h.Open = slices.DeleteFunc(h.Open, func(a uint64) bool { return a == attempt })
}

// Begin creates the record of a message to be uploaded, unless it exists. It runs on the mailbox's subject. The ID must
// be unique and is temporary: Commit assigns the final one, which depends on the content.
func Begin(tx *txn.Tx, m Message, now time.Time) error {
	h, found, err := find(tx, m.ID)
	if err != nil || found {
		return err
	}
	h.Message = m
	h.State, h.Type, h.Sent = Uploading, Data, now.UnixMicro()
	h.write(tx, nil, now.Add(UploadTime))
	return nil
}

// Upload is one attempt to upload a chunk: Open, then Piece for each piece, then Commit or Discard. All of these run on
// the message's ContentSubject.
type Upload struct {
	// Message must have its ID and Content set.
	Message Message
	// Chunk counts from 1.
	Chunk int
	// Attempt is a random identifier.
	Attempt uint64
}

// open reads the message and the chunk. done reports that the chunk is already complete.
func (u Upload) open(v record.Reader) (h storedMessage, c storedChunk, done bool, err error) {
	h, found, err := find(v, u.Message.ID)
	switch {
	case err != nil:
		return h, c, false, err
	case !found:
		return h, c, false, NoSuchMessage(u.Message.ID)
	case h.State == Undeliverable:
		return h, c, false, Gone(u.Message.ID)
	case h.State != Uploading:
		return h, c, true, nil
	}
	c, err = findChunk(v, h.Message, u.Chunk)
	return h, c, c.Pieces > 0, err
}

// Open starts the attempt. done reports that the chunk is already complete.
func (u Upload) Open(tx *txn.Tx) (done bool, err error) {
	_, c, done, err := u.open(tx.Untracked())
	if done || err != nil || slices.Contains(c.Open, u.Attempt) {
		return done, err
	}
	if len(c.Open) >= maxAttempts {
		return false, tooManyUploads()
	}
	c.Open = append(c.Open, u.Attempt)
	c.write(tx)
	return false, nil
}

// Piece writes up to MaxInline bytes. done reports that another attempt has completed the chunk.
func (u Upload) Piece(tx *txn.Tx, piece int, body []byte) (done bool, err error) {
	c, err := findChunk(tx, u.Message, u.Chunk)
	if err != nil || c.Pieces > 0 {
		return c.Pieces > 0, err
	}
	if !slices.Contains(c.Open, u.Attempt) || piece >= maxPieces {
		return false, Gone(u.Message.ID)
	}
	// The chunk's record is a precondition. Otherwise a piece written after the cleanup would never be deleted.
	tx.BlindWrite(record.Write{Key: pieceKey(u.Message, u.Chunk, u.Attempt, piece), Version: 1, Body: body})
	return false, nil
}

// UploadSummary summarises the pieces of an attempt.
type UploadSummary struct {
	Pieces int
	Bytes  int64
	Sum    Sum
}

// Commit completes the chunk and returns the updated message, which enters the inbox with its last chunk.
//
// The message is renamed to id; see EffectiveID. If that message exists, the upload is a duplicate: Commit discards it
// and returns the existing message.
func (u Upload) Commit(tx *txn.Tx, id string, all UploadSummary, now time.Time) (m Message, err error) {
	if id != u.Message.ID {
		same, found, err := current(tx, id)
		if found && err == nil && same.Content != u.Message.Content {
			err = u.Discard(tx)
		}
		if found || err != nil {
			return same.Message, err
		}
		id = same.Key.Rest
	}
	h, c, done, err := u.open(tx)
	switch {
	case err != nil:
		return h.Message, err
	case done:
		return h.Message, u.checkDuplicate(tx, all.Sum)
	case !slices.Contains(c.Open, u.Attempt):
		return h.Message, Gone(u.Message.ID)
	}
	if h.Size += all.Bytes; h.Size > MaxMessageBytes {
		return h.Message, TooLarge(MaxMessageBytes)
	}
	c.end(u.Attempt)
	c.Attempt, c.Pieces, c.Bytes, c.Sum = u.Attempt, all.Pieces, all.Bytes, all.Sum[:]
	c.write(tx)
	h.rename(tx, id)
	if h.ChunksReceived++; h.ChunksReceived == h.Chunks {
		h.arrive(tx, nil, now)
	} else {
		h.write(tx, nil, now.Add(UploadTime))
	}
	return h.Message, nil
}

// checkDuplicate rejects a duplicate chunk whose content differs, which would otherwise be lost silently. It cannot check a
// chunk that has been deleted.
func (u Upload) checkDuplicate(v record.Reader, sum Sum) error {
	c, err := findChunk(v, u.Message, u.Chunk)
	if err != nil || len(c.Sum) == 0 || bytes.Equal(c.Sum, sum[:]) {
		return err
	}
	return (&Issue{Status: 409, Event: eventSend, Text: "The chunk was sent before with other content"}).of(u.Message.ID)
}

// Discard ends an uncommitted attempt and deletes its pieces. It also deletes a message without any complete chunk,
// whose ID no client has received.
func (u Upload) Discard(tx *txn.Tx) (err error) {
	c, err := findChunk(tx, u.Message, u.Chunk)
	if err != nil || !slices.Contains(c.Open, u.Attempt) {
		return err
	}
	u.deletePieces(tx, maxPieces)
	c.end(u.Attempt)
	c.write(tx)
	h, found, err := find(tx.Untracked(), u.Message.ID)
	if found && h.State == Uploading && h.ChunksReceived == 0 {
		tx.Delete(h.Key)
	}
	return err
}

// deletePieces deletes blindly, because checking for a piece would read its content.
func (u Upload) deletePieces(tx *txn.Tx, pieces int) {
	for piece := range pieces {
		tx.BlindDelete(pieceKey(u.Message, u.Chunk, u.Attempt, piece))
	}
}

// Part is a complete chunk that can be downloaded.
type Part struct {
	Message Message
	Chunk   int
	chunk
}

// Bytes returns the size of the chunk as it was sent.
func (p Part) Bytes() int64 { return p.chunk.Bytes }

// Pieces returns the number of stored pieces.
func (p Part) Pieces() int { return p.chunk.Pieces }

// FindPart returns a chunk of a message that FindMessage returned, in the same view or a
// later one.
func FindPart(v record.Reader, m Message, n int) (Part, error) {
	if n < 1 || n > m.Chunks {
		return Part{}, NoSuchMessage(m.ID)
	}
	c, err := findChunk(v, m, n)
	if err == nil && c.Pieces == 0 {
		err = Gone(m.ID) // acknowledged or expired in the meantime
	}
	return Part{Message: m, Chunk: n, chunk: c.chunk}, err
}

// Piece returns a piece of the chunk, counted from 0, in any later view.
func (p Part) Piece(v record.Reader, piece int) ([]byte, error) {
	found, ok, err := v.Get(pieceKey(p.Message, p.Chunk, p.Attempt, piece))
	if err == nil && !ok {
		err = Gone(p.Message.ID)
	}
	return found.Body, err
}
