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

// The control group stores the latest known roles of each healthcare worker, by issuer and user. Every exchanged ID
// token and every role look-up updates the record, and the user's sessions adopt it at their next refresh. It expires
// with the last session that could need it.
//
// The record is written only from cluster.VersionStatedRoles on, because an older node would mistake a token without
// roles for a gateway's caller.

// statedRoles is a roles record with the precondition for its version.
type statedRoles struct {
	read record.Read
	// last is nil if there is no record.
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

// stateRoles adds a write to m that keeps the newer of stated and the stored roles for one session lifetime.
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

// rolesStated stores the roles of an ID token whose exchange failed.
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

// refreshRoles updates a session's roles and adds the roles record to m's preconditions. It returns an
// *access.TokenRefusal if the session must end.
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

// rolesPause is the backoff after a failed role look-up.
const rolesPause = 10 * time.Second

// askRoles fetches a user's current roles from the identity provider. It returns nil if they are unavailable.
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
		return listed // the user has been removed, and so has no roles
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

// currentRoles fetches the roles of a session's user before a refresh. It contacts the provider only if the refresh
// token is valid.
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
