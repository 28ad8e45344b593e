package tokens

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"strings"
	"time"

	"vertebra/api/framework/access"
	"vertebra/api/framework/txn"
	"vertebra/api/server/backend"
	"vertebra/api/server/registry"
	"vertebra/api/server/tokens/published"
	"vertebra/storage/record"
)

// identify verifies an ID token and returns a new, unsaved session for its user. For a healthcare worker it also
// returns the token's roles.
func (e *Endpoint) identify(ctx context.Context, subject string, client access.Client, now time.Time) (access.Session, *access.StatedRoles, error) {
	var logins []access.Login // a proxy's token contains a second ID token
	verify := func(token string) (access.Identity, access.Issuer, error) {
		identity, issuer, err := e.verify(ctx, token, client, now)
		logins = append(logins, issuer.Login(identity.KeyID))
		return identity, issuer, err
	}
	identity, issuer, err := verify(subject)
	if err != nil {
		return access.Session{}, nil, err
	}
	caller, err := identity.Caller(issuer, client, verify)
	caller.Logins = logins
	user, stated := identity.StatedRoles(issuer, now)
	if err != nil && stated != nil { // the roles still apply to the user's other sessions
		err = cmp.Or(e.storeRoles(ctx, issuer.Issuer, user, *stated, now), err)
	}
	return access.Session{Caller: caller, Issuer: issuer.Issuer, Expires: now.Add(access.SessionLife)}, stated, err
}

// verify checks that a registered issuer signed an ID token for the application, and that it has not expired. It
// returns the issuer as it is registered.
func (e *Endpoint) verify(ctx context.Context, token string, client access.Client,
	now time.Time) (access.Identity, access.Issuer, error) {
	identity, err := access.ParseIdentity(token, now)
	if err != nil {
		return access.Identity{}, access.Issuer{}, err
	}
	issuer, found, err := e.registry.Issuer(ctx, identity.Issuer)
	withKeys := issuer
	if err == nil && found && len(issuer.Keys) == 0 {
		source := published.Source{URL: issuer.Source()}
		if issuer.UsesDiscovery() {
			source.Issuer = issuer.Issuer
		}
		withKeys.Keys, err = e.keys.Get(ctx, source, identity.KeyID)
	}
	if err != nil {
		return access.Identity{}, access.Issuer{}, err
	}
	return identity, issuer, identity.Verify(withKeys, found, client)
}

// sessionKey returns the key of a session's record. A refresh token is the session ID, a dot and a secret.
func sessionKey(id string) record.Key {
	return record.Key{Subject: record.Subject(record.ControlPrefix + "session/" + access.TokenID(id)), Table: record.Sessions}
}

// beginSession stores a session and returns its first access token and refresh token.
func (e *Endpoint) beginSession(ctx context.Context, session access.Session, stated *access.StatedRoles, now time.Time) (tokenResponse, error) {
	id, errID := access.NewToken(e.random)
	secret, errSecret := access.NewToken(e.random)
	token, errToken := access.NewToken(e.random)
	if err := errors.Join(errID, errSecret, errToken); err != nil {
		return tokenResponse{}, err
	}
	session.TokenID = access.TokenID(secret)
	id = access.TokenFor(session.Caller, id)
	key := sessionKey(id)
	err := backend.Update(ctx, e.cluster, key.Subject, txn.Repeatable(func(tx *txn.Tx) error {
		ends, _, err := endsTable.Get(tx, revocationsKey)
		if err != nil {
			return err
		}
		session.Caller.Ends = ends.Newest
		if err := putSession(tx, key, session, token, now); err != nil || stated == nil {
			return err
		}
		roles := rolesKey(session.Issuer, session.Caller.User)
		last, _, err := rolesTable.Get(tx, roles)
		if err == nil {
			e.putRoles(tx, roles, last, *stated, now)
		}
		return err
	}))
	return sessionResponse(session, token, id+"."+secret, now), err
}

var sessionTable = txn.Table[access.Session]{ID: record.Sessions}

// putSession writes a session and its access token atomically, so that a refresh token cannot be consumed without
// producing a token.
func putSession(tx *txn.Tx, key record.Key, session access.Session, token string, now time.Time) error {
	sessionTable.Put(tx, key, session, record.Due(session.Expires))
	return putToken(tx, access.TokenID(access.TokenFor(session.Caller, token)), session.Token(now))
}

// sessionResponse returns the token response for a session.
func sessionResponse(s access.Session, token, refresh string, now time.Time) tokenResponse {
	return tokenResponse{
		AccessToken: access.TokenFor(s.Caller, token), ExpiresIn: seconds(s.Token(now).Expires.Sub(now)), TokenType: "Bearer",
		IssuedType: access.TypeAccessToken, Refresh: refresh,
		RefreshCount: strconv.Itoa(s.Count), RefreshExpiresIn: seconds(s.Expires.Sub(now)),
	}
}

// renewSession exchanges a refresh token for new tokens. Every attempt with the same request ID gets the same refresh
// token, and an access token of its own.
func (e *Endpoint) renewSession(ctx context.Context, refresh, requestID string, client access.Client, now time.Time,
	c Call) (tokenResponse, error) {
	id, secret, ok := strings.Cut(refresh, ".")
	if !ok {
		return tokenResponse{}, access.InvalidRefresh()
	}
	salt, errSalt := access.NewToken(e.random)
	token, errToken := access.NewToken(e.random)
	if err := errors.Join(errSalt, errToken); err != nil {
		return tokenResponse{}, err
	}
	// A request without an ID still needs one, because its transaction runs again if the outcome is lost.
	attempt := access.Refresh{Secret: secret, RequestID: cmp.Or(strings.ToLower(requestID), salt), Salt: salt}
	key := sessionKey(id)
	asked, err := e.currentRoles(ctx, key, client.APIKey, attempt)
	if err != nil {
		return tokenResponse{}, err
	}
	var session access.Session
	var rejection error
	err = backend.Update(ctx, e.cluster, key.Subject, txn.Repeatable(func(tx *txn.Tx) error {
		rejection = nil
		held, err := loadSession(tx, key)
		if err != nil {
			return err
		}
		ends, _, err := endsTable.Get(tx, revocationsKey)
		if err != nil {
			return err
		}
		var ended bool
		session, ended, err = held.Renew(client, attempt, now)
		switch {
		case err != nil:
		case ends.revoked(session.Caller):
			ended, err = true, access.InvalidRefresh()
		default:
			err = e.refreshRoles(tx, &session, asked, now)
			_, ended = errors.AsType[*access.TokenError](err)
		}
		if ended {
			rejection = err // returned after the deletion commits
			tx.Delete(key)
			return nil
		}
		if err != nil {
			return err
		}
		return putSession(tx, key, session, token, now)
	}))
	if err = cmp.Or(err, rejection); err != nil {
		return tokenResponse{}, err
	}
	c.Identified(&session.Caller)
	return sessionResponse(session, token, id+"."+session.NextSecret(attempt), now), nil
}

// loadSession returns a session, provided that its identity providers are still registered with the keys that began it.
func loadSession(tx *txn.Tx, key record.Key) (access.Session, error) {
	session, version, err := sessionTable.Get(tx, key)
	if err != nil {
		return session, err
	}
	if version == 0 {
		return session, access.InvalidRefresh()
	}
	for _, login := range session.Logins() {
		issuer, _, registered, err := backend.Read[access.Issuer](tx, registry.IssuerKey(login.Issuer))
		if err != nil {
			return session, err
		}
		if !registered || !issuer.Credentials().Accept(login.Credential) {
			return session, access.InvalidRefresh()
		}
	}
	return session, nil
}
