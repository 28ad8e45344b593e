package control

import (
	"context"
	"encoding/binary"
	"log/slog"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/cluster/membership"
	"vertebra/cluster/rpc"
	"vertebra/cluster/shard"
	"vertebra/consensus/transport"
)

// peerClocks responds to clock requests by server ID. Its gossip knows the servers of threeVoters.
type peerClocks map[string]func(context.Context) ([]byte, error)

func (peerClocks) members() (all []membership.Member) {
	for _, n := range threeVoters().Load().Nodes {
		node := membership.Node{ID: n.ID, Incarnation: n.Incarnation}
		all = append(all, membership.Member{Node: node, Liveness: membership.Alive})
	}
	return all
}

func (p peerClocks) Call(ctx context.Context, server string, _ byte, _ []byte) ([]byte, error) {
	return p[server](ctx)
}

func TestClockWatchMeasuresSkew(t *testing.T) {
	const day = 24 * time.Hour
	type peer = func(context.Context) ([]byte, error)
	// offBy returns a peer that responds to some requests and then hangs.
	offBy := func(offset time.Duration, responses int) peer {
		return func(ctx context.Context) ([]byte, error) {
			if responses--; responses < 0 {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			return binary.AppendVarint([]byte{byte(rpc.StatusOK)}, time.Now().Add(offset).UnixMicro()), nil
		}
	}
	olderRelease := func(context.Context) ([]byte, error) { return nil, transport.ErrRemote }
	truncated := func(context.Context) ([]byte, error) { return []byte{byte(rpc.StatusOK)}, nil }
	const always = math.MaxInt
	for _, c := range []struct {
		name        string
		n2, n3      peer
		after, want time.Duration
		warnings    int
	}{
		{"ahead of both", offBy(-day, always), offBy(-day, always), time.Minute, day, 1},
		{"within the tolerance", offBy(time.Minute, always), offBy(time.Minute, always), time.Minute, -time.Minute, 0},
		{"a hung peer's sample counts", offBy(-day, always), offBy(0, 1), clockKept - time.Minute, 0, 0},
		{"a hung peer's sample expires", offBy(-day, always), offBy(0, 1), clockKept + time.Minute, day, 1},
		{"older release", offBy(day, always), olderRelease, time.Minute, -day, 1},
		{"truncated response", offBy(day, always), truncated, time.Minute, -day, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			clock := &shard.ClusterClock{Base: shard.SystemClock{}}
			peers := peerClocks{"n1@a": offBy(0, always), "n2@a": c.n2, "n3@a": c.n3}
			ctx, cancel := context.WithTimeout(t.Context(), c.after)
			defer cancel()
			newClockWatch("n1", clock, peers, threeVoters(), slog.New(slog.NewTextHandler(&log, nil))).run(ctx)
			if warnings := strings.Count(log.String(), "clock skew"); clock.Skew() != c.want || warnings != c.warnings {
				t.Errorf("%s: skew %v and %d warnings, want %v and %d", c.name, clock.Skew(), warnings, c.want, c.warnings)
			}
		})
	}
}
