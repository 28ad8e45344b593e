package control

import (
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"vertebra/cluster/membership"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/consensus/transport"
)

const (
	// clockEvery is the interval between polls of the peers' clocks, clockSoon is the interval until the first
	// response, and clockTimeout is the timeout. An unreachable peer's last sample counts for clockKept, so that one
	// wrong clock cannot become the majority of the few that remain.
	clockEvery   = 5 * time.Second
	clockSoon    = 50 * time.Millisecond
	clockTimeout = time.Second
	clockKept    = time.Hour
)

func summarize(at time.Time, shown []time.Time) *shard.OtherClocks {
	c := &shard.OtherClocks{At: at}
	if count := len(shown); count > 0 {
		slices.SortFunc(shown, time.Time.Compare)
		c.Early, c.Late = shown[(count-1)/2], shown[count/2]
	}
	return c
}

// clockSample is a sample of a peer's clock, taken at local time at. showed is zero if the peer's release lacks the
// RPC.
type clockSample struct{ at, showed time.Time }

// clockWatch compares the local clock with the peers' clocks.
type clockWatch struct{ control *Control }

// clockLoop polls the peers' clocks until ctx is done.
func (g clockWatch) clockLoop(ctx context.Context) {
	answers := map[string]clockSample{} // by node
	for {
		g.askClocks(ctx, answers)
		wait := clockSoon
		if len(answers) > 0 {
			// Compare this machine's clock with the others'.
			now := g.control.Host.Clock.Base.Now()
			var shown []time.Time
			for _, a := range answers {
				if !a.showed.IsZero() {
					shown = append(shown, a.showed.Add(now.Sub(a.at)))
				}
			}
			others := summarize(now, shown)
			was := g.control.Host.Clock.IsAhead() || g.control.Host.Clock.IsBehind()
			g.control.Host.Clock.ObservePeers(others)
			ahead := g.control.Host.Clock.Skew()
			if is := g.control.Host.Clock.IsAhead() || g.control.Host.Clock.IsBehind(); is != was {
				g.control.Host.Log.Warn("clock skew against most peers crossed the five-minute limit; check time synchronisation", "differ", is, "ahead_seconds", ahead.Seconds())
			}
			wait = clockEvery
		}
		select {
		case <-g.control.Host.Clock.Base.After(wait):
		case <-ctx.Done():
			return
		}
	}
}

// askClocks polls all peers concurrently.
func (g clockWatch) askClocks(ctx context.Context, answers map[string]clockSample) {
	ctx, cancel := context.WithTimeout(ctx, clockTimeout)
	defer cancel()
	servers := map[string]string{} // by node
	for _, m := range g.control.Connections.Gossip.Members() {
		if m.Liveness == membership.Alive {
			servers[m.ID] = placement.Server{Node: m.ID, Incarnation: m.Incarnation}.String()
		}
	}
	if len(answers) == 0 { // the transport may reach peers that gossip cannot
		for _, of := range g.control.Directory.Load().Nodes {
			if of.State != placement.Removed {
				servers[of.ID] = of.Server().String()
			}
		}
	}
	delete(servers, g.control.identity.Node)
	var mu sync.Mutex
	var asking sync.WaitGroup
	for id, server := range servers {
		asking.Go(func() {
			if answer, err := g.askClock(ctx, server); err == nil {
				mu.Lock()
				defer mu.Unlock()
				answers[id] = answer
			}
		})
	}
	asking.Wait()
	now := g.control.Host.Clock.Base.Now()
	maps.DeleteFunc(answers, func(_ string, a clockSample) bool { return now.Sub(a.at) > clockKept })
}

func (g clockWatch) askClock(ctx context.Context, server string) (a clockSample, err error) {
	answer, err := g.control.Connections.Call(ctx, server, shard.CallClock, nil)
	a.at = g.control.Host.Clock.Base.Now()
	if errors.Is(err, transport.ErrRemote) {
		return a, nil
	}
	if err != nil {
		return a, err
	}
	if len(answer) == 0 || shard.RPCStatus(answer[0]) != shard.StatusOK {
		return a, shard.ErrPeerCodec // an older release that is still starting
	}
	micros, size := binary.Varint(answer[1:])
	if size <= 0 {
		return a, shard.ErrPeerCodec
	}
	a.showed = time.UnixMicro(micros)
	return a, nil
}

// HandleClock handles shard.CallClock. It returns the uncorrected system time, so that nodes cannot amplify each
// other's errors.
func (g *Control) HandleClock() []byte {
	return binary.AppendVarint(nil, g.Host.Clock.Base.Now().UnixMicro())
}
