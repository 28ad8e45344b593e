package patientrecord

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"time"

	"github.com/go-jose/go-jose/v4"

	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// maxKeys limits the published keys. A key is needed only until the last card that it signed expires.
const maxKeys = 32

var (
	keyRings   = txn.Table[keyRing]{ID: record.CardKeys}
	keyRingKey = keyRings.Key(record.ControlPrefix+"card-keys", "")
)

// keyRing holds the published keys, oldest first. Only the last can have its private part, and it then signs.
type keyRing []cardKey

type cardKey struct {
	Key     jose.JSONWebKey `json:"key"`
	Created time.Time       `json:"created"`
}

// newKey generates a P-256 key whose ID is its thumbprint (RFC 7638).
func newKey(random io.Reader, now time.Time) (cardKey, error) {
	for range 100 {
		var scalar [32]byte
		if _, err := io.ReadFull(random, scalar[:]); err != nil {
			return cardKey{}, fmt.Errorf("patientrecord: generate a key: %w", err)
		}
		private, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), scalar[:])
		if err != nil {
			continue // the scalar is out of range
		}
		key := jose.JSONWebKey{Key: private, Use: "sig", Algorithm: string(jose.ES256)}
		thumbprint, err := key.Thumbprint(crypto.SHA256)
		if err != nil {
			return cardKey{}, err
		}
		// On a command line, an ID that starts with a hyphen would be read as a flag.
		if key.KeyID = base64.RawURLEncoding.EncodeToString(thumbprint); key.KeyID[0] != '-' {
			return cardKey{key, now.UTC().Truncate(time.Second)}, nil
		}
	}
	return cardKey{}, errors.New("patientrecord: the random source yields no usable key")
}

func (r keyRing) canSign() bool { return len(r) > 0 && !r[len(r)-1].Key.IsPublic() }

// signer returns the signer of cards. The ring must be able to sign.
func (r keyRing) signer() (jose.Signer, error) {
	key := jose.SigningKey{Algorithm: jose.ES256, Key: r[len(r)-1].Key}
	return jose.NewSigner(key, new(jose.SignerOptions).WithHeader("zip", "DEF"))
}

// published returns the public keys, newest first.
func (r keyRing) published() (set jose.JSONWebKeySet) {
	for _, k := range slices.Backward(r) {
		set.Keys = append(set.Keys, k.Key.Public())
	}
	return set
}

func (r keyRing) index(id string) int {
	return slices.IndexFunc(r, func(k cardKey) bool { return k.Key.KeyID == id })
}

// withoutWithdrawn keeps a point-in-time restore from publishing a withdrawn key again, or signing with a retired one.
func withoutWithdrawn(restored, later keyRing) (keyRing, bool) {
	return slices.DeleteFunc(later, func(k cardKey) bool { return restored.index(k.Key.KeyID) < 0 }), true
}

// keyStore keeps the key ring in the control group. Its reads are linearizable, so every node publishes a key before
// any card names it, and none uses a key after its withdrawal.
type keyStore struct{ env *service.Env }

// load returns a ring that can sign. It creates the cluster's first key.
func (s keyStore) load(ctx context.Context) (ring keyRing, err error) {
	err = s.env.Store.View(ctx, keyRingKey.Subject, func(r record.Reader) (err error) {
		ring, _, err = keyRings.Get(r, keyRingKey)
		return err
	})
	if err != nil || ring.canSign() {
		return ring, err
	}
	return s.update(ctx, func(ring keyRing) (keyRing, error) { return ring, nil })
}

// update changes the ring, and adds a new key if the result cannot sign.
func (s keyStore) update(ctx context.Context, change func(keyRing) (keyRing, error)) (ring keyRing, err error) {
	spare, err := newKey(s.env.Random, s.env.Now())
	if err != nil {
		return nil, err
	}
	err = s.env.Store.Update(ctx, keyRingKey.Subject, txn.Repeatable(func(tx *txn.Tx) (err error) {
		if ring, _, err = keyRings.Get(tx, keyRingKey); err != nil || ring.index(spare.Key.KeyID) >= 0 {
			return err // without an error, an earlier attempt of this transaction was applied
		}
		if ring, err = change(ring); err != nil {
			return err
		}
		if !ring.canSign() {
			ring = append(ring, spare)
		}
		keyRings.Put(tx, keyRingKey, ring)
		return nil
	}))
	return ring, err
}

// rotate discards the private part of the signing key, which makes update add the next.
func (s keyStore) rotate(ctx context.Context, _ url.Values) (keyRing, error) {
	return s.update(ctx, func(ring keyRing) (keyRing, error) {
		if len(ring) >= maxKeys {
			return nil, &service.BadOperationError{Reason: fmt.Sprintf("%d keys are published; remove one first", maxKeys)}
		}
		for i := range ring {
			ring[i].Key = ring[i].Key.Public()
		}
		return ring, nil
	})
}

func (s keyStore) remove(ctx context.Context, query url.Values) (keyRing, error) {
	service.AdminAudit(ctx).SetTarget(query.Get("kid"))
	existed := false // an earlier run of the transaction may have removed the key
	return s.update(ctx, func(ring keyRing) (keyRing, error) {
		if at := ring.index(query.Get("kid")); at >= 0 {
			ring, existed = slices.Delete(ring, at, at+1), true
		}
		if !existed {
			return nil, &service.NoSuchObjectError{Reason: "there is no such key: vertebra cards key list shows their IDs"}
		}
		return ring, nil
	})
}

// listedKey describes a key to an operator.
type listedKey struct {
	ID      string    `json:"kid"`
	Created time.Time `json:"created"`
	Signs   bool      `json:"signs"`
}

// adminCalls returns the calls that list, add and remove keys. Each responds with the resulting list, newest first.
func (s keyStore) adminCalls() []service.AdminCall {
	call := func(method string, do func(context.Context, url.Values) (keyRing, error)) service.AdminCall {
		handle := func(ctx context.Context, query url.Values, _ io.Reader) (any, error) {
			ring, err := do(ctx, query)
			var list []listedKey
			for _, k := range slices.Backward(ring) {
				list = append(list, listedKey{k.Key.KeyID, k.Created, !k.Key.IsPublic()})
			}
			return map[string]any{"keys": list}, err
		}
		return service.AdminCall{Pattern: method + " /admin/v1/card-keys", Handle: handle}
	}
	list := func(ctx context.Context, _ url.Values) (keyRing, error) { return s.load(ctx) }
	return []service.AdminCall{call("GET", list), call("POST", s.rotate), call("DELETE", s.remove)}
}
