package reach

import (
	"testing"
	"time"
)

func TestWhatShowsACutLink(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		name              string
		link              Link
		atVoter, atLeader time.Duration
		want              bool
	}{
		{"the voter still hears the member", Link{}, 100 * ms, 300 * ms, true},
		{"the member is lost, and the voter had its last request", Link{}, 160 * ms, 300 * ms, false},
		{"the voter has begun to doubt it too", Link{Doubted: true}, 300 * ms, 900 * ms, false},
		{"the member has just returned from a pause", Link{Erratic: true}, 0, 300 * ms, true},
		{"the voter would take its lease", Link{Unsteady: true}, 0, 300 * ms, false},
	} {
		if got := ShowsCut(c.link, c.atVoter, c.atLeader); got != c.want {
			t.Errorf("%s: got %v", c.name, got)
		}
	}
}

func TestAHolderIsSparedOnlyWhileAHandOverIsPossible(t *testing.T) {
	const now, silence = time.Minute, 300 * time.Millisecond
	var h HandOver
	if h.Spares(now, 100*time.Millisecond) || !h.Spares(now, silence) || h.Spares(now, time.Second) {
		t.Error("only a silence that may be a cut link must be spared")
	}
	if !h.Begin(now) || h.Begin(now) || !h.Spares(now, silence) {
		t.Error("one transfer must run, and spare the holder meanwhile")
	}
	h.End()
	if h.Spares(now, silence) || h.MayBegin(now+handOverPause-1) {
		t.Error("after a transfer, writes must not wait for another")
	}
	if !h.MayBegin(now + handOverPause) {
		t.Error("the pause does not end")
	}
}
