package shard

import (
	"context"
	"sync"
	"time"
)

// hedge sends a duplicate request to a second replica when the first is slow. It allows one duplicate per hedgeEvery
// requests, in bursts of up to hedgeBurst, so that it does not double the load on a slow data centre.
type hedge struct {
	host *Host

	mu     sync.Mutex
	credit int // one per request; a duplicate costs hedgeEvery
}

const (
	hedgeEvery = 20
	hedgeBurst = 16
	// minHedgeDelay is the minimum delay before hedging.
	minHedgeDelay = 10 * time.Millisecond
	// hedgeTrips is the hedging delay in round trips: one to the replica and one from there to its leader, doubled.
	hedgeTrips = 4
)

// earn adds the credit for one request.
func (h *hedge) earn() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.credit = min(h.credit+1, hedgeEvery*hedgeBurst)
}

func (h *hedge) spend() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.credit < hedgeEvery {
		return false
	}
	h.credit -= hedgeEvery
	return true
}

// hedgeResult is one replica's response.
type hedgeResult struct {
	body   []byte
	server string
	err    error
}

// call sends a request to first and, if that is slow, to also, which may be nil. It returns the first success. The
// request must be read-only, since it may run twice.
func (h *hedge) call(ctx context.Context, first remoteReplica, also *remoteReplica, kind byte, req []byte) ([]byte, string, error) {
	h.earn()
	if also == nil {
		body, err := h.host.CallAt(ctx, first.server, kind, req)
		return body, first.server, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	responses := make(chan hedgeResult, 2)
	ask := func(server string) {
		body, err := h.host.CallAt(ctx, server, kind, req)
		responses <- hedgeResult{body, server, err}
	}
	go ask(first.server)
	select {
	case a := <-responses:
		return a.body, a.server, a.err
	case <-h.host.Clock.Base.After(max(minHedgeDelay, hedgeTrips*first.roundTrip)):
	case <-ctx.Done():
		return nil, "", ctx.Err()
	}
	if !h.spend() {
		a := <-responses
		return a.body, a.server, a.err
	}
	h.host.Counts.hedged.Inc()
	h.host.Counts.hedgedTotal.Inc()
	go ask(also.server)
	a := <-responses
	if a.err != nil {
		a = <-responses
	}
	return a.body, a.server, a.err
}
