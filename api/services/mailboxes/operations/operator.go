package operations

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/url"

	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/services/mailboxes"
	"vertebra/storage/record"
)

// maxMailboxBytes bounds a mailbox's registration, a thousand workflows included.
const maxMailboxBytes = 256 << 10

// Operate implements service.Operated:
//
//	POST /admin/v1/mailboxes {"mailbox_id": "...", ...}   registers a mailbox, or replaces it
//	GET  /admin/v1/mailboxes?ods=&id=                     the mailboxes behind that one, without their secrets
func (s *Server) adminCalls() []service.OperatorCall {
	return []service.OperatorCall{
		{Pattern: "POST /admin/v1/mailboxes", Most: maxMailboxBytes, Answer: s.register},
		{Pattern: "GET /admin/v1/mailboxes", Answer: s.addresses},
	}
}

// register makes or replaces a mailbox.
func (s *Server) register(ctx context.Context, _ url.Values, body io.Reader) (any, error) {
	var m mailboxes.Mailbox
	decoder := json.NewDecoder(body)
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&m); err != nil {
		return nil, &service.BadOperationError{Reason: "not JSON of a mailbox"}
	}
	err := s.env.Store.Update(ctx, mailboxes.RegistrySubject(m.ID), func(tx *txn.Tx) error { return mailboxes.Register(tx, m) })
	if errors.Is(err, mailboxes.ErrBadMailbox) {
		return nil, &service.BadOperationError{Reason: err.Error()}
	}
	return struct{}{}, err
}

// addresses are those behind the one that is named, without what their mailboxes sign with.
func (s *Server) addresses(ctx context.Context, query url.Values, _ io.Reader) (any, error) {
	var all []mailboxes.Address
	err := s.env.Store.View(ctx, mailboxes.AddressesSubject, func(r record.Reader) (err error) {
		all, err = mailboxes.Addresses(r, mailboxes.Address{ODS: query.Get("ods"), ID: query.Get("id")})
		return err
	})
	return map[string]any{"mailboxes": all}, err
}
