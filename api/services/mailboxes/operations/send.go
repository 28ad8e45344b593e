package operations

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"hash"
	"io"
	"strings"
	"time"

	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/services/mailboxes"
	"vertebra/storage/record"
)

// send accepts a message, or its first chunk.
func (c *call) send(ctx context.Context) error {
	m, err := mailboxes.ParseSend(c.mailbox.ID, c.Request().Headers())
	if err != nil {
		return err
	}
	if m.To, err = c.recipient(ctx, m); err != nil {
		return err
	}
	to, found, err := c.server.Mailbox(ctx, m.To)
	if err != nil {
		return err
	}
	if !found {
		return mailboxes.UnknownRecipient()
	}
	if err := mailboxes.CheckWorkflow(m.Workflow, c.mailbox, to); err != nil {
		return err
	}
	if inbox, found := c.server.node.Inbox(m.To); found && to.Service {
		if err := mailboxes.CheckInbox(inbox, m); err != nil {
			return err
		}
	}
	if err := c.checkGrant(m.Workflow, to); err != nil {
		return err
	}
	body, err := c.begin(m.To, m.Gzip)
	if err != nil {
		return err
	}
	defer body.close()
	name, err := c.newIDFunc(m)
	if err != nil {
		return err
	}
	m.Notify = to.Service
	if m, err = c.server.storeMessage(ctx, m, body, name); err != nil {
		return err
	}
	// The sender keeps a record of the message.
	now := c.server.env.Now()
	if err := c.server.updateWithRetry(ctx, mailboxes.Subject(m.From), func(tx *txn.Tx) error { return mailboxes.RecordSent(tx, m, now) }); err != nil {
		return err
	}
	c.write(202, c.format.Sent(m.ID))
	return nil
}

// recipient returns the mailbox of a message, which may be addressed to a patient's practice.
func (c *call) recipient(ctx context.Context, m mailboxes.Message) (string, error) {
	text, byPatient := strings.CutPrefix(m.To, mailboxes.PatientPrefix)
	if !byPatient {
		return m.To, nil
	}
	address, err := mailboxes.ParsePatientAddress(text)
	if err != nil {
		return "", err
	}
	c.Audit().AddPatient(record.Subject(address.Number))
	ctx, cancel := context.WithTimeout(ctx, c.server.node.Wait)
	defer cancel()
	return address.Mailbox(ctx, c.server.env.Store.View, m.Workflow, c.server.env.Now())
}

// idFunc derives a message's ID from the hash of its body.
type idFunc func(mailboxes.Sum) string

// newIDFunc returns the ID function for a request. Retries get the same ID only if they have an X-Request-ID.
func (c *call) newIDFunc(m mailboxes.Message) (idFunc, error) {
	request := c.Request().Header(headerRequestID)
	if request == "" {
		var err error
		if request, err = service.NewUUID(c.server.env.Random); err != nil {
			return nil, err
		}
	}
	return func(sum mailboxes.Sum) string { return mailboxes.MessageID(m.To, m.Seed(request, sum)) }, nil
}

// sendChunk accepts a later chunk of a message.
func (c *call) sendChunk(ctx context.Context) error {
	var m mailboxes.Message
	err := c.server.env.Store.View(ctx, mailboxes.Subject(c.mailbox.ID), func(r record.Reader) (err error) {
		m, err = mailboxes.FindSent(r, c.mailbox.ID, c.Request().Arguments()[1])
		return err
	})
	if err != nil {
		return err
	}
	headers := c.Request().Headers()
	n, ok := mailboxes.ParseChunk(c.Request().Arguments()[2])
	if !ok {
		return mailboxes.BadChunkRange()
	}
	if err := mailboxes.CheckHeaders(headers); err != nil {
		return err
	}
	if err := mailboxes.CheckChunk(m, n, headers); err != nil {
		return err
	}
	if gzip, err := mailboxes.ParseEncoding(headers); err != nil || gzip != m.Gzip {
		return mailboxes.BadEncoding()
	}
	body, err := c.begin(m.To, m.Gzip)
	if err != nil {
		return err
	}
	defer body.close()
	if _, err := c.server.upload(ctx, m, n, body, func(mailboxes.Sum) string { return m.ID }); err != nil {
		return err
	}
	c.write(202, c.format.SentChunk(m.ID, n))
	return nil
}

// content splits an upload into pieces.
type content struct {
	server *Server
	from   io.Reader
	// onProgress reports progress, which extends the deadline.
	onProgress func()
	buffer     *[]byte
	// piece is the current piece, in buffer. last is set at the end of the body.
	piece []byte
	last  bool
	// read is the hash of all pieces so far.
	read hash.Hash
	// release releases the upload's concurrency permit.
	release func()
}

// begin acquires an upload permit, and reads and validates the first piece.
func (c *call) begin(to string, gzip bool) (*content, error) {
	from, done, err := c.Upload(to, mailboxes.MaxChunkBytes, mailboxes.TooLarge(mailboxes.MaxChunkBytes))
	if err != nil {
		return nil, err
	}
	body := c.server.content(from, c.ExtendDeadline, done)
	err = body.next()
	switch {
	case err != nil:
	case len(body.piece) == 0:
		err = mailboxes.EmptyBody()
	case gzip && !mailboxes.IsGzip(body.piece):
		err = mailboxes.BadEncoding()
	}
	if err != nil {
		body.close()
		return nil, err
	}
	return body, nil
}

// content starts reading pieces into a pooled buffer. The caller must close the result.
func (s *Server) content(from io.Reader, moving, leave func()) *content {
	return &content{server: s, from: from, onProgress: moving, buffer: s.buffers.Get().(*[]byte), read: sha256.New(), release: leave}
}

