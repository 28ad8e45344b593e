package published

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"sync"
	"time"

	"vertebra/api/framework/access"
)

// Keys are fresh for five minutes. For five more, they are used while a refresh runs in the background. After that,
// callers wait for a refresh attempt, and keys that cannot be refreshed are dropped after a day. An unknown kid also
// triggers a refresh. Fetches are at least ten seconds apart, so that clients cannot make a node flood the publisher.
const (
	freshFor         = 5 * time.Minute
	maxKeyAge        = 24 * time.Hour
	minFetchInterval = 10 * time.Second
	maxSources       = 1000
)

var (
	errDiscovery = errors.New("published: the discovery document is invalid, or names another issuer")
	errNoKeys    = errors.New("published: the set has no usable key, so all signatures are rejected")
)

// Source is where keys are published.
type Source struct {
	// URL locates a JSON Web Key Set. If Issuer is set, it instead locates an OpenID Connect discovery document, which
	// must name that issuer.
	URL, Issuer string
}

// Keys is a cache of published key sets. It is safe for concurrent use.
type Keys struct {
	Fetch Fetch
	Now   func() time.Time
	// OnFailure receives each failed fetch.
	OnFailure func(url string, err error)

	mu   sync.Mutex
	held map[Source]*cacheEntry
}

// cacheEntry is the cache entry for one source.
type cacheEntry struct {
	keys []json.RawMessage
	// fetched is the time of the last successful fetch, and tried the start of the last attempt.
	fetched, tried time.Time
	// done is closed when the current fetch ends. It is nil if none is running.
	done chan struct{}
}

// Get returns a source's keys, refreshing them if they are old or lack kid. The result is empty if no keys are
// available. The only error is that of ctx.
func (k *Keys) Get(ctx context.Context, source Source, kid string) ([]json.RawMessage, error) {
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

// look returns the cached keys, and starts a fetch if one is due. If the caller should wait for a fetch, it also
// returns its channel.
func (k *Keys) look(source Source, kid string) ([]json.RawMessage, chan struct{}) {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := k.Now()
	h := k.held[source]
	if h == nil {
		if k.held == nil || len(k.held) >= maxSources {
			k.held = map[Source]*cacheEntry{}
		}
		h = &cacheEntry{}
		k.held[source] = h
	}
	age := now.Sub(h.fetched)
	if age > maxKeyAge || age < 0 {
		h.keys = nil
	}
	known := access.HasKey(h.keys, kid)
	since := now.Sub(h.tried)
	if (!known || age > freshFor) && h.done == nil && (since >= minFetchInterval || since < 0) {
		h.tried, h.done = now, make(chan struct{})
		go k.refresh(source, h, h.done)
	}
	if known && age <= 2*freshFor {
		return h.keys, nil
	}
	return h.keys, h.done
}

// refresh fetches a source's keys. On failure it keeps the old ones.
func (k *Keys) refresh(source Source, h *cacheEntry, done chan struct{}) {
	ctx, cancel := WithTimeout(context.Background())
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

// read fetches and parses a key set, using discovery if needed.
func (k *Keys) read(ctx context.Context, source Source) (keys []json.RawMessage, err error) {
	url := source.URL
	defer func() {
		if len(keys) == 0 {
			k.OnFailure(url, cmp.Or(err, errNoKeys))
		}
	}()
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
			return nil, errDiscovery
		}
		url = discovered.Keys
	}
	text, err := k.Fetch(ctx, url)
	if err != nil {
		return nil, err
	}
	return access.ParseKeySet(text)
}
