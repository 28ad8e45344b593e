package operations

import (
	"compress/gzip"
	"context"
	"errors"
	"io"
	"time"

	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/services/mailboxes"
	"vertebra/storage/record"
)

// errNoReader means that this release has no service for a mailbox.
var errNoReader = errors.New("mailboxes: no service reads the mailbox")

// followUp is the task that sends a non-delivery report, or passes a message to the service that reads its mailbox.
func (s *Server) followUp(r record.Reader, key record.Key, _ time.Time) (service.Job, error) {
	errand, err := mailboxes.FindTask(r, key)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context) service.Timer {
		var rest time.Duration
		err := s.run(ctx, errand, func(after time.Duration) { rest = max(after, time.Millisecond) })
		return func(tx *txn.Tx, key record.Key, now time.Time) error {
			if err != nil {
				return err
			}
			if rest > 0 {
				return mailboxes.PostponeTask(tx, key, now.Add(rest))
			}
			return mailboxes.FinishTask(tx, key, now)
		}
	}, nil
}

func (s *Server) run(ctx context.Context, errand mailboxes.FollowUpTask, later func(time.Duration)) error {
	m := errand.Message
	sender, registered, err := s.Mailbox(ctx, m.From)
	if err != nil || errand.Report != nil && !registered {
		return err
	}
	if errand.Report != nil {
		now := s.env.Now()
		return s.updateWithRetry(ctx, mailboxes.Subject(m.From), func(tx *txn.Tx) error {
			return mailboxes.Deliver(tx, now, *errand.Report)
		})
	}
	inbox, found := s.node.Inbox(m.To)
	if !found {
		return errNoReader
	}
	if mailboxes.CheckInbox(inbox, m) != nil { // a release before 0.10 stored the upload unchecked
		return nil
	}
	inChunks := func(ctx context.Context, workflow string, chunks int, chunk func(int) io.Reader) (bool, error) {
		if !registered {
			return true, nil
		}
		return s.sendNext(ctx, mailboxes.Message{
			ID: mailboxes.MessageID(m.From, "reply:"+m.ID), From: m.To, To: m.From, Workflow: workflow, Chunks: chunks,
			LocalID: m.LocalID, Subject: m.Subject, FileName: m.FileName, ContentType: m.ContentType,
		}, chunk)
	}
	return inbox.Receive(ctx, service.InboundMessage{
		ID: m.ID, From: access.Caller{Mode: "mailbox", Application: m.From, Organisation: sender.ODS},
		Workflow: m.Workflow, Subject: m.Subject, LocalID: m.LocalID, Arrived: time.UnixMicro(m.Arrived),
		Body: &decompressingReader{ctx: ctx, on: s, message: m}, RedeliverAfter: later, ReplyInChunks: inChunks,
		RawBody: func(offset int64) io.Reader { return &rawReader{ctx: ctx, on: s, message: m, skip: offset} },
		CountAhead: func(ctx context.Context, running string) (n int, err error) {
			err = s.env.Store.View(ctx, mailboxes.Subject(m.To), func(r record.Reader) (err error) {
				n, err = mailboxes.CountAhead(r, m, running)
				return err
			})
			return n, err
		},
		Reply: func(ctx context.Context, body io.Reader) error {
			_, err := inChunks(ctx, m.Workflow, 1, func(int) io.Reader { return body })
			return err
		},
	})
}

// sendNext sends the first missing chunk of a service's message, and reports whether the message is complete.
func (s *Server) sendNext(ctx context.Context, m mailboxes.Message, chunk func(int) io.Reader) (whole bool, err error) {
	var begun mailboxes.Message
	var found bool
	err = s.env.Store.View(ctx, mailboxes.SubjectOf(m.ID, m.To), func(r record.Reader) (err error) {
		begun, found, err = mailboxes.FindOwn(r, m.ID)
		return err
	})
	switch {
	case err != nil:
		return false, err
	case !found:
		return m.Chunks == 1, s.Send(ctx, m, chunk(1))
	case begun.State != mailboxes.Uploading:
		return true, nil
	}
	content := s.content(chunk(begun.ChunksReceived+1), func() {}, func() {})
	defer content.close()
	if err := content.next(); err != nil {
		return false, err
	}
	begun, err = s.upload(ctx, begun, begun.ChunksReceived+1, content, func(mailboxes.Sum) string { return begun.ID })
	return begun.State != mailboxes.Uploading, err
}

// Send sends a service's message, or its first chunk. It is idempotent. The ID must come from mailboxes.MessageID.
func (s *Server) Send(ctx context.Context, m mailboxes.Message, body io.Reader) error {
	to, found, err := s.Mailbox(ctx, m.To)
	if err != nil {
		return err
	}
	if !found {
		return mailboxes.UnknownRecipient()
	}
	m.Chunks, m.Notify = max(1, m.Chunks), to.Service
	content := s.content(body, func() {}, func() {})
	defer content.close()
	if err := content.next(); err != nil {
		return err
	}
	_, err = s.storeMessage(ctx, m, content, func(mailboxes.Sum) string { return m.ID })
	return err
}

// decompressingReader reads and decompresses all chunks of a message.
type decompressingReader struct {
	ctx     context.Context
	on      *Server
	message mailboxes.Message
	chunks  int // opened
	chunk   io.Reader
}

// Read implements io.Reader.
func (u *decompressingReader) Read(b []byte) (int, error) {
	for {
		if u.chunk != nil {
			n, err := u.chunk.Read(b)
			if !errors.Is(err, io.EOF) {
				return n, err
			}
			u.chunk = nil
			if n > 0 {
				return n, nil
			}
		}
		if u.chunks == u.message.Chunks {
			return 0, io.EOF
		}
		u.chunks++
		d, err := u.on.open(u.ctx, u.on.env.Store.View, u.message.To, u.message.ID, u.chunks)
		if err != nil {
			return 0, err
		}
		u.chunk = d
		if u.message.Gzip {
			u.chunk, err = gzip.NewReader(d)
		}
		if err != nil {
			return 0, err
		}
	}
}

// rawReader reads a message's chunks from an offset, without decompressing them or fetching earlier pieces.
type rawReader struct {
	ctx     context.Context
	on      *Server
	message mailboxes.Message
	skip    int64
	chunks  int // opened
	chunk   *download
}

// Read implements io.Reader.
func (s *rawReader) Read(b []byte) (int, error) {
	for {
		if s.chunk != nil {
			if n, err := s.chunk.Read(b); err != io.EOF {
				return n, err
			}
		}
		if s.chunks == s.message.Chunks {
			return 0, io.EOF
		}
		d, err := s.on.open(s.ctx, s.on.env.Store.View, s.message.To, s.message.ID, s.chunks+1)
		if err != nil {
			return 0, err
		}
		s.chunks, s.chunk = s.chunks+1, nil
		if s.skip >= d.bytes {
			s.skip -= d.bytes
			continue
		}
		d.next = int(s.skip / mailboxes.MaxInline) // all pieces but a chunk's last are full
		if d.message.Content == "" {
			d.next = 0
		}
		if _, err := io.CopyN(io.Discard, d, s.skip-int64(d.next)*mailboxes.MaxInline); err != nil {
			return 0, err
		}
		s.skip, s.chunk = 0, d
	}
}
