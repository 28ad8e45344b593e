package backup

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/cluster/backup/archive"
	"vertebra/cluster/shard"
	"vertebra/cluster/versions"
	"vertebra/consensus"
	"vertebra/consensus/pacing"
	"vertebra/storage/record"
)

// fakeLeader is a node that claims to lead one shard.
type fakeLeader struct {
	shard   archive.ShardCut
	delay   time.Duration // of its response to a hold
	deposed bool          // it cannot confirm its leadership
	hold    atomic.Uint64 // the ID of the current hold, or 0
}

func leaderOf(id uint16, low, high record.Slot, term uint64) *fakeLeader {
	return &fakeLeader{shard: archive.ShardCut{Shard: id, Low: low, High: high, EntryID: consensus.EntryID{Term: term}}}
}

type fakeLeaders map[string]*fakeLeader

func threeLeaders() fakeLeaders {
	return fakeLeaders{
		"n0": leaderOf(0, record.ControlSlot, record.ControlSlot, 2),
		"n1": leaderOf(1, 0, 99, 2),
		"n2": leaderOf(2, 100, record.ControlSlot-1, 2),
	}
}

func (f fakeLeaders) up() []string { return slices.Sorted(maps.Keys(f)) }

func (f fakeLeaders) send(ctx context.Context, server string, req request) (response, error) {
	l := f[server]
	if req.Hold != nil {
		pacing.Sleep(ctx, l.delay)
		l.hold.Store(req.Hold.ID)
	} else if !l.hold.CompareAndSwap(req.Release, 0) || l.deposed {
		return response{}, nil
	}
	return response{Held: []archive.ShardCut{l.shard}}, nil
}

// cutter returns a cutter, and checks at the end of the test that it has released every leader.
func (f fakeLeaders) cutter(t *testing.T) *cutter {
	h := shard.NewHost(context.Background(), shard.HostConfig{})
	t.Cleanup(func() {
		h.Background.End()
		h.Background.Wait()
		for server, l := range f {
			if l.hold.Load() != 0 {
				t.Errorf("%s was not released", server)
			}
		}
	})
	return newCutter(f, func() int { return versions.Newest }, &h.Clock, &h.Background, time.Second, func(float64) {})
}

func TestCutNeedsEveryLeader(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(fakeLeaders)
		want   string
	}{
		{"healthy", func(fakeLeaders) {}, "<nil>"},
		{"no control group", func(f fakeLeaders) { delete(f, "n0") }, "the control group has no leader"},
		{"late leader", func(f fakeLeaders) { f["n2"].delay = holdTimeout + 1 }, "slot 100 has no leader"},
		{"split in progress", func(f fakeLeaders) { f["n1"].shard.High = 200 }, "slot 100 is in two shards"},
		{"deposed during the cut", func(f fakeLeaders) { f["n1"].deposed = true }, "n1 did not confirm"},
		{"former leader responds after the current one", func(f fakeLeaders) {
			f["n3"] = leaderOf(1, 0, 99, 1)
			f["n3"].deposed, f["n3"].delay, f["n2"].delay = true, 1, 2
		}, "<nil>"},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := threeLeaders()
			c.change(f)
			cut, err := f.cutter(t).cut(t.Context(), holdRequest{})
			if !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("%s: got %v, want %s", c.name, err, c.want)
			} else if err == nil && !slices.Equal(cut.Shards, []archive.ShardCut{f["n0"].shard, f["n1"].shard, f["n2"].shard}) {
				t.Errorf("%s: shards %+v", c.name, cut.Shards)
			}
		})
	}
}

// Cuts have distinct times, and the pause between them grows with the time for which they hold writes.
func TestCutSpacing(t *testing.T) {
	const ms = time.Millisecond
	for hold, want := range map[time.Duration]time.Duration{0: ms, 10 * ms: 510 * ms, 100 * ms: 4100 * ms} {
		synctest.Test(t, func(t *testing.T) {
			f := threeLeaders()
			f["n1"].delay = hold
			c := f.cutter(t)
			first, err := c.cut(t.Context(), holdRequest{})
			check(t, err)
			second, err := c.cut(t.Context(), holdRequest{})
			if got := second.Time.Sub(first.Time); err != nil || got != want {
				t.Errorf("holds of %v are %v apart, want %v; %v", hold, got, want, err)
			}
		})
	}
}
