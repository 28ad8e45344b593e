package health

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"testing"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard/reach"
)

// fakeNetwork has a witness, which is always connected, and a far node.
type fakeNetwork struct {
	connected, witnessed bool // whether this node, and the witness, reach the far node
	silent               bool // the witness sends no report
	vouched              bool // the witness has reported that it reaches the far node
	busy                 bool
	trip                 time.Duration
}

var (
	witness = placement.Node{ID: "witness", Incarnation: "a", State: placement.Active}
	far     = placement.Node{ID: "far", Incarnation: "a", State: placement.Active}
)

func (f *fakeNetwork) RoundTrip(server string) (time.Duration, bool) {
	return f.trip, f.connected || server == witness.Server().String()
}

func (f *fakeNetwork) ShortestRoundTrip(server string) (time.Duration, bool) {
	trip, up := f.RoundTrip(server)
	return trip / 2, up
}

func (f *fakeNetwork) IsBusy(string) bool { return f.busy }

func (f *fakeNetwork) AskWitness(_ context.Context, server string, about []string) (bool, error) {
	if server != witness.Server().String() || f.silent {
		return false, errors.New("no response")
	}
	f.vouched = f.witnessed && slices.Contains(about, far.Server().String())
	return true, nil
}

func (f *fakeNetwork) Route(server string) (route reach.Route) {
	_, up := f.RoundTrip(server)
	route.Silent = !up
	if !up && f.vouched {
		route.Via = witness.Server().String()
	}
	return route
}

func TestLinks(t *testing.T) {
	network := &fakeNetwork{}
	links := NewLinks(network, network, slog.New(slog.DiscardHandler))
	whole, cut := fakeNetwork{connected: true, witnessed: true}, fakeNetwork{witnessed: true}
	for _, step := range []struct {
		name             string
		network          fakeNetwork
		rounds           int
		state            placement.LinkState
		avoids, stranded bool
	}{
		{"connected", whole, 1, placement.LinkUp, false, false},
		{"a failed node", fakeNetwork{}, 100, placement.LinkDown, false, false},
		{"a silent witness", fakeNetwork{witnessed: true, silent: true}, 100, placement.LinkDown, false, false},
		{"a short cut", cut, cutAfter - 1, placement.LinkDown, false, false},
		{"connected again", whole, 1, placement.LinkUp, false, false},
		{"another short cut", cut, cutAfter - 1, placement.LinkDown, false, false},
		{"a cut", cut, 1, placement.LinkCut, true, false},
		{"a long cut", cut, strandedAfter, placement.LinkCut, true, true},
		{"just repaired", whole, recoversAfter - 1, placement.LinkUp, true, false},
		{"repaired", whole, 1, placement.LinkUp, false, false},
	} {
		*network = step.network
		for range step.rounds {
			links.Check(t.Context(), []placement.Node{witness, far}, ControlContact{network.connected, network.connected})
		}
		state := links.Report()[far.Server()].State
		if state != step.state || links.IsCut() != step.avoids || (links.CheckStranded() != nil) != step.stranded {
			t.Errorf("%s: the link is %s, cut %v, %v", step.name, state, links.IsCut(), links.CheckStranded())
		}
	}
}

func TestDistanceIsTheFastestPingOfALastingConnection(t *testing.T) {
	network := &fakeNetwork{}
	links := NewLinks(network, network, slog.New(slog.DiscardHandler))
	quick := fakeNetwork{connected: true, trip: 2 * time.Millisecond}
	busy := fakeNetwork{connected: true, busy: true, trip: 2 * time.Second}
	distant := fakeNetwork{connected: true, trip: 2 * time.Second}
	for _, step := range []struct {
		name    string
		network fakeNetwork
		rounds  int
		want    time.Duration
	}{
		{"a new connection", busy, tripSamples - 1, 0},
		{"enough samples", quick, 1, time.Millisecond},
		{"a busy period", busy, tripSamples - 1, time.Millisecond},
		{"a lasting delay", busy, 1, time.Second},
		{"no connection", fakeNetwork{}, 1, 0},
		{"connected again", quick, 1, 0},
		{"measured again", quick, tripSamples, time.Millisecond},
		{"one long sample", distant, 1, time.Millisecond},
		{"too far for a lease", distant, 1, time.Second},
		{"just repaired", quick, tripSamples - 1, time.Second},
		{"repaired", quick, 1, time.Millisecond},
	} {
		*network = step.network
		for range step.rounds {
			links.Check(t.Context(), []placement.Node{far}, ControlContact{true, true})
		}
		if got := links.Distances()[far.DataCentre]; got != step.want {
			t.Errorf("%s: the distance is %v, want %v", step.name, got, step.want)
		}
	}
}

