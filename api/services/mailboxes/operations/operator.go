package operations

import (
	"context"
	"errors"
	"io"
	"net/url"

	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/services/mailboxes"
	"vertebra/storage/record"
)

// maxMailboxBytes limits a registration, and leaves room for a thousand workflows.
const maxMailboxBytes = 256 << 10

// adminCalls returns the service's admin endpoints:
//
//	POST   /admin/v1/mailboxes {"mailbox_id": "...", ...}   registers or replaces a mailbox
//	PATCH  /admin/v1/mailboxes {"mailbox_id": "...", ...}   registers a mailbox, or changes the given settings
//	GET    /admin/v1/mailboxes?ods=&id=                     lists the mailboxes after that one, without secrets
//	DELETE /admin/v1/mailboxes?id=                          removes a mailbox
func (s *Server) adminCalls() []service.AdminCall {
	return append(service.RegistrationCalls("/admin/v1/mailboxes", maxMailboxBytes, s.register),
		service.AdminCall{Pattern: "GET /admin/v1/mailboxes", Handle: s.addresses},
		service.AdminCall{Pattern: "DELETE /admin/v1/mailboxes", Handle: s.remove})
}

// register stores a mailbox, and returns its registration without the secrets.
func (s *Server) register(ctx context.Context, change service.Registration[mailboxes.Mailbox]) (any, error) {
	id := change.Sent.ID
	var m mailboxes.Mailbox
	err := s.env.Store.Update(ctx, mailboxes.RegistrySubject(id), func(tx *txn.Tx) error {
		stored, _, err := mailboxes.Find(tx, id)
		if err != nil {
			return err
		}
		if m, err = change.Apply(stored); err != nil {
			return err
		}
		return mailboxes.Register(tx, m)
	})
	m.Password, m.SharedKey, m.Renamed = "", "", false
	return m, service.AsBadOperation(err, mailboxes.ErrBadMailbox)
}

func (s *Server) remove(ctx context.Context, query url.Values, _ io.Reader) (any, error) {
	id := query.Get("id")
	err := s.env.Store.Update(ctx, mailboxes.RegistrySubject(id), func(tx *txn.Tx) error { return mailboxes.Remove(tx, id) })
	if errors.Is(err, mailboxes.ErrNoMailbox) {
		return nil, &service.NoSuchObjectError{Reason: "there is no such mailbox"}
	}
	return struct{}{}, err
}

func (s *Server) addresses(ctx context.Context, query url.Values, _ io.Reader) (any, error) {
	var all []mailboxes.Address
	err := s.env.Store.View(ctx, mailboxes.AddressesSubject, func(r record.Reader) (err error) {
		all, err = mailboxes.Addresses(r, mailboxes.Address{ODS: query.Get("ods"), ID: query.Get("id")})
		return err
	})
	return map[string]any{"mailboxes": all}, err
}
