package tokens

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"time"

	"vertebra/api/framework/access"
	"vertebra/api/framework/txn"
	"vertebra/api/server/backend"
	"vertebra/api/server/registry"
	"vertebra/api/server/tokens/published"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// The control group stores the latest known roles of each healthcare worker, by issuer and user. Every exchanged ID
// token and every role look-up updates the record, and the user's sessions adopt it at their next refresh. It expires
// with the last session that could need it.

// rolesTable holds the roles that an identity provider last stated for each user.
var rolesTable = txn.Table[*access.StatedRoles]{ID: record.Sessions}

// rolesKey names the record of a user's roles.
func rolesKey(issuer, user string) record.Key {
	sum := sha256.Sum256([]byte(issuer + "\x00" + user))
	return record.Key{Subject: record.Subject(record.ControlPrefix + "roles/" + hex.EncodeToString(sum[:])), Table: record.Sessions}
}

// putRoles stores the newer of stated and last, which may be nil, for one session lifetime.
func (e *Endpoint) putRoles(tx *txn.Tx, key record.Key, last *access.StatedRoles, stated access.StatedRoles, now time.Time) {
	if last != nil {
		stated = stated.Newest(*last)
	}
	rolesTable.Put(tx, key, &stated, record.Due(now.Add(access.SessionLife)))
}

// storeRoles stores the roles of an ID token whose exchange failed.
func (e *Endpoint) storeRoles(ctx context.Context, issuer, user string, stated access.StatedRoles, now time.Time) error {
	key := rolesKey(issuer, user)
	return backend.Update(ctx, e.cluster, key.Subject, txn.Repeatable(func(tx *txn.Tx) error {
		last, _, err := rolesTable.Get(tx, key)
		if err == nil && (last == nil || stated.Issued >= last.Issued) {
			e.putRoles(tx, key, last, stated, now)
		}
		return err
	}))
}

// refreshRoles updates a session's roles. It returns an *access.TokenError if the session must end.
func (e *Endpoint) refreshRoles(tx *txn.Tx, session *access.Session, asked *access.StatedRoles, now time.Time) error {
	if session.Caller.Mode != access.HealthcareWorker {
		return nil
	}
	key := rolesKey(session.Issuer, session.Caller.User)
	last, _, err := rolesTable.Get(tx, key)
	if err != nil {
		return err
	}
	if asked != nil {
		listed := *asked
		if last != nil { // the provider's clock may be ahead of ours
			listed.Issued = max(listed.Issued, last.Issued)
		}
		e.putRoles(tx, key, last, listed, now)
	}
	session.Caller, err = session.Caller.Refreshed(asked, last)
	return err
}

// rolesPause is the backoff after a failed role look-up.
const rolesPause = 10 * time.Second

// fetchRoles fetches a user's current roles from the identity provider. It returns nil if they are unavailable.
func (e *Endpoint) fetchRoles(ctx context.Context, issuer access.Issuer, user string) *access.StatedRoles {
	silent, _ := e.rolesRetryAt.Load(issuer.RolesURL)
	if until, ok := silent.(time.Time); issuer.RolesURL == "" || ok && time.Now().Before(until) {
		return nil
	}
	ctx, cancel := published.WithTimeout(ctx)
	defer cancel()
	listed := &access.StatedRoles{Issued: e.cluster.Now().Unix()}
	info, err := e.keys.Fetch(ctx, issuer.RolesURLFor(user))
	if published.IsGone(err) {
		return listed // the user has been removed, and so has no roles
	}
	if err == nil {
		var ok bool
		if listed.Roles, ok = access.ParseUserInfoRoles(info, user); ok {
			return listed
		}
		err = errors.New("the response does not list that user's roles")
	}
	e.failures.Warn(e.log, "cannot get a user's roles from an identity provider", issuer.RolesURLFor(user), err)
	e.rolesRetryAt.Store(issuer.RolesURL, time.Now().Add(rolesPause))
	return nil
}

// currentRoles fetches the roles of a session's user before a refresh. It contacts the provider only if the
// session accepts the attempt.
func (e *Endpoint) currentRoles(ctx context.Context, key record.Key, apiKey string,
	attempt access.Refresh) (*access.StatedRoles, error) {
	var session access.Session
	var issuer access.Issuer
	err := backend.WithView(ctx, e.cluster, key.Subject, base.Freshness{}, func(v backend.View) (err error) {
		var found bool
		if session, _, found, err = backend.Read[access.Session](v, key); found && err == nil {
			issuer, _, _, err = backend.Read[access.Issuer](v, registry.IssuerKey(session.Issuer))
		}
		return err
	})
	if err != nil || !session.Accepts(attempt) || session.Caller.Application != apiKey || session.Caller.Mode != access.HealthcareWorker {
		return nil, err
	}
	return e.fetchRoles(ctx, issuer, session.Caller.User), nil
}
