package cluster

import (
	"context"
	"time"

	"vertebra/cluster/admission"
	"vertebra/cluster/base"
	"vertebra/cluster/rpc"
	"vertebra/cluster/shard"
	"vertebra/cluster/shard/readtrace"
	"vertebra/consensus/transport"
)

const (
	// forwardedPerCore is the number of other nodes' writes that may be in progress for each contended core. They cost
	// less than a client's, because the sender has already run their rules.
	forwardedPerCore = 24
	// One such write may be in progress for each cachePerForwarded bytes of the cache, which follows the memory budget.
	cachePerForwarded          = 64 << 10
	minForwarded, maxForwarded = 512, 8192
	// forwardedStall is the time after which such a write is waiting for something other than a core.
	forwardedStall = 250 * time.Millisecond
)

// newForwardedQueue returns the queue of the writes that other nodes forward. A sender limits its writes by its own
// cores, so idle senders could otherwise flood a busy leader. Clients' writes have a queue of their own, because two
// nodes that filled a shared one with writes for each other would both wait.
func newForwardedQueue(host *shard.Host, c *Config) *admission.Queue {
	places := forwardedPerCore * c.Cores
	return admission.New(admission.Config{
		Places: func() int { return places }, Stall: forwardedStall,
		Size:     int(min(max(c.CacheBytes/cachePerForwarded, minForwarded), maxForwarded)),
		CoreWait: c.coreWait(), RoundTrip: host.RemoteRoundTrip,
	})
}

// handleForwarded handles the calls that forward proposals. The control group's writes never wait in the queue, so
// only its own queue of proposals limits them.
func (p *peerServer) handleForwarded(
	ctx context.Context, s *shard.Shard, from transport.Peer, kind byte, body []byte,
) ([]byte, error) {
	if s.ID != 0 {
		arrived := time.Now()
		place, err := p.forwarded.Enter(ctx, from.Node)
		readtrace.From(ctx).Since(readtrace.Admission, arrived)
		if err != nil {
			return rpc.EncodeResponse(nil, base.Retry(base.ErrOverloaded, time.Second))
		}
		defer place.Leave()
		admission.Yield(place.Context(ctx)) // the sender has done nearly all the work
	}
	return s.HandlePropose(ctx, p.host.Places.Centre(from.Node), kind, body)
}
