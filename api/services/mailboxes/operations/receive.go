package operations

import (
	"compress/gzip"
	"context"
	"errors"
	"io"
	"strconv"
	"strings"

	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/services/mailboxes"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// maxUnpacked limits the size to which a chunk is decompressed for a client, to contain decompression bombs. A longer
// response is aborted.
const maxUnpacked = 512 << 20

// handshake confirms that the client can authenticate.
func (c *call) handshake(context.Context) error {
	for _, name := range [...]string{"Mex-Clientversion", "Mex-Osname", "Mex-Osversion"} {
		if c.Request().Header(name) == "" {
			return mailboxes.MissingHeader(strings.ToLower(name))
		}
	}
	if err := mailboxes.CheckHeaders(c.Request().Headers()); err != nil {
		return err
	}
	c.write(200, c.format.Handshake(c.mailbox.ID))
	return nil
}

// list responds with a page of the inbox.
func (c *call) list(ctx context.Context) error {
	query := c.Request().Query()
	l, err := mailboxes.ParseListing(query.Get("max_results"), query.Get("continue_from"), query.Get("workflow_filter"))
	if err != nil {
		return err
	}
	var page mailboxes.Page
	var count int
	err = c.view(ctx, mailboxes.Subject(c.mailbox.ID), func(r record.Reader) (err error) {
		page, err = mailboxes.List(r, c.mailbox.ID, l)
		count = len(page.IDs)
		if err == nil && !page.Whole && c.format == mailboxes.FormatV2 {
			count, err = c.server.tallies.Count(r, c.mailbox.ID)
		}
		return err
	})
	if err != nil {
		return err
	}
	c.write(200, c.format.Inbox(page, count, c.Request().Path(), query))
	return nil
}

// count responds with the size of the inbox.
func (c *call) count(ctx context.Context) error {
	id, err := service.NewUUID(c.server.env.Random)
	if err != nil {
		return err
	}
	var count int
	var all bool
	err = c.view(ctx, mailboxes.Subject(c.mailbox.ID), func(r record.Reader) (err error) {
		count, all, err = mailboxes.Count(r, c.mailbox.ID, mailboxes.MaxCount)
		return err
	})
	if err != nil {
		return err
	}
	c.write(200, c.format.Count(count, all, id))
	return nil
}

// acknowledge removes a message from the inbox.
func (c *call) acknowledge(ctx context.Context) error {
	mailbox, id := c.mailbox.ID, c.Request().Arguments()[1]
	now := c.server.env.Now()
	err := c.server.updateWithRetry(ctx, mailboxes.SubjectOf(id, mailbox), func(tx *txn.Tx) error {
		return mailboxes.Acknowledge(tx, mailbox, id, now)
	})
	if err != nil {
		return err
	}
	c.write(200, c.format.Acknowledged(id))
	return nil
}

// download responds with a chunk, by default the first. The status is 206 unless it is the last.
func (c *call) download(ctx context.Context) error {
	id, n := c.Request().Arguments()[1], 1
	if named := c.Request().Arguments(); len(named) > 2 {
		var ok bool
		if n, ok = mailboxes.ParseChunk(named[2]); !ok {
			return mailboxes.NoSuchMessage(id)
		}
	}
	if c.Request().Method() == "HEAD" {
		return c.describe(ctx, id, n)
	}
	done, err := c.Download()
	if err != nil {
		return err
	}
	defer done()
	d, err := c.server.open(ctx, c.view, c.mailbox.ID, id, n)
	if err != nil {
		return err
	}
	if err := c.server.checkRight(ctx, d.message); err != nil {
		return err
	}
	c.auditMessage(d.message)
	status := 200
	if n < d.message.Chunks {
		status = 206
	}
	out, unpack := c.head(status, d.message, n, d.bytes)
	d.onProgress = c.ExtendDeadline
	return c.stream(out, d, unpack)
}

// auditMessage adds a message's patients to the audit entry. A notification is audited as an access to its service.
func (c *call) auditMessage(m mailboxes.Message) {
	for _, person := range m.Patients {
		c.Audit().AddPatient(record.Subject(person))
	}
	if m.From != mailboxes.Notifier {
		return
	}
	if service := c.server.node.Notifier(m.Workflow); service != "" {
		c.AuditAs(service)
	}
}

// describe handles a HEAD request.
func (c *call) describe(ctx context.Context, id string, n int) error {
	ctx, cancel := context.WithTimeout(ctx, c.server.node.Wait)
	defer cancel()
	var m mailboxes.Message
	bytes := unknownLength
	err := c.view(ctx, mailboxes.SubjectOf(id, c.mailbox.ID), func(r record.Reader) (err error) {
		if m, err = mailboxes.FindHead(r, c.mailbox.ID, id); err != nil {
			return err
		}
		if n > m.Chunks {
			return mailboxes.NoSuchMessage(id)
		}
		if m.State != mailboxes.Accepted {
			return nil
		}
		bytes = m.Size
		if m.Content != "" {
			part, err := mailboxes.FindPart(r, m, n)
			bytes = part.Bytes()
			return err
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err := c.server.checkRight(ctx, m); err != nil {
		return err
	}
	c.auditMessage(m)
	c.head(200, m, n, bytes)
	return nil
}

// unknownLength is the length of content that is incomplete or deleted.
const unknownLength int64 = -1

// head writes the response headers, and reports whether the content must be decompressed for the client.
func (c *call) head(status int, m mailboxes.Message, n int, bytes int64) (out io.Writer, unpack bool) {
	for name, value := range mailboxes.DownloadHeaders(m, n) {
		c.Response().SetHeader(name, value)
	}
	c.Response().SetHeader("X-Content-Type-Options", "nosniff")
	if m.Gzip {
		c.Response().SetHeader("Vary", "Accept-Encoding")
	}
	if unpack = m.Gzip && !acceptsGzip(c.Request().Headers()["Accept-Encoding"]); !unpack && bytes != unknownLength {
		c.Response().SetHeader("Content-Length", strconv.FormatInt(bytes, 10))
	}
	if m.Gzip && !unpack {
		c.Response().SetHeader("Content-Encoding", "gzip")
		c.Response().SetHeader(mailboxes.HeaderCompressed, "Y")
	}
	return c.Response().Stream(status), unpack
}

// stream writes the content.
func (c *call) stream(out io.Writer, d *download, unpack bool) error {
	if !unpack {
		_, err := io.Copy(out, d)
		return c.downloadError(err)
	}
	unpacked, err := gzip.NewReader(d)
	if err != nil {
		return mailboxes.BadEncoding()
	}
	n, err := io.Copy(out, io.LimitReader(unpacked, maxUnpacked+1))
	if err == nil && n > maxUnpacked {
		err = mailboxes.TooLarge(maxUnpacked)
	}
	return c.downloadError(err)
}

// downloadError classifies the error of an interrupted download. An unrecognised error counts as a disconnect.
func (c *call) downloadError(err error) error {
	var issue *mailboxes.Issue
	if err == nil || errors.As(err, &issue) || c.server.env.Cluster.IsRetryable(err) {
		return err
	}
	return context.Canceled
}

// acceptsGzip reports whether Accept-Encoding allows gzip. A missing header allows any encoding. An entry for gzip
// takes precedence over "*", wherever it is in the list.
func acceptsGzip(values []string) bool {
	if len(values) == 0 {
		return true
	}
	wildcard := false
	for _, value := range values {
		for offer := range strings.SplitSeq(strings.ToLower(value), ",") {
			name, weight, _ := strings.Cut(strings.TrimSpace(offer), ";")
			allowed := strings.Trim(strings.TrimPrefix(strings.TrimSpace(weight), "q="), "0.") != "" || weight == ""
			switch strings.TrimSpace(name) {
			case "gzip", "x-gzip":
				return allowed
			case "*":
				wildcard = allowed
			}
		}
	}
	return wildcard
}

// download reads one chunk of a message, piece by piece.
type download struct {
	ctx     context.Context
	on      *Server
	message mailboxes.Message
	bytes   int64
	// part is zero for inline content, which is all in piece.
	part  mailboxes.Part
	next  int
	piece []byte
	// shards reads any replica that has the message. That is safe because pieces are immutable.
	shards     people.ViewFunc
	onProgress func()
}

// open starts reading chunk n of a message in an inbox.
func (s *Server) open(ctx context.Context, view people.ViewFunc, mailbox, id string, n int) (*download, error) {
	d := &download{ctx: ctx, on: s, onProgress: func() {}}
	ctx, cancel := context.WithTimeout(ctx, s.node.Wait)
	defer cancel()
	hinted := prefetch.With(ctx, mailboxes.DownloadHint(id))
	err := view(hinted, mailboxes.SubjectOf(id, mailbox), func(r record.Reader) (err error) {
		d.shards = s.env.Store.Since(r)
		d.message, d.piece, err = mailboxes.FindMessage(r, mailbox, id)
		return err
	})
	if err != nil {
		return nil, err
	}
	if d.message.Content == "" {
		d.bytes = int64(len(d.piece))
		if n != 1 {
			return nil, mailboxes.NoSuchMessage(id)
		}
		return d, nil
	}
	err = d.shards(ctx, d.message.ContentSubject(), func(r record.Reader) (err error) {
		d.part, err = mailboxes.FindPart(r, d.message, n)
		d.bytes = d.part.Bytes()
		return err
	})
	return d, err
}

// Read implements io.Reader.
func (d *download) Read(b []byte) (int, error) {
	for len(d.piece) == 0 {
		if d.next == d.part.Pieces() {
			return 0, io.EOF
		}
		if err := d.fetch(); err != nil {
			return 0, err
		}
	}
	d.onProgress()
	n := copy(b, d.piece)
	d.piece = d.piece[n:]
	return n, nil
}

// fetch reads the next piece.
func (d *download) fetch() error {
	ctx, cancel := context.WithTimeout(d.ctx, d.on.node.Wait)
	defer cancel()
	err := d.shards(ctx, d.message.ContentSubject(), func(r record.Reader) (err error) {
		d.piece, err = d.part.Piece(r, d.next)
		return err
	})
	d.next++
	return err
}
