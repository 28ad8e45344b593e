package shard

import (
	"context"
	"errors"
	"testing"
	"time"

	"vertebra/cluster/background"
	"vertebra/cluster/base"
	"vertebra/cluster/placement"
	"vertebra/cluster/transfer"
)

// A source is kept while it makes progress, and abandoned if it returns an error, stalls, or disconnects twice without
// sending a part.
func TestSnapshotSourceFailover(t *testing.T) {
	lost := errors.New("connection lost")
	for name, c := range map[string]struct {
		progress []transfer.Progress
		left     bool
	}{
		"it brings parts":              {[]transfer.Progress{{Received: 1}, {Received: 2}}, false},
		"one broken line":              {[]transfer.Progress{{Received: 1}, {Received: 1, LastErr: lost}}, false},
		"parts between broken lines":   {[]transfer.Progress{{Received: 1, LastErr: lost}, {Received: 2, LastErr: lost}, {Received: 3, LastErr: lost}}, false},
		"nothing between broken lines": {[]transfer.Progress{{Received: 1, LastErr: lost}, {Received: 1, LastErr: lost}}, true},
		"it refuses":                   {[]transfer.Progress{{Received: 1}, {Received: 1, LastErr: &transfer.RemoteError{Reason: transfer.ErrBusy}}}, true},
		"its disk hangs":               {[]transfer.Progress{{Received: 1}, {Received: 1, LastErr: &transfer.RemoteError{Reason: transfer.ErrStalled}}}, true},
		"it sends only keep-alives":    {[]transfer.Progress{{Received: 1, LastErr: transfer.ErrStalled}}, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := SnapshotSources{Replica: &Replica{Host: scatteredTable(1).Host}, asked: "a@1"}
			for _, p := range c.progress {
				s.recordProgress(p)
			}
			if left := s.failed["a@1"] > 0; left != c.left {
				t.Errorf("it is left: %v, want %v", left, c.left)
			}
		})
	}
}

// The replicas of shards 1 and 6 are on b, c and d, in the order of their distance.
func TestSnapshotSourcesOfConcurrentPulls(t *testing.T) {
	busy := transfer.Progress{LastErr: &transfer.RemoteError{Reason: transfer.ErrBusy}}
	for name, c := range map[string]struct{ centre, second, afterBusy string }{
		"a repair":              {"self", "c@1", "d@1"},
		"a move to a neighbour": {"b", "b@1", "b@1"},
	} {
		table := scatteredTable(6)
		table.Host.DataCentre = c.centre
		pull := func(id base.ShardID) *SnapshotSources {
			s := &SnapshotSources{Replica: &Replica{Host: table.Host, Shard: table.ShardByID(id), ID: id}}
			s.asked = s.choose()
			return s
		}
		first, second := pull(1), pull(6)
		if first.asked != "b@1" || second.asked != c.second || first.choose() != first.asked {
			t.Errorf("%s: the pulls use %s and %s", name, first.asked, second.asked)
		}
		second.recordProgress(busy)
		if moves := second.hasAlternative(); second.choose() != c.afterBusy || moves != (c.afterBusy != c.second) {
			t.Errorf("%s: after a rejection, the second pull uses %s; at once: %v", name, second.choose(), moves)
		}
	}
}

// The pull begins with b. The copy rate is 32 MiB/s, so an untried source is expected to send 8.
func TestAPullLeavesASlowSource(t *testing.T) {
	const mib = 1 << 20
	for name, c := range map[string]struct {
		arrived uint64 // of 100
		busy    []string
		rates   []float64
		want    string
	}{
		"a fast source":                    {rates: []float64{20 * mib, 3 * mib}, want: "b@1"},
		"its link becomes slow":            {rates: []float64{20 * mib, 250e3}, want: "c@1"},
		"it has nearly finished":           {arrived: 95, rates: []float64{250e3}, want: "b@1"},
		"the next source is busy":          {busy: []string{"c@1"}, rates: []float64{250e3}, want: "d@1"},
		"all other sources are busy":       {busy: []string{"c@1", "d@1"}, rates: []float64{250e3}, want: "b@1"},
		"all sources are as slow":          {rates: []float64{250e3, 200e3, 220e3, 180e3, 240e3}, want: "d@1"},
		"the others prove to be far worse": {rates: []float64{mib, 100e3}, want: "b@1"},
	} {
		table := scatteredTable(6)
		table.Host.Workers.Scheduler = background.New(2)
		table.Host.Workers.Scheduler.SetCopyRate(32 * mib)
		s := &SnapshotSources{Replica: &Replica{Host: table.Host, Shard: table.ShardByID(1), ID: 1}}
		s.asked = s.choose()
		for i, server := range c.busy {
			table.Host.pulls.move(base.ShardID(2+i), server)
		}
		progress := transfer.Progress{Bytes: c.arrived, BytesTotal: 100}
		s.recordProgress(progress)
		for _, rate := range c.rates {
			if s.isSlow(rate) {
				progress.LastErr = transfer.ErrSlow
				s.recordProgress(progress)
				s.asked = s.choose()
			}
		}
		if s.asked != c.want {
			t.Errorf("%s: the pull ends with %s, want %s", name, s.asked, c.want)
		}
	}
}

// scatteredEnv has five peers, 10 ms apart. Each shard is on three of them.
type scatteredEnv struct{ standaloneEnv }

func (*scatteredEnv) Alive(placement.Server) bool      { return true }
func (*scatteredEnv) Loads() map[string]placement.Load { return nil }
func (*scatteredEnv) Centre(node string) string        { return node }

func (*scatteredEnv) ShortestRoundTrip(server string) (time.Duration, bool) {
	return time.Duration(server[0]-'a') * 10 * time.Millisecond, true
}

func (*scatteredEnv) Replicas(id base.ShardID) (all []placement.Replica) {
	for i := range base.ShardID(3) {
		all = append(all, placement.Replica{Server: placement.Server{Node: string(rune('a' + (id+i)%5)), Incarnation: "1"}})
	}
	return all
}

func scatteredTable(shards int) *Table {
	env, table := new(scatteredEnv), NewTable(NewHost(context.Background(), HostConfig{}))
	table.Host.Server = "self"
	table.Host.SetCluster(env, env)
	table.InitRoutes(shards)
	return table
}
