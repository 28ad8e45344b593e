package control

import (
	"context"
	"encoding/binary"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"vertebra/cluster/membership"
	"vertebra/cluster/placement"
	"vertebra/cluster/rpc"
	"vertebra/cluster/shard"
	"vertebra/consensus/pacing"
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

func summarize(at time.Time, times []time.Time) *shard.OtherClocks {
	c := &shard.OtherClocks{At: at}
	if count := len(times); count > 0 {
		slices.SortFunc(times, time.Time.Compare)
		c.Early, c.Late = times[(count-1)/2], times[count/2]
	}
	return c
}

// clockSample is a sample of a peer's clock, taken at local time at. peerTime is zero if the peer's release lacks the
// RPC.
type clockSample struct{ at, peerTime time.Time }

// clockPeers is the part of [Connections] that a clockWatch uses.
type clockPeers interface {
	members() []membership.Member
	Call(ctx context.Context, server string, kind byte, body []byte) ([]byte, error)
}

// clockWatch compares the local clock with the peers' clocks. The goroutine that calls run owns the samples, and
// publishes their summary through the cluster clock.
type clockWatch struct {
	self      string // the node ID
	clock     *shard.ClusterClock
	peers     clockPeers
	directory *Directory
	log       *slog.Logger

	samples map[string]clockSample // by node ID
}

func newClockWatch(
	self string,
	clock *shard.ClusterClock,
	peers clockPeers,
	directory *Directory,
	log *slog.Logger,
) *clockWatch {
	return &clockWatch{
		self:      self,
		clock:     clock,
		peers:     peers,
		directory: directory,
		log:       log,
		samples:   map[string]clockSample{},
	}
}

// run polls the peers' clocks until ctx is done.
func (w *clockWatch) run(ctx context.Context) {
	for {
		w.poll(ctx)
		wait := clockSoon
		if len(w.samples) > 0 {
			// Compare this machine's clock with the others'.
			now := w.clock.Base.Now()
			var times []time.Time
			for _, a := range w.samples {
				if !a.peerTime.IsZero() {
					times = append(times, a.peerTime.Add(now.Sub(a.at)))
				}
			}
			others := summarize(now, times)
			was := w.clock.IsAhead() || w.clock.IsBehind()
			w.clock.ObservePeers(others)
			ahead := w.clock.Skew()
			if is := w.clock.IsAhead() || w.clock.IsBehind(); is != was {
				w.log.Warn("clock skew against most peers crossed the five-minute limit; check time synchronisation",
					"differ", is, "ahead_seconds", ahead.Seconds())
			}
			wait = clockEvery
		}
		if !pacing.SleepOn(ctx, w.clock.Base, wait) {
			return
		}
	}
}

// poll polls all peers concurrently.
func (w *clockWatch) poll(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, clockTimeout)
	defer cancel()
	servers := map[string]string{} // by node
	for _, m := range w.peers.members() {
		if m.Liveness == membership.Alive {
			servers[m.ID] = placement.Server{Node: m.ID, Incarnation: m.Incarnation}.String()
		}
	}
	if len(w.samples) == 0 { // the transport may reach peers that gossip cannot
		for _, of := range w.directory.Load().Nodes {
			if of.State != placement.Removed {
				servers[of.ID] = of.Server().String()
			}
		}
	}
	delete(servers, w.self)
	var mu sync.Mutex
	var wg sync.WaitGroup
	for id, server := range servers {
		wg.Go(func() {
			if sample, err := w.sample(ctx, server); err == nil {
				mu.Lock()
				defer mu.Unlock()
				w.samples[id] = sample
			}
		})
	}
	wg.Wait()
	now := w.clock.Base.Now()
	maps.DeleteFunc(w.samples, func(_ string, a clockSample) bool { return now.Sub(a.at) > clockKept })
}

func (w *clockWatch) sample(ctx context.Context, server string) (a clockSample, err error) {
	resp, err := w.peers.Call(ctx, server, rpc.CallClock, nil)
	a.at = w.clock.Base.Now()
	if errors.Is(err, transport.ErrRemote) {
		return a, nil
	}
	if err != nil {
		return a, err
	}
	if len(resp) == 0 || rpc.Status(resp[0]) != rpc.StatusOK {
		return a, rpc.ErrPeerCodec // an older release that is still starting
	}
	micros, size := binary.Varint(resp[1:])
	if size <= 0 {
		return a, rpc.ErrPeerCodec
	}
	a.peerTime = time.UnixMicro(micros)
	return a, nil
}

// HandleClock handles shard.CallClock. It returns the uncorrected system time, so that nodes cannot amplify each
// other's errors.
func (g *Control) HandleClock() []byte {
	return binary.AppendVarint(nil, g.Host.Clock.Base.Now().UnixMicro())
}
