package control

import (
	"context"
	"sync"

	"vertebra/cluster/rpc"
	"vertebra/cluster/shard"
)

// exchangeLoop runs the periodic exchange until ctx is done.
func (g *Control) exchangeLoop(ctx context.Context, t *PeriodicExchange) {
	for {
		select {
		case <-shard.OnTick(g.Host.Clock.Base, t.Every):
		case <-ctx.Done():
			return
		}
		if t.Idle() {
			continue
		}
		round, cancel := context.WithTimeout(ctx, 4*t.Every)
		g.fetchPayloads(round, t)
		cancel()
		t.AfterRound()
	}
}

// fetchPayloads fetches the payloads of all live peers concurrently.
func (g *Control) fetchPayloads(ctx context.Context, t *PeriodicExchange) {
	live := g.Connections.live.Load()
	if live == nil {
		return
	}
	var wg sync.WaitGroup
	for server := range *live {
		if server == g.Host.Server {
			continue
		}
		wg.Go(func() {
			if payload, err := g.Host.CallAt(ctx, server, rpc.CallExchange, nil); err == nil {
				t.OnReceive(server, payload)
			}
		})
	}
	wg.Wait()
}