// next reads the next piece, which is empty at the end.
func (b *content) next() error {
	if b.last {
		b.piece = nil
		return nil
	}
	b.onProgress()
	n := 0
	for n < len(*b.buffer) {
		read, err := b.from.Read((*b.buffer)[n:])
		n += read
		if err == nil {
			continue
		}
		if !errors.Is(err, io.EOF) {
			return err
		}
		b.last = true
		break
	}
	b.piece = (*b.buffer)[:n]
	b.read.Write(b.piece)
	return nil
}

// sum returns the hash of the body, once it has been read.
func (b *content) sum() mailboxes.Sum { return mailboxes.Sum(b.read.Sum(nil)) }

func (b *content) close() {
	b.server.buffers.Put(b.buffer)
	b.release()
}

// storeMessage stores a message or its first chunk, whose first piece has been read. A small message is stored inline. Any
// other is uploaded under a temporary ID, because its final ID depends on the whole body.
func (s *Server) storeMessage(ctx context.Context, m mailboxes.Message, body *content, name idFunc) (mailboxes.Message, error) {
	now := s.env.Now()
	if m.Chunks == 1 && body.last {
		id := name(body.sum())
		err := s.updateWithRetry(ctx, mailboxes.SubjectOf(id, m.To), func(tx *txn.Tx) (err error) {
			if m.ID, err = mailboxes.EffectiveID(tx, id); err != nil {
				return err
			}
			return mailboxes.Deliver(tx, now, mailboxes.Draft{Message: m, Body: body.piece})
		})
		return m, err
	}
	own, err := service.NewUUID(s.env.Random)
	if err != nil {
		return m, err
	}
	m.ID = mailboxes.MessageID(m.To, own)
	m = m.WithContentSubject()
	begin := func(tx *txn.Tx) error { return mailboxes.Begin(tx, m, now) }
	if err := s.updateWithRetry(service.Preparing(ctx), mailboxes.SubjectOf(m.ID, m.To), begin); err != nil {
		return m, err
	}
	return s.upload(ctx, m, 1, body, name)
}

// discardTime limits the cleanup of a failed upload. The message's timer deletes anything that remains.
const discardTime = 5 * time.Second

// upload writes one chunk, and returns the updated message.
func (s *Server) upload(ctx context.Context, m mailboxes.Message, n int, body *content, name idFunc) (mailboxes.Message, error) {
	var attempt [8]byte
	if _, err := io.ReadFull(s.env.Random, attempt[:]); err != nil {
		return m, err
	}
	u := mailboxes.Upload{Message: m, Chunk: n, Attempt: binary.BigEndian.Uint64(attempt[:])}
	m, err := s.uploadBody(ctx, u, body, name)
	if err != nil {
		clean, cancel := context.WithTimeout(context.WithoutCancel(ctx), discardTime)
		defer cancel()
		_ = s.updateWithRetry(service.Preparing(clean), u.Message.ContentSubject(), u.Discard)
	}
	return m, err
}

// uploadBody opens the attempt, writes its pieces and commits them.
func (s *Server) uploadBody(ctx context.Context, u mailboxes.Upload, body *content, name idFunc) (m mailboxes.Message, err error) {
	done, err := s.uploadStep(ctx, u, u.Open)
	if err != nil {
		return m, err
	}
	all, err := s.uploadPieces(ctx, u, body, done)
	if err != nil {
		return m, err
	}
	all.Sum = body.sum()
	now := s.env.Now()
	err = s.updateWithRetry(ctx, u.Message.ContentSubject(), func(tx *txn.Tx) (err error) {
		m, err = u.Commit(tx, name(all.Sum), all, now)
		return err
	})
	return m, err
}

// uploadStep runs one transaction that prepares the commit of a chunk. done reports that the chunk is already complete.
func (s *Server) uploadStep(ctx context.Context, u mailboxes.Upload, step func(*txn.Tx) (bool, error)) (done bool, err error) {
	err = s.updateWithRetry(service.Preparing(ctx), u.Message.ContentSubject(), func(tx *txn.Tx) (err error) {
		done, err = step(tx)
		return err
	})
	return done, err
}

// uploadPieces writes the pieces of a body, unless done reports that the chunk is complete. No piece is in flight when
// it returns.
//
// If another attempt completes the chunk, it still reads the rest: Commit compares the hashes, and an unread body would
// close the connection before the response.
func (s *Server) uploadPieces(
	ctx context.Context, u mailboxes.Upload, body *content, done bool,
) (all mailboxes.UploadSummary, err error) {
	ctx, cancel := context.WithCancel(ctx)
	window := newPieceWindow(s.pieces)
	window.outcome.done = done
	defer func() {
		cancel()
		_ = window.wait() // only after an earlier error are there pieces left
	}()
	for len(body.piece) > 0 {
		number, piece, buffer := all.Pieces, body.piece, body.buffer
		started := window.start(ctx, func() (bool, error) {
			defer s.buffers.Put(buffer)
			return s.uploadStep(ctx, u, func(tx *txn.Tx) (bool, error) { return u.Piece(tx, number, piece) })
		})
		if started { // the buffer now belongs to the piece
			body.buffer = s.buffers.Get().(*[]byte)
		}
		if err := window.outcome.err; err != nil {
			return all, err
		}
		all.Pieces++
		all.Bytes += int64(len(piece))
		if err := body.next(); err != nil {
			return all, err
		}
	}
	return all, window.wait()
}