func TestOneQuickRoundTripKeepsALinkFromBeingSlow(t *testing.T) {
	network := &fakeNetwork{connected: true, trip: time.Millisecond}
	links := NewLinks(network, network, slog.New(slog.DiscardHandler))
	for round := range tripSamples + 1 {
		links.Check(t.Context(), []placement.Node{far}, ControlContact{true, true})
		network.trip = time.Second
		if got := links.Report()[far.Server()].RoundTrip; (got == time.Second) != (round == tripSamples) {
			t.Errorf("round %d: %v", round, got)
		}
	}
}

func TestLagIsTheAgeOfTheOldestMissingEntry(t *testing.T) {
	lags, end := NewLags(), LogEnd{Term: 2, Marker: 100}
	for second := range 31 { // ten entries a second for 20 s, and then none
		end.Last = uint64(100 + 10*min(second, 20))
		lags.Sample(time.Duration(second)*time.Second, map[placement.ShardID]LogEnd{1: end})
	}
	const now = 30 * time.Second
	for match, want := range map[uint64]time.Duration{0: now, 100: 29 * time.Second, 299: 10 * time.Second, 300: 0} {
		if got := lags.Of(now, 1, end, match); got != want {
			t.Errorf("a follower at %d is %v behind, want %v", match, got, want)
		}
	}
	end = LogEnd{Term: 3, Marker: 301, Last: 400}
	lags.Sample(now, map[placement.ShardID]LogEnd{1: end})
	for match, want := range map[uint64]time.Duration{300: placement.BriefLag, 301: 0} {
		if got := lags.Of(now+time.Second, 1, end, match); got != want {
			t.Errorf("in a new term, a follower at %d is %v behind, want %v", match, got, want)
		}
	}
}

func TestDiskProbeReportsAnUnfinishedWrite(t *testing.T) {
	now, during := time.Second, time.Duration(0)
	var probe *DiskProbe
	probe = NewDiskProbe(func() { now += time.Minute; during = probe.Stalled() }, func() time.Duration { return now })
	probe.Probe()
	if during != time.Minute || probe.Stalled() != 0 {
		t.Errorf("stalled for %v during the write, and %v after it", during, probe.Stalled())
	}
}

// startingStatus returns the status of n3, which is behind in the only shard.
func startingStatus() placement.Status {
	s := placement.Status{From: "n3", Shards: []placement.ShardStatus{{Leader: "n1"}}}
	for _, id := range []string{"n1", "n2", "n3"} {
		s.Nodes = append(s.Nodes, placement.NodeStatus{Node: placement.Node{ID: id}, Up: true})
		s.Shards[0].Replicas = append(s.Shards[0].Replicas, placement.ReplicaStatus{Node: id, Role: placement.Voter, Up: true})
	}
	s.Shards[0].Replicas[2].BehindSeconds = 5
	return s
}

func TestCatchUpWaitsLongerForANodeThatWasBehind(t *testing.T) {
	s, gate, held := startingStatus(), NewCatchUp(), 0
	gate.Update(s)
	for s.Shards[0].Leader = ""; !gate.Update(s) && held <= maxDoubtsIfBehind; {
		held++
	}
	if held != maxDoubtsIfBehind {
		t.Errorf("held for %d updates without a leader", held)
	}
}

func TestCatchUp(t *testing.T) {
	const never = 100
	for name, c := range map[string]struct {
		change func(placement.Status)
		held   int // updates
	}{
		"behind":               {func(placement.Status) {}, never},
		"caught up":            {func(s placement.Status) { s.Shards[0].Replicas[2].BehindSeconds = 0 }, 0},
		"the shard needs it":   {func(s placement.Status) { s.Shards[0].Replicas[1].Up = false }, 0},
		"no leader":            {func(s placement.Status) { s.Shards[0].Leader = "" }, maxDoubts},
		"all others held back": {func(s placement.Status) { s.Nodes[0].CatchingUp, s.Nodes[1].CatchingUp = true, true }, 0},
	} {
		s, gate, held := startingStatus(), NewCatchUp(), 0
		for c.change(s); held < never && !gate.Update(s); {
			held++
		}
		gate.Update(startingStatus()) // a released node is not held again
		if held != c.held || errors.Is(gate.Check(), base.ErrCatchingUp) != (held == never) {
			t.Errorf("%s: held for %d updates, want %d: %v", name, held, c.held, gate.Check())
		}
	}
}
