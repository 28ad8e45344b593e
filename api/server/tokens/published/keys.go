package published

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"time"

	"vertebra/api/framework/access"
)

// How keys are kept. What is fresh is taken as it is; what is older is taken while it is fetched anew, and after as long again
// only once that was tried; what cannot be fetched for a day is forgotten. A kid that is not known has the keys fetched at once,
// but not more often than a client could be made to ask another's server.
const (
	fresh      = 5 * time.Minute
	most       = 24 * time.Hour
	pause      = 10 * time.Second
	maxSources = 1000
)

// errNoKeys: what is published is no set of keys.
var errNoKeys = errors.New("published: no keys are published there")

// Source is where keys are published.
type Source struct {
	// URL is of a JSON Web Key Set, or with Issuer of OpenID Connect's discovery, which has to
	// say that it is the issuer's.
	URL, Issuer string
}

// Keys holds what was fetched. It is safe for concurrent use. Whatever it fetches is bounded in bytes and in time.
type Keys struct {
	Fetch Fetch
	Now   func() time.Time

	mu   sync.Mutex
	held map[Source]*held
}

// held is what is known of one source.
type held struct {
	keys []json.RawMessage
	// fetched is when keys were, tried when that was last begun.
	fetched, tried time.Time
	// done is closed when the fetch that is under way has ended; nil when none is.
	done chan struct{}
}

// Of returns what a source publishes: with the key of that id, where it has one. None is
// an answer too: nothing is cached and nothing is to be had. Errors: the context's.
func (k *Keys) Of(ctx context.Context, source Source, kid string) ([]json.RawMessage, error) {
	for waited := false; ; waited = true {
		keys, wait := k.look(source, kid)
		if wait == nil || waited {
			return keys, nil
		}
		select {
		case <-wait:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// look returns what is held, and what to wait for where that is not enough. It begins a
// fetch where one is due.
func (k *Keys) look(source Source, kid string) ([]json.RawMessage, chan struct{}) {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := k.Now()
	h := k.held[source]
	if h == nil {
		if k.held == nil || len(k.held) >= maxSources {
			k.held = map[Source]*held{}
		}
		h = &held{}
		k.held[source] = h
	}
	age := now.Sub(h.fetched)
	if age > most || age < 0 {
		h.keys = nil
	}
	known := access.HasKey(h.keys, kid)
	since := now.Sub(h.tried)
	if (!known || age > fresh) && h.done == nil && (since >= pause || since < 0) {
		h.tried, h.done = now, make(chan struct{})
		go k.refresh(source, h, h.done)
	}
	if known && age <= 2*fresh {
		return h.keys, nil
	}
	return h.keys, h.done
}

// refresh fetches. What fails leaves what was there.
func (k *Keys) refresh(source Source, h *held, done chan struct{}) {
	ctx, cancel := context.WithTimeout(context.Background(), Wait)
	defer cancel()
	keys, err := k.read(ctx, source)
	k.mu.Lock()
	defer k.mu.Unlock()
	if err == nil {
		h.keys, h.fetched = keys, k.Now()
	}
	h.done = nil
	close(done)
}

// read fetches what a source publishes.
func (k *Keys) read(ctx context.Context, source Source) ([]json.RawMessage, error) {
	url := source.URL
	if source.Issuer != "" {
		text, err := k.Fetch(ctx, url)
		if err != nil {
			return nil, err
		}
		var discovered struct {
			Issuer string `json:"issuer"`
			Keys   string `json:"jwks_uri"`
		}
		if json.Unmarshal(text, &discovered) != nil || discovered.Issuer != source.Issuer || !access.IsKeysURL(discovered.Keys) {
			return nil, errNoKeys
		}
		url = discovered.Keys
	}
	text, err := k.Fetch(ctx, url)
	if err != nil {
		return nil, err
	}
	return access.ParseKeySet(text)
}
