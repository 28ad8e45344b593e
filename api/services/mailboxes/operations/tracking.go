package operations

import (
	"context"
	"net/url"
	"time"

	"vertebra/api/framework/paging"
	"vertebra/api/framework/service"
	"vertebra/api/services/mailboxes"
	"vertebra/storage/record"
)

// track returns the delivery status of a message that the caller sent.
func (c *call) track(ctx context.Context) error {
	query := c.Request().Query()
	id, localID := query.Get("messageID"), query.Get("localID")
	if id == "" {
		id = query.Get("message_id")
	}
	if localID == "" {
		localID = query.Get("local_id")
	}
	if named := c.Request().Arguments(); len(named) > 1 {
		id, localID = "", named[1]
	}
	if id == "" && localID == "" {
		return mailboxes.BadParameter("messageID")
	}
	var m mailboxes.Message
	err := c.view(ctx, mailboxes.Subject(c.mailbox.ID), func(r record.Reader) (err error) {
		if id != "" {
			m, err = mailboxes.FindSent(r, c.mailbox.ID, id)
		} else {
			m, err = mailboxes.FindSentLocal(r, c.mailbox.ID, localID)
		}
		return err
	})
	if err != nil {
		return err
	}
	err = c.view(ctx, mailboxes.SubjectOf(m.ID, m.To), func(r record.Reader) (err error) {
		m, err = mailboxes.Track(r, m)
		return err
	})
	if err != nil {
		return err
	}
	to, _, err := findMailbox(ctx, c.server.env.Store.Within, m.To, c.registryAge)
	if err != nil {
		return err
	}
	c.write(200, c.format.Tracking(m, c.mailbox, to))
	return nil
}

// lookup lists an organisation's mailboxes that receive a workflow.
func (c *call) lookup(ctx context.Context) error {
	return c.find(ctx, c.format, func(r record.Reader) ([]mailboxes.Address, string, error) {
		found, err := mailboxes.Lookup(r, c.Request().Arguments()[0], c.Request().Arguments()[1])
		return found, "", err
	})
}

// searchWorkflow lists a page of all mailboxes that receive a workflow. It exists only in FormatV2.
func (c *call) searchWorkflow(ctx context.Context) error {
	s, workflow := c.server, c.Request().Arguments()[0]
	list := paging.List{Name: []string{"SearchWorkflow", workflow},
		Invalid: &mailboxes.Issue{Status: 400, Text: "continue_from must come from a next link"}}
	from, err := s.env.Pager.Open(ctx, list, c.Request().Query().Get("continue_from"))
	if err != nil {
		return err
	}
	return c.find(ctx, mailboxes.FormatV2, func(r record.Reader) ([]mailboxes.Address, string, error) {
		found, last, err := s.workflows.Search(ctx, r, workflow, from.Position)
		if err != nil || last == "" {
			return found, "", err
		}
		cursor, err := s.env.Pager.Seal(ctx, list, paging.Cursor{Position: last})
		next := url.URL{Path: c.Request().Path(), RawQuery: "continue_from=" + cursor}
		return found, next.String(), err
	})
}

// find responds with the results of a directory lookup.
func (c *call) find(ctx context.Context, format mailboxes.Format,
	look func(record.Reader) (found []mailboxes.Address, next string, err error)) error {
	id, err := service.NewUUID(c.server.env.Random)
	if err != nil {
		return err
	}
	var found []mailboxes.Address
	var next string
	err = c.server.env.Store.Within(time.Second)(ctx, mailboxes.AddressesSubject, func(r record.Reader) (err error) {
		found, next, err = look(r)
		return err
	})
	if err != nil {
		return err
	}
	c.write(200, format.Addresses(found, id, next))
	return nil
}
