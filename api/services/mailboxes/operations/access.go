package operations

import (
	"context"
	"io"
	"time"

	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/services/mailboxes"
	"vertebra/storage/record"
)

// registryAge is how old what a node knows of registered mailboxes may be.
const registryAge = time.Second

// signer returns the mailbox whose owner signed an Authorization, and uses up its nonce.
func (s *Server) signer(ctx context.Context, a mailboxes.Authorization) (mailboxes.Mailbox, error) {
	mailbox, found, err := s.Mailbox(ctx, a.Mailbox)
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
	return mailbox, s.useNonce(ctx, a, now)
}

// useNonce uses up the nonce of a request. A client whose request is answered with 403 must
// not send it again, so one whose outcome was lost is decided until it is known. What tells
// it from another's is in the nonce's record: a request id would be a second record of as
// many bytes, for longer.
func (s *Server) useNonce(ctx context.Context, a mailboxes.Authorization, now time.Time) error {
	var use mailboxes.NonceUse
	if _, err := io.ReadFull(s.env.Random, use[:]); err != nil {
		return err
	}
	return s.repeat(ctx, s.env.Cluster.IsOutcomeUnknown, a.NonceSubject(), func(tx *txn.Tx) error { return mailboxes.UseNonce(tx, a, use, now) })
}

// Mailbox returns a registered mailbox, false when there is none of that id. One that this
// node has not heard of may be new: it is asked for again where that is certain.
func (s *Server) Mailbox(ctx context.Context, id string) (m mailboxes.Mailbox, found bool, err error) {
	for _, age := range [...]time.Duration{registryAge, 0} {
		err = s.env.Store.Within(age)(ctx, mailboxes.RegistrySubject(id), func(r record.Reader) (err error) {
			m, found, err = mailboxes.Find(r, id)
			return err
		})
		if found || err != nil {
			break
		}
	}
	return m, found, err
}

// persistence is how long a mutation of message exchange is tried again while its shard
// has no leader: a client that has sent half of a chunk would have to begin anew.
const persistence = 20 * time.Second

// persist has a mutation made that may be made twice, and does not give up while a leader
// is being elected.
func (s *Server) persist(ctx context.Context, subject record.Subject, rule txn.Func) error {
	ctx, cancel := context.WithTimeout(ctx, persistence)
	defer cancel()
	passing := func(err error) bool { return s.env.Cluster.IsRetryable(err) || s.env.Cluster.IsOutcomeUnknown(err) }
	return s.repeat(ctx, passing, subject, rule)
}

// repeat has a mutation made that may be made twice, again while it fails as again says.
func (s *Server) repeat(ctx context.Context, again func(error) bool, subject record.Subject, rule txn.Func) error {
	for {
		err := s.env.Store.Update(ctx, subject, rule)
		if err == nil || !again(err) || service.Pause(ctx, 100*time.Millisecond) != nil {
			return err
		}
	}
}
