package tokens

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"time"

	"vertebra/api/framework/access"
	"vertebra/api/server/backend"
	"vertebra/api/server/registry"
	"vertebra/api/server/tokens/published"
	"vertebra/cluster"
	"vertebra/storage/record"
)

// What an identity provider stated last about a healthcare worker's roles is a record in the control group, of the
// issuer and the user. Every exchanged id_token writes it, and every answer of a provider that is asked; the sessions of
// the user go by it at their next refresh (access.Caller.Refreshed). It is forgotten when every session from before its
// last write is over. It begins at cluster.VersionStatedRoles: an older node would take a token without roles for a
// gateway's.

// statedRoles is such a record as a decision read it.
type statedRoles struct {
	read record.Read
	// last is nil where nothing is known.
	last *access.StatedRoles
}

// rolesKey names the record of a user's roles.
func rolesKey(issuer, user string) record.Key {
	sum := sha256.Sum256([]byte(issuer + "\x00" + user))
	return record.Key{Subject: record.Subject(record.ControlPrefix + "roles/" + hex.EncodeToString(sum[:])), Table: record.Sessions}
}

func readStatedRoles(v record.Reader, key record.Key) (statedRoles, error) {
	last, version, _, err := backend.Read[*access.StatedRoles](v, key)
	return statedRoles{record.Read{Key: key, Version: version}, last}, err
}

// stateRoles has a mutation keep the newer of a statement and what was stated last, for as long as a session that begins
// now may live.
func (e *Endpoint) stateRoles(m *record.Mutation, s statedRoles, stated access.StatedRoles, now time.Time) error {
	if backend.HasOlder(e.cluster, cluster.VersionStatedRoles) {
		return nil
	}
	if s.last != nil {
		stated = stated.After(*s.last)
	}
	body, err := json.Marshal(stated)
	m.Writes = append(m.Writes, record.Write{Key: s.read.Key, Version: s.read.Version + 1, Body: body, Postings: []record.Posting{record.Due(now.Add(access.SessionLife))}})
	return err
}

// rolesStated keeps what an id_token states that begins no session.
func (e *Endpoint) rolesStated(ctx context.Context, issuer, user string, stated access.StatedRoles, now time.Time) error {
	key := rolesKey(issuer, user)
	_, err := e.cluster.Decide(ctx, key.Subject, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
		s, err := readStatedRoles(v, key)
		if err != nil || s.last != nil && stated.Issued < s.last.Issued {
			return record.Mutation{}, err
		}
		m := record.Mutation{Subject: key.Subject, Reads: []record.Read{s.read}}
		err = e.stateRoles(&m, s, stated, now)
		return m, err
	})
	return err
}

// refreshRoles gives a session the roles of now, and has a mutation depend on what they were taken from. It returns an
// *access.TokenRefusal for a user who may not go on.
func (e *Endpoint) refreshRoles(v record.Reader, m *record.Mutation, session *access.Session, asked *access.StatedRoles, now time.Time) error {
	if session.Caller.Mode != access.HealthcareWorker {
		return nil
	}
	s, err := readStatedRoles(v, rolesKey(session.Issuer, session.Caller.User))
	if err != nil {
		return err
	}
	m.Reads = append(m.Reads, s.read)
	if asked != nil {
		listed := *asked
		if s.last != nil { // the provider's clock may be ahead of ours
			listed.Issued = max(listed.Issued, s.last.Issued)
		}
		if err := e.stateRoles(m, s, listed, now); err != nil {
			return err
		}
	}
	session.Caller, err = session.Caller.Refreshed(asked, s.last)
	return err
}

// rolesPause is how long an identity provider is not asked for roles after it has not answered.
const rolesPause = 10 * time.Second

// askRoles returns the roles that the identity provider lists now, or nil where it cannot be asked.
func (e *Endpoint) askRoles(ctx context.Context, issuer access.Issuer, user string) *access.StatedRoles {
	silent, _ := e.silent.Load(issuer.RolesURL)
	if until, ok := silent.(time.Time); issuer.RolesURL == "" || ok && time.Now().Before(until) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, published.Wait)
	defer cancel()
	listed := &access.StatedRoles{Issued: e.cluster.Now().Unix()}
	info, err := e.keys.Fetch(ctx, issuer.RolesOf(user))
	if published.IsGone(err) {
		return listed // the provider knows the user no more
	}
	if err == nil {
		var ok bool
		if listed.Roles, ok = access.RolesIn(info, user); ok {
			return listed
		}
	}
	e.silent.Store(issuer.RolesURL, time.Now().Add(rolesPause))
	return nil
}

// currentRoles asks for the roles of a session's user before it is renewed. Only the holder of its newest refresh token
// has the provider asked.
func (e *Endpoint) currentRoles(ctx context.Context, key record.Key, apiKey, tokenID string) (*access.StatedRoles, error) {
	var session access.Session
	var issuer access.Issuer
	err := backend.Look(ctx, e.cluster, key.Subject, cluster.Freshness{}, func(v backend.View) (err error) {
		var found bool
		if session, _, found, err = backend.Read[access.Session](v, key); found && err == nil {
			issuer, _, _, err = backend.Read[access.Issuer](v, registry.IssuerKey(session.Issuer))
		}
		return err
	})
	if err != nil || session.TokenID != tokenID || session.Caller.Application != apiKey || session.Caller.Mode != access.HealthcareWorker {
		return nil, err
	}
	return e.askRoles(ctx, issuer, session.Caller.User), nil
}
