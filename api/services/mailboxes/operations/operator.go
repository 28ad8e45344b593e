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

// registration is the body of a request that registers a mailbox, and of its response.
type registration struct {
	mailboxes.Mailbox
	// If set in a request, KeepSecrets rejects it if it would replace the secrets of an existing mailbox.
	KeepSecrets bool `json:"keep_secrets,omitempty"`
	// SecretsReplaced is set in the response if the mailbox had another password or shared key before.
	SecretsReplaced bool `json:"secrets_replaced,omitempty"`
}

// register stores a mailbox, and returns its registration without the secrets.
func (s *Server) register(ctx context.Context, change service.Registration[registration]) (any, error) {
	id := change.Sent.ID
	var result registration
	var existed bool
	err := s.env.Store.Update(ctx, mailboxes.RegistrySubject(id), func(tx *txn.Tx) error {
		stored, found, err := mailboxes.Find(tx, id)
		if err != nil {
			return err
		}
		existed = found
		if result, err = change.Apply(registration{Mailbox: stored}); err != nil {
			return err
		}
		sameSecrets := result.Password == stored.Password && result.SharedKey == stored.SharedKey
		result.SecretsReplaced = found && !sameSecrets
		if result.SecretsReplaced && result.KeepSecrets {
			return &service.BadOperationError{Reason: "nothing was changed, because the mailbox exists with other " +
				"secrets: pass --secrets - to replace them from standard input, or omit --ods to keep them"}
		}
		return mailboxes.Register(tx, result.Mailbox)
	})
	if existed {
		service.AdminAudit(ctx).SetTarget(id)
	}
	if err != nil {
		return nil, service.AsBadOperation(err, mailboxes.ErrBadMailbox)
	}
	if result.SecretsReplaced {
		service.AdminAudit(ctx).SetTarget(id, "with new secrets")
	}
	result.Password, result.SharedKey, result.Renamed, result.KeepSecrets = "", "", false, false
	return result, nil
}

func (s *Server) remove(ctx context.Context, query url.Values, _ io.Reader) (any, error) {
	id := query.Get("id")
	service.AdminAudit(ctx).SetTarget(id)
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
