package placement

import (
	"fmt"
	"testing"
	"time"
)

// Each round takes a second here, so every move takes as long as the first.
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
