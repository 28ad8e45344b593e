package detour

import (
	"fmt"
	"testing"
	"time"
)

const ms = time.Millisecond

func TestAssign(t *testing.T) {
	near, far := Candidate{Server: "near", RoundTrip: ms / 2, Rank: 5}, Candidate{Server: "far", RoundTrip: 20 * ms}
	other := Candidate{Server: "other", RoundTrip: ms, Rank: 1}
	for _, row := range []struct {
		name   string
		shards [][]Candidate
		want   string
	}{
		{"nearest", [][]Candidate{{far, near}, {far}, nil}, "far[1]near[0]"},
		{"equally near", [][]Candidate{{near, other}}, "other[0]"},
		{"few nodes", [][]Candidate{{near, other}, {near}}, "near[0 1]"},
		{"own centre", [][]Candidate{{near, {Server: "x", RoundTrip: ms, Rank: 9, SameCentre: true}}}, "x[0]"},
		{"slow neighbour", [][]Candidate{{far, {Server: "x", RoundTrip: 300 * ms, SameCentre: true}}}, "far[0]"},
		{"preferred", [][]Candidate{{near, {Server: "x", RoundTrip: 70 * ms, Preferred: true}}}, "x[0]"},
		{"last resort", [][]Candidate{{far, {Server: "x", Preferred: true, LastResort: true}}}, "far[0]"},
		{"failed", [][]Candidate{{{Server: "x", RoundTrip: 70 * ms, LastResort: true}, {Server: "y", Failures: 1}}}, "x[0]"},
	} {
		got := ""
		for _, p := range Assign(row.shards) {
			got += fmt.Sprint(p.Server, p.Shards)
		}
		if got != row.want {
			t.Errorf("%s: got %s, want %s", row.name, got, row.want)
		}
	}
}

func TestOnlyLosingDuplicatesUseTheBudget(t *testing.T) {
	for wins, want := range map[bool]int{true: 1000, false: burst + 1000/duplicateCost - 1} {
		var c Chooser
		first, now, count := Candidate{Server: "a"}, time.Now(), 0
		for range 1000 {
			duplicates, paid := c.Duplicates("view", first, now, now.Add(MinDelay))
			if duplicates {
				count++
			}
			if wins && paid {
				c.Refund("view")
			}
			if wins {
				c.NoteLoss("a", now)
			}
			c.NoteWin("view", first, 0)
		}
		if others, _ := c.Duplicates("search", first, now, now.Add(MinDelay)); count != want || !others {
			t.Errorf("wins %t: %d duplicates, want %d; other work has a budget: %t", wins, count, want, others)
		}
	}
}

func TestDelayAllowsForDistanceAndWork(t *testing.T) {
	var c Chooser
	far, now := Candidate{Server: "a", RoundTrip: 20 * ms}, time.Now()
	for range 100 {
		c.NoteWin("export", far, 200*ms)
	}
	c.NoteWin("once slow", far, time.Second)
	for work, delay := range map[string]time.Duration{"view": 50 * ms, "once slow": 52 * ms, "export": 590 * ms} {
		early, _ := c.Duplicates(work, far, now, now.Add(delay*9/10))
		if due, _ := c.Duplicates(work, far, now, now.Add(delay)); early || !due {
			t.Errorf("%s: duplicated before %v: %t, then: %t", work, delay, early, due)
		}
	}
}

func TestLoserIsProbedUntilItWins(t *testing.T) {
	var c Chooser
	loser, now := Candidate{Server: "a"}, time.Now()
	c.NoteLoss("a", now)
	if duplicates, paid := c.Duplicates("search", loser, now, now); !duplicates || paid {
		t.Error("a read waits for the loser alone, or pays for its duplicate")
	}
	if len(c.Avoids(now.Add(probeInterval-1))) != 1 || len(c.Avoids(now.Add(probeInterval))) != 0 {
		t.Error("the loser is not avoided exactly until the next probe")
	}
	if !c.HasLost("a", now.Add(avoidFor-1)) || c.HasLost("a", now.Add(avoidFor)) {
		t.Error("the loss does not count for exactly avoidFor")
	}
	c.NoteWin("view", loser, 0)
	if duplicates, _ := c.Duplicates("view", loser, now, now); duplicates || len(c.Avoids(now)) != 0 {
		t.Error("the node is still avoided after a win")
	}
}
