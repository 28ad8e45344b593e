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

// The limits of an upload (contract 4.3).
const (
	// MaxChunkBytes is the most that one request may bring.
	MaxChunkBytes = 100 << 20
	// MaxMessageBytes is the most that all chunks of a message may come to.
	MaxMessageBytes = 100 << 30
	// MaxChunks bounds in how many chunks a message may be sent.
	MaxChunks = 9999
	// maxPieces is how many pieces a chunk has at most.
	maxPieces = MaxChunkBytes / MaxInline
	// maxAttempts bounds how many uploads of one chunk may be under way or have been left.
	maxAttempts = 8
)

// ErrBadDraft: a service tried to deliver what has no id of ours or is too large to be
// delivered at once.
var ErrBadDraft = errors.New("mailboxes: not a message that can be delivered at once")

// chunk is what is known of one chunk. Each upload of it writes pieces of its own, so
// that two of them cannot mix; the first that is whole counts.
type chunk struct {
	// Open are the attempts that have begun and not ended.
	Open []uint64 `json:"open,omitempty"`
	// Attempt has Pieces pieces and is whole; there is none while Pieces is 0.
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

// heldChunk is a chunk's record as it was read.
type heldChunk struct {
	Key record.Key
	chunk
}

func findChunk(v record.Reader, m Message, n int) (h heldChunk, err error) {
	h.Key = chunkKey(m, n)
	h.chunk, _, err = chunkTable.Get(v, h.Key)
	return h, err
}

func (h heldChunk) write(tx *txn.Tx) {
	if len(h.Open) == 0 && h.Pieces == 0 {
		tx.Delete(h.Key)
		return
	}
	chunkTable.Put(tx, h.Key, h.chunk)
}

func (h *heldChunk) end(attempt uint64) {
	h.Open = slices.DeleteFunc(h.Open, func(a uint64) bool { return a == attempt })
}

// Begin makes the record of a message whose content is to be uploaded, unless it is
// there. Its subject is the mailbox's. The message's ID is nobody else's: the lasting one
// says what was sent, and Commit gives it.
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

// Upload is one try to upload one chunk of a message: between Open and Commit its pieces
// are written. All its rules are decided under the message's ContentSubject. Where another
// try has the chunk done, Repeats says whether it was the same one.
type Upload struct {
	// Message is as Begin was given it, or as it was found.
	Message Message
	// Chunk counts from 1.
	Chunk int
	// Attempt tells this try from others; it is random.
	Attempt uint64
}

// open returns the message while it waits for the chunk. It is done when the chunk is
// there already.
func (u Upload) open(v record.Reader) (h held, c heldChunk, done bool, err error) {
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

// Open begins the try. It is done when the chunk is there already.
func (u Upload) Open(tx *txn.Tx) (done bool, err error) {
	_, c, done, err := u.open(tx.Untracked())
	if done || err != nil || slices.Contains(c.Open, u.Attempt) {
		return done, err
	}
	if len(c.Open) >= maxAttempts {
		return false, TooManyUploads()
	}
	c.Open = append(c.Open, u.Attempt)
	c.write(tx)
	return false, nil
}

// Piece writes one piece, of at most MaxInline bytes. It is done when the chunk is there
// already, by another try.
func (u Upload) Piece(tx *txn.Tx, piece int, body []byte) (done bool, err error) {
	c, err := findChunk(tx, u.Message, u.Chunk)
	if err != nil || c.Pieces > 0 {
		return c.Pieces > 0, err
	}
	if !slices.Contains(c.Open, u.Attempt) || piece >= maxPieces {
		return false, Gone(u.Message.ID)
	}
	// On condition that the try is still known: what is written after the message was given up
	// would stay for ever.
	tx.BlindWrite(record.Write{Key: pieceKey(u.Message, u.Chunk, u.Attempt, piece), Version: 1, Body: body})
	return false, nil
}

// Uploaded is what a try has written.
type Uploaded struct {
	Pieces int
	Bytes  int64
	Sum    Sum
}

// Commit ends the try with all its pieces written, and returns the message as it stands
// then. With the last of the message's chunks the message arrives.
//
// id, or what SentAgain makes of it, is the message's from here on. When there is a message of
// that id, this was the same one sent again: it stands, and what the try has written goes.
func (u Upload) Commit(tx *txn.Tx, id string, all Uploaded, now time.Time) (m Message, err error) {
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
		return h.Message, u.Repeats(tx, all.Sum)
	case !slices.Contains(c.Open, u.Attempt):
		return h.Message, Gone(u.Message.ID)
	}
	if h.Size += all.Bytes; h.Size > MaxMessageBytes {
		return h.Message, TooLarge()
	}
	c.end(u.Attempt)
	c.Attempt, c.Pieces, c.Bytes, c.Sum = u.Attempt, all.Pieces, all.Bytes, all.Sum[:]
	c.write(tx)
	h.rename(tx, id)
	if h.Here++; h.Here == h.Chunks {
		h.arrive(tx, nil, now)
	} else {
		h.write(tx, nil, now.Add(UploadTime))
	}
	return h.Message, nil
}

// Repeats refuses a chunk that is there already with other content: to drop it as if it
// had been taken would lose it. Of a chunk whose message has come to its end nothing is
// known any more.
func (u Upload) Repeats(v record.Reader, sum Sum) error {
	c, err := findChunk(v, u.Message, u.Chunk)
	if err != nil || len(c.Sum) == 0 || bytes.Equal(c.Sum, sum[:]) {
		return err
	}
	return (&Issue{Status: 409, Event: eventSend, Text: "The chunk was sent before with other content"}).of(u.Message.ID)
}

// Discard ends the try and deletes its pieces, unless they are what counts. A message of
// which nothing else is here goes with them: nobody was told its id.
func (u Upload) Discard(tx *txn.Tx) (err error) {
	c, err := findChunk(tx, u.Message, u.Chunk)
	if err != nil || !slices.Contains(c.Open, u.Attempt) {
		return err
	}
	u.deletePieces(tx, maxPieces)
	c.end(u.Attempt)
	c.write(tx)
	h, found, err := find(tx.Untracked(), u.Message.ID)
	if found && h.State == Uploading && h.Here == 0 {
		tx.Delete(h.Key)
	}
	return err
}

// deletePieces deletes pieces whether they are there or not: looking would read them.
func (u Upload) deletePieces(tx *txn.Tx, pieces int) {
	for piece := range pieces {
		tx.BlindDelete(pieceKey(u.Message, u.Chunk, u.Attempt, piece))
	}
}

// Part is a chunk as it is read.
type Part struct {
	Message Message
	Chunk   int
	chunk
}

// Bytes is how long the chunk is as it was sent.
func (p Part) Bytes() int64 { return p.chunk.Bytes }

// Pieces is in how many pieces it is kept.
func (p Part) Pieces() int { return p.chunk.Pieces }

// FindPart returns a chunk of a message that FindMessage returned, in the same view or a
// later one.
func FindPart(v record.Reader, m Message, n int) (Part, error) {
	if n < 1 || n > m.Chunks {
		return Part{}, NoSuchMessage(m.ID)
	}
	c, err := findChunk(v, m, n)
	if err == nil && c.Pieces == 0 {
		err = Gone(m.ID) // it ended meanwhile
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
