package deidentify

import (
	"context"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// keysAge is how long after a rotation a node may still encrypt with the previous key.
const keysAge = time.Second

// domains caches ciphers, because a key schedule costs more than a pseudonym. It is safe for concurrent use.
type domains struct {
	env *service.Env
	// named lists the domains that are created on first use.
	named []string
	mu    sync.Mutex
	cache map[string]cachedDomain // bounded, because only operators define domains
}

type cachedDomain struct {
	version uint64
	domain  *Domain
}

// domain returns a domain with its current keys.
func (d *domains) domain(ctx context.Context, name string) (*Domain, error) {
	domain, err := d.readWithin(ctx, name, keysAge)
	if err == nil && domain == nil && slices.Contains(d.named, name) {
		if err = makeKey(ctx, d.env, name, false); err == nil {
			domain, err = d.readWithin(ctx, name, 0)
		}
	}
	if err == nil && domain == nil {
		return nil, unknownDomain()
	}
	return domain, err
}

// DomainAt returns a domain with the keys that it has in a snapshot. If at is nil, it uses the current keys, and
// creates the domain if it is one of named.
func DomainAt(ctx context.Context, env *service.Env, named []string, name string, at people.ViewFunc) (domain *Domain, err error) {
	if at == nil {
		return (&domains{env: env, named: named}).domain(ctx, name)
	}
	err = at(ctx, KeysKey(name).Subject, func(r record.Reader) error {
		rec, _, err := r.Get(KeysKey(name))
		if err == nil {
			domain, err = NewDomain(name, rec.Body)
		}
		return err
	})
	return domain, err
}

// readWithin returns a domain from data up to age old, or nil if it does not exist.
func (d *domains) readWithin(ctx context.Context, name string, age time.Duration) (domain *Domain, err error) {
	key := KeysKey(name)
	err = d.env.Store.Within(age)(ctx, key.Subject, func(r record.Reader) error {
		rec, found, err := r.Get(key)
		if err != nil || !found {
			return err
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		if held, ok := d.cache[name]; ok && held.version == rec.Version {
			domain = held.domain
			return nil
		}
		if domain, err = NewDomain(name, rec.Body); err != nil {
			return err
		}
		if d.cache == nil {
			d.cache = map[string]cachedDomain{}
		}
		d.cache[name] = cachedDomain{rec.Version, domain}
		return nil
	})
	return domain, err
}

// makeKey generates and stores a domain's first key, or with rotate its next one.
func makeKey(ctx context.Context, env *service.Env, name string, rotate bool) error {
	var key [KeyBytes]byte
	if _, err := io.ReadFull(env.Random, key[:]); err != nil {
		return fmt.Errorf("deidentify: generate a key: %w", err)
	}
	return env.Store.Update(ctx, KeysKey(name).Subject, func(tx *txn.Tx) error {
		return AddKey(tx, name, key[:], env.Now(), rotate)
	})
}
