package control

import (
	"context"
	"sync"

	"vertebra/cluster/shard"
)

// tellLoop runs the periodic exchange until ctx is done.
func (g *Control) tellLoop(ctx context.Context, t *Telling) {
	for {
		select {
		case <-shard.OnTick(g.Clock.Base, t.Every):
		case <-ctx.Done():
			return
		}
		if t.Idle() {
			continue
		}
		asking, cancel := context.WithTimeout(ctx, 4*t.Every)
		g.askTold(asking, t)
		cancel()
		t.Tidy()
	}
}

// askTold fetches the payloads of all live peers concurrently.
func (g *Control) askTold(ctx context.Context, t *Telling) {
	live := g.Connections.live.Load()
	if live == nil {
		return
	}
	var asking sync.WaitGroup
	for server := range *live {
		if server == g.Server {
			continue
		}
		asking.Go(func() {
			if told, err := g.CallAt(ctx, server, shard.CallTold, nil); err == nil {
				t.Heard(server, told)
			}
		})
	}
	asking.Wait()
}
