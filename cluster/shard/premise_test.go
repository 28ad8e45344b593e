package shard

import (
	"testing"
	"time"
)

func TestWhichPremisesALeaderAccepts(t *testing.T) {
	const term = 7
	began := time.Unix(1000, 0)
	at := func(ms int) time.Time { return began.Add(time.Duration(ms) * time.Millisecond) }
	var samples controlSamples
	samples.note(term, at(0), controlSample{at(-100), 0})
	if samples.showRecent(term, at(0), 1) {
		t.Error("a sample from before the term counts, although a pause may have followed it")
	}
	for ms := 250; ms <= 3000; ms += 250 { // the control group has one write each millisecond
		samples.note(term, at(ms), controlSample{at(ms - 50), uint64(ms - 50)})
	}
	for _, c := range []struct {
		name  string
		term  uint64
		now   int
		index uint64
		want  bool
	}{
		{"a current replica", term, 3100, 3100, true},
		{"one that is a poll behind", term, 3100, 2800, true},
		{"one that lacks a write of 1.5 s ago", term, 3100, 1599, false},
		{"the leader's own replica has fallen behind", term, 4500, 4500, false},
		{"another term", term + 1, 3100, 3100, false},
	} {
		if got := samples.showRecent(c.term, at(c.now), c.index); got != c.want {
			t.Errorf("%s: got %v", c.name, got)
		}
	}
}
