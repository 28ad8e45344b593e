package operations

import (
	"cmp"
	"context"
	"io"
	"time"

	"golang.org/x/sync/errgroup"

	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/services/mailboxes"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// registryAge is how stale a node's copy of a registration may be.
const registryAge = time.Second

// authenticate authenticates a request, consumes its nonce and returns its mailbox. If set, meanwhile runs while the nonce
// of a valid signature commits.
func (s *Server) authenticate(
	ctx context.Context, a mailboxes.Authorization, meanwhile func(context.Context) error,
) (mailboxes.Mailbox, error) {
	mailbox, found, err := findMailbox(ctx, s.env.Store.Permissions, a.Mailbox, registryAge)
	if err != nil {
		return mailboxes.Mailbox{}, err
	}
	if !found {
		return mailboxes.Mailbox{}, mailboxes.Forbidden()
	}
	now := s.env.Now()
	if err := a.Verify(mailbox, now); err != nil {
		return mailboxes.Mailbox{}, err
	}
	if meanwhile == nil {
		return mailbox, s.useNonce(ctx, a, now)
	}
	var both errgroup.Group
	both.Go(func() error { return service.RecoverPanic(func() error { return meanwhile(ctx) }) })
	err = s.useNonce(ctx, a, now)
	return mailbox, cmp.Or(err, both.Wait())
}

// fixPosition waits until the inbox is current, and makes the call's reads begin at that position. They are linearizable,
// because the position was current during the request, and they need not wait for the messages that arrive later.
func (c *call) fixPosition(ctx context.Context) error {
	store, inbox := c.server.env.Store, mailboxes.Subject(c.Request().Arguments()[0])
	return store.View(prefetch.With(ctx, &prefetch.Hint{}), inbox, func(r record.Reader) error {
		c.view = store.Since(r)
		return nil
	})
}

// useNonce consumes a request's nonce. The transaction is repeatable, because the client's retry would get 403.
// The nonce's record identifies the request, which saves storing a separate outcome.
func (s *Server) useNonce(ctx context.Context, a mailboxes.Authorization, now time.Time) error {
	var use mailboxes.NonceUse
	if _, err := io.ReadFull(s.env.Random, use[:]); err != nil {
		return err
	}
	return s.env.Store.Update(ctx, a.NonceSubject(), txn.Repeatable(func(tx *txn.Tx) error {
		return mailboxes.UseNonce(tx, a, use, now)
	}))
}

// Mailbox returns a mailbox's registration, if it has one.
func (s *Server) Mailbox(ctx context.Context, id string) (m mailboxes.Mailbox, found bool, err error) {
	return findMailbox(ctx, s.env.Store.Within, id, registryAge)
}

// findMailbox returns a registration that is at most maxAge old. It confirms a miss with a linearizable read, because
// the mailbox may be new.
func findMailbox(
	ctx context.Context, within func(time.Duration) people.ViewFunc, id string, maxAge time.Duration,
) (m mailboxes.Mailbox, found bool, err error) {
	for _, age := range [...]time.Duration{maxAge, 0} {
		err = within(age)(ctx, mailboxes.RegistrySubject(id), func(r record.Reader) (err error) {
			m, found, err = mailboxes.Find(r, id)
			return err
		})
		if found || err != nil {
			break
		}
	}
	return m, found, err
}

// retryTimeout is how long a transaction is retried. Failing earlier would make the client upload its chunk again.
const retryTimeout = 20 * time.Second

// updateWithRetry runs a repeatable transaction, and waits while its shard is unavailable.
func (s *Server) updateWithRetry(ctx context.Context, subject record.Subject, rule txn.Func) error {
	ctx, cancel := context.WithTimeout(ctx, retryTimeout)
	defer cancel()
	for {
		err := s.env.Store.Update(ctx, subject, txn.Repeatable(rule))
		if !s.env.Cluster.IsRetryable(err) || service.Pause(ctx, 100*time.Millisecond) != nil {
			return err
		}
	}
}
