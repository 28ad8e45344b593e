package placement

import (
	"fmt"
	"testing"
	"time"
)

// Each round takes a second here, so every move takes six.
func TestCopyBacklogCoversTheWholeJob(t *testing.T) {
	w := newWorld(t, newNodes("a", "b", "c"), newShards(8), Settings{})
	w.nodes = newNodes("a", "b", "c", "a")
	w.set("n01", func(n *Node) { n.State = Draining })
	var history MoveHistory
	seen, ended := map[time.Time]Backlog{}, w.now
	for !w.round() {
		w.now = w.now.Add(time.Second)
		history = history.Observe(w.placement, w.now)
		s := w.status()
		for _, m := range w.placement.Moves {
			arrived := uint64(w.now.Sub(m.Started).Seconds())
			s.AddCopies(Copy{Shard: m.Shard, Node: m.Add.Node, Phase: CopyReceiving, Bytes: arrived, BytesTotal: 6})
		}
		s.AddCopyBacklog(w.placement, w.nodes, w.settings, history)
		if len(s.Backlogs) > 0 {
			seen[w.now], ended = s.Backlogs[0], w.now.Add(time.Second)
		}
	}
	most, estimates := int64(0), 0
	for at, b := range seen {
		most = max(most, b.Items)
		if b.SecondsLeft == 0 {
			continue
		}
		estimates++
		left := ended.Sub(at)
		if (time.Duration(b.SecondsLeft)*time.Second - left).Abs() > left/4+2*time.Second {
			t.Errorf("%v before the end: %s", left, b.Summary())
		}
	}
	if most != 8 || estimates < len(seen)/2 {
		t.Errorf("at most %d replicas, and %d estimates in %d rounds", most, estimates, len(seen))
	}
}

func TestFirstCopyGivesAnEstimate(t *testing.T) {
	w := newWorld(t, newNodes("a"), newShards(4), Settings{Voters: 1})
	w.nodes = newNodes("a", "a")
	for len(w.placement.Moves) == 0 || w.placement.Moves[0].Shard == 0 {
		w.round()
	}
	for stalled, want := range map[bool]string{
		false: "2 replicas to copy, 25% done, about 3m0s left",
		true:  "2 replicas to copy, 25% done, time left not known",
	} {
		m, s := w.placement.Moves[0], w.status()
		s.At = m.Started.Add(time.Minute)
		s.AddCopies(Copy{
			Shard: m.Shard, Node: "n02", Phase: CopyReceiving, Bytes: 5, BytesTotal: 10, SecondsLeft: 60, Stalled: stalled,
		})
		s.AddCopyBacklog(w.placement, w.nodes, w.settings, MoveHistory{})
		if got := s.Backlogs[0].Summary(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// All shards have as many slots, and the size of each is its ID.
func TestTimeLeftFollowsBytesAndTheRecentRate(t *testing.T) {
	now := time.Unix(1e9, 0)
	ago := func(minutes time.Duration) time.Time { return now.Add(-minutes * time.Minute) }
	half := Copy{Phase: CopyReceiving, Bytes: 1, BytesTotal: 2, SecondsLeft: 60}
	for name, c := range map[string]struct {
		finished []finishedMove
		tasks    []copyTask
		percent  int
		minutes  int64
	}{
		"the large shard came first": {
			[]finishedMove{{Shard{ID: 90}, ago(9), now}}, []copyTask{{shard: Shard{ID: 10}, started: now}}, 90, 1,
		},
		"the large shard comes last": {
			[]finishedMove{{Shard{ID: 10}, ago(1), now}}, []copyTask{{shard: Shard{ID: 90}, started: now}}, 10, 9,
		},
		"the moves waited for one source": {
			[]finishedMove{{Shard{ID: 10}, ago(3), ago(2)}, {Shard{ID: 10}, ago(3), ago(1)}, {Shard{ID: 10}, ago(3), now}},
			[]copyTask{{shard: Shard{ID: 10}, started: ago(3)}}, 75, 1,
		},
		"the rate was raised": {
			[]finishedMove{{Shard{ID: 10}, ago(120), ago(60)}, {Shard{ID: 60}, ago(60), now}},
			[]copyTask{{shard: Shard{ID: 30}}}, 70, 30,
		},
		"copies without moves": {
			nil, []copyTask{{shard: Shard{ID: 20}, copy: half}, {shard: Shard{ID: 20}, copy: half}, {shard: Shard{ID: 60}}}, 20, 4,
		},
	} {
		j := job{tasks: c.tasks, finished: c.finished, size: func(s Shard) float64 { return float64(s.ID) }, now: now}
		if late := j.secondsLeft() - 60*c.minutes; j.percent() != c.percent || late < 0 || late > 1 {
			t.Errorf("%s: %d%% with %d s left, want %d%% with %d", name, j.percent(), j.secondsLeft(), c.percent, 60*c.minutes)
		}
	}
}

// BenchmarkGrowth plans one round, and forecasts the whole job for the status, when three nodes join a large cluster.
func BenchmarkGrowth(b *testing.B) {
	for _, shards := range []int{96, 1000} {
		w := newWorld(b, newNodes("a", "b", "c", "a", "b", "c", "a", "b", "c"), newShards(shards), Settings{})
		w.nodes = newNodes("a", "b", "c", "a", "b", "c", "a", "b", "c", "a", "b", "c")
		b.Run(fmt.Sprint("plan/", shards), func(b *testing.B) {
			for b.Loop() {
				Plan(w.placement, w.nodes, w.settings, w.now)
			}
		})
		b.Run(fmt.Sprint("backlog/", shards), func(b *testing.B) {
			for b.Loop() {
				s := w.status()
				s.AddCopyBacklog(w.placement, w.nodes, w.settings, MoveHistory{})
			}
		})
		b.Run(fmt.Sprint("drain/", shards), func(b *testing.B) {
			w.set("n01", func(n *Node) { n.State = Draining })
			for b.Loop() {
				Plan(w.placement, w.nodes, w.settings, w.now)
			}
		})
	}
}

// A target reports no copy once it has caught up, while its move still promotes it and removes the source.
func TestProgressNeverFalls(t *testing.T) {
	w := newWorld(t, newNodes("a", "b", "c"), newShards(4), Settings{})
	w.nodes = newNodes("a", "b", "c", "a")
	w.set("n01", func(n *Node) { n.State = Draining })
	var history MoveHistory
	percent, laterSteps := 0, 0
	for !w.round() {
		w.now = w.now.Add(time.Second)
		history = history.Observe(w.placement, w.now)
		s := w.status()
		for _, m := range s.Moves {
			if m.Step.Kind == CatchUp {
				s.AddCopies(Copy{Shard: m.Shard, Node: m.Add.Node, Phase: CopyCatchingUp})
			} else if m.Step.Kind == Remove {
				laterSteps++
			}
		}
		s.AddCopyBacklog(w.placement, w.nodes, w.settings, history)
		if len(s.Backlogs) == 0 {
			continue
		}
		if s.Backlogs[0].Percent < percent {
			t.Errorf("the progress falls from %d%%: %s", percent, s.Backlogs[0].Summary())
		}
		percent = s.Backlogs[0].Percent
	}
	if percent < 75 || laterSteps == 0 {
		t.Errorf("the progress reached %d%%, and %d rounds removed a source", percent, laterSteps)
	}
}
