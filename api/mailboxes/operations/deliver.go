package operations

import (
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"vertebra/api/mailboxes"
	"vertebra/api/service"
	"vertebra/storage/record"
)

// errNoReader: a message to a service that this build does not have.
var errNoReader = errors.New("mailboxes: no service reads the mailbox")

// Tasks implements service.Worker: a report is delivered to the sender of a message, or a message handed to the service whose
// mailbox it came to.
func (s *Server) Tasks() map[record.Table]service.Task {
	return map[record.Table]service.Task{
		record.MailboxErrands: func(r record.Reader, key record.Key, _ time.Time) (service.Job, error) {
			errand, err := mailboxes.FindErrand(r, key)
			if err != nil {
				return nil, err
			}
			return func(ctx context.Context) service.Timer {
				err := s.run(ctx, errand)
				return func(r record.Reader, key record.Key, now time.Time) (record.Mutation, error) {
					if err != nil {
						return record.Mutation{}, err
					}
					return mailboxes.FinishErrand(r, key, now)
				}
			}, nil
		},
	}
}

func (s *Server) run(ctx context.Context, errand mailboxes.Errand) error {
	if errand.Report == nil {
		inbox, found := s.node.Inbox(errand.Message.To)
		if !found {
			return fmt.Errorf("%w", errNoReader)
		}
		return inbox.Receive(ctx, s.letter(ctx, errand.Message))
	}
	_, registered, err := s.Mailbox(ctx, errand.Message.From)
	if err != nil || !registered {
		return err
	}
	now := s.edge.Now()
	return s.persist(ctx, mailboxes.Subject(errand.Message.From), func(r record.Reader) (record.Mutation, error) {
		return mailboxes.Deliver(r, now, *errand.Report)
	})
}

// letter is a message as the service reads it that it came to.
func (s *Server) letter(ctx context.Context, m mailboxes.Message) service.Letter {
	return service.Letter{
		Workflow: m.Workflow, Subject: m.Subject, LocalID: m.LocalID, Arrived: time.UnixMicro(m.Arrived),
		Body: &unpacked{ctx: ctx, on: s, message: m},
		Reply: func(ctx context.Context, body io.Reader) error {
			_, asks, err := s.Mailbox(ctx, m.From)
			if err != nil || !asks {
				return err
			}
			return s.Send(ctx, mailboxes.Message{
				ID: mailboxes.MessageID(m.From, "reply:"+m.ID), From: m.To, To: m.From, Workflow: m.Workflow,
				LocalID: m.LocalID, Subject: m.Subject, FileName: m.FileName, ContentType: m.ContentType,
			}, body)
		},
	}
}

// Send sends a message of a service's own, whose ID was made by mailboxes.MessageID: the same one again changes nothing.
func (s *Server) Send(ctx context.Context, m mailboxes.Message, body io.Reader) error {
	to, found, err := s.Mailbox(ctx, m.To)
	if err != nil {
		return err
	}
	if !found {
		return mailboxes.UnknownRecipient()
	}
	m.Chunks, m.Notify = 1, to.Service
	content := s.content(body, func() {}, func() {})
	defer content.close()
	if err := content.next(); err != nil {
		return err
	}
	_, err = s.take(ctx, m, content, func(mailboxes.Sum) string { return m.ID })
	return err
}

// unpacked reads one chunk of a message after the other.
type unpacked struct {
	ctx     context.Context
	on      *Server
	message mailboxes.Message
	chunks  int // opened
	chunk   io.Reader
}

// Read implements io.Reader.
func (u *unpacked) Read(b []byte) (int, error) {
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
		d, err := u.on.open(u.ctx, u.message.To, u.message.ID, u.chunks)
		if err != nil {
			return 0, err
		}
		if u.chunk = d; u.message.Gzip {
			u.chunk, err = gzip.NewReader(d)
		}
		if err != nil {
			return 0, err
		}
	}
}
