package tokens

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"strconv"
	"strings"
	"time"

	"vertebra/api/framework/access"
	"vertebra/api/server/backend"
	"vertebra/api/server/registry"
	"vertebra/api/server/tokens/published"
	"vertebra/storage/record"
)

// identify verifies an ID token and returns a new, unsaved session for its user. For a healthcare worker it also
// returns the token's roles.
func (e *Endpoint) identify(ctx context.Context, subject string, client access.Client, now time.Time) (access.Session, *access.StatedRoles, error) {
	identity, err := access.ParseIdentity(subject, now)
	if err != nil {
		return access.Session{}, nil, err
	}
	issuer, found, err := e.registry.Issuer(ctx, identity.Issuer)
	if err == nil && found && len(issuer.Keys) == 0 {
		source := published.Source{URL: issuer.Source()}
		if issuer.Discovered() {
			source.Issuer = issuer.Issuer
		}
		issuer.Keys, err = e.keys.Of(ctx, source, identity.KeyID)
	}
	if err != nil {
		return access.Session{}, nil, err
	}
	if err := identity.Verify(issuer, found, client); err != nil {
		return access.Session{}, nil, err
	}
	caller, err := identity.Caller(issuer, client)
	user, stated := identity.StatedRoles(issuer, now)
	if err != nil && stated != nil { // the roles still apply to the user's other sessions
		err = cmp.Or(e.rolesStated(ctx, issuer.Issuer, user, *stated, now), err)
	}
	return access.Session{Caller: caller, Issuer: issuer.Issuer, Expires: now.Add(access.SessionLife)}, stated, err
}

// sessionKey returns the key of a session's record. A refresh token is the session ID, a dot and a secret.
func sessionKey(id string) record.Key {
	return record.Key{Subject: record.Subject(record.ControlPrefix + "session/" + access.TokenID(id)), Table: record.Sessions}
}

// beginSession stores a session and returns its first access token and refresh token.
func (e *Endpoint) beginSession(ctx context.Context, session access.Session, stated *access.StatedRoles, now time.Time) (answer, error) {
	id, errID := access.NewToken(e.random)
	secret, errSecret := access.NewToken(e.random)
	token, errToken := access.NewToken(e.random)
	if err := errors.Join(errID, errSecret, errToken); err != nil {
		return answer{}, err
	}
	session.TokenID = access.TokenID(secret)
	key := sessionKey(id)
	_, err := e.cluster.Decide(ctx, key.Subject, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
		old, _, err := v.Get(key) // exists if an earlier attempt's outcome was lost
		if err != nil {
			return record.Mutation{}, err
		}
		ends, _, err := readEnds(v) // makeToken adds the precondition
		if err != nil {
			return record.Mutation{}, err
		}
		session.Caller.Ends = ends.Newest
		m, err := sessionMutation(v, key, old.Version, session, token, now)
		if err != nil || stated == nil {
			return m, err
		}
		last, err := readStatedRoles(v, rolesKey(session.Issuer, session.Caller.User))
		if err == nil {
			m.Reads = append(m.Reads, last.read)
			err = e.stateRoles(&m, last, *stated, now)
		}
		return m, err
	})
	return sessionAnswer(session, token, id+"."+secret, now), err
}

// sessionMutation writes a session and its access token atomically, so that a refresh token cannot be consumed without
// producing a token.
func sessionMutation(v record.Reader, key record.Key, old uint64, session access.Session, token string, now time.Time) (record.Mutation, error) {
	body, err := json.Marshal(session)
	if err != nil {
		return record.Mutation{}, err
	}
	m := record.Mutation{
		Subject: key.Subject,
		Reads:   []record.Read{{Key: key, Version: old}},
		Writes:  []record.Write{{Key: key, Version: old + 1, Body: body, Postings: []record.Posting{record.Due(session.Expires)}}},
	}
	err = makeToken(v, &m, access.TokenID(token), session.Token(now))
	return m, err
}

// sessionAnswer returns the token response for a session.
func sessionAnswer(s access.Session, token, refresh string, now time.Time) answer {
	return answer{
		AccessToken: token, ExpiresIn: seconds(s.Token(now).Expires.Sub(now)), TokenType: "Bearer",
		IssuedType: access.TypeAccessToken, Refresh: refresh,
		RefreshCount: strconv.Itoa(s.Count), RefreshExpiresIn: seconds(s.Expires.Sub(now)),
	}
}

// renewSession exchanges a refresh token for new tokens. Reuse of a refresh token indicates theft, and ends the
// session.
func (e *Endpoint) renewSession(ctx context.Context, refresh string, client access.Client, now time.Time, c Call) (answer, error) {
	id, secret, ok := strings.Cut(refresh, ".")
	if !ok {
		return answer{}, access.InvalidRefresh()
	}
	next, errNext := access.NewToken(e.random)
	token, errToken := access.NewToken(e.random)
	if err := errors.Join(errNext, errToken); err != nil {
		return answer{}, err
	}
	key, nextID := sessionKey(id), access.TokenID(next)
	asked, err := e.currentRoles(ctx, key, client.APIKey, access.TokenID(secret))
	if err != nil {
		return answer{}, err
	}
	var session access.Session
	var refused error
	_, err = e.cluster.Decide(ctx, key.Subject, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
		refused = nil
		held, version, found, err := backend.Read[access.Session](v, key)
		if err == nil && !found {
			err = access.InvalidRefresh()
		}
		if session = held; err != nil || session.TokenID == nextID { // an earlier attempt succeeded, but its outcome was lost
			return record.Mutation{}, err
		}
		issuer, vouched, err := v.Get(registry.IssuerKey(session.Issuer))
		if err != nil {
			return record.Mutation{}, err
		}
		if !vouched {
			return record.Mutation{}, access.InvalidRefresh()
		}
		ends, _, err := readEnds(v)
		if err != nil {
			return record.Mutation{}, err
		}
		var ended bool
		var roles record.Mutation
		session, ended, err = session.Renewed(client, access.TokenID(secret), nextID, now)
		switch {
		case err != nil:
		case ends.over(session.Caller):
			ended, err = true, access.InvalidRefresh()
		default:
			err = e.refreshRoles(v, &roles, &session, asked, now)
			var refusal *access.TokenRefusal
			ended = errors.As(err, &refusal)
		}
		if ended {
			refused = err // returned after the deletion commits
			return record.Mutation{Subject: key.Subject, Reads: append(roles.Reads, record.Read{Key: key, Version: version}), Writes: append(roles.Writes, record.Write{Key: key})}, nil
		}
		if err != nil {
			return record.Mutation{}, err
		}
		m, err := sessionMutation(v, key, version, session, token, now)
		m.Reads = append(append(m.Reads, roles.Reads...), record.Read{Key: issuer.Key, Version: issuer.Version})
		m.Writes = append(m.Writes, roles.Writes...)
		return m, err
	})
	if err = errors.Join(err, refused); err != nil {
		return answer{}, err
	}
	c.Identified(&session.Caller)
	return sessionAnswer(session, token, id+"."+next, now), nil
}
