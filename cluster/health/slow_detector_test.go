package health

import (
	"testing"
	"time"
)

// watched is a pacer with a clock of its own.
type watched struct {
	SlowDetector
	now time.Time
}

// newWatched returns a detector that acts on its first evidence.
func newWatched() *watched {
	w := &watched{now: time.Unix(1000, 0)}
	w.Rules = LatencyThresholds{}.WithDefaults()
	w.Rules.Lasting = 0
	return w
}

// append records count appends, 20 ms apart.
func (w *watched) append(count int, took time.Duration) {
	for range count {
		w.now = w.now.Add(20 * time.Millisecond)
		w.Appends.Add(w.now, took)
	}
}

func (w *watched) expect(t *testing.T, when string, want QuarantineCause, wantBegan bool) {
	t.Helper()
	if why, began := w.Check(w.now); why != want || began != wantBegan {
		t.Fatalf("%s: %q, began %v; want %q, %v", when, why, began, want, wantBegan)
	}
}

func TestSlowDetector(t *testing.T) {
	w := newWatched()
	w.append(100, time.Millisecond)
	w.expect(t, "a good disk", "", false)
	w.append(7, time.Second)
	w.expect(t, "one hiccup that delayed seven", "", false)
	w.append(1, time.Second)
	w.expect(t, "a quarter of the recent ones", SlowAppend, true)
	w.append(100, time.Millisecond)
	w.expect(t, "good again, in quarantine", SlowAppend, false)
	w.now = w.Quarantine.Until
	w.expect(t, "quarantine is over", "", false)
}

func TestSlowAppendsMustLast(t *testing.T) {
	w := newWatched()
	w.Rules = LatencyThresholds{}.WithDefaults()
	for range 3 {
		w.append(50, time.Millisecond)
		w.expect(t, "between bursts", "", false)
		for range 5 {
			w.append(50, 500*time.Millisecond)
			w.expect(t, "a burst of a few seconds", "", false)
		}
	}
	w.append(50, 500*time.Millisecond)
	w.expect(t, "a disk that stays slow", SlowAppend, true)
}

func TestSlowDetectorNeedsSamples(t *testing.T) {
	w := newWatched()
	w.append(w.Rules.Samples-1, time.Minute)
	w.expect(t, "too few", "", false)
	w.append(1, time.Minute)
	w.expect(t, "enough", SlowAppend, true)

	w = newWatched()
	w.append(20, time.Minute)
	w.now = w.now.Add(w.Rules.Window)
	w.expect(t, "long ago", "", false)
}

// Half the threshold latency prolongs a quarantine but does not start one.
func TestSlowDetectorHysteresis(t *testing.T) {
	w := newWatched()
	w.append(40, w.Rules.Append/2)
	w.expect(t, "half", "", false)
	w.append(40, w.Rules.Append)
	w.expect(t, "all", SlowAppend, true)
	w.now = w.Quarantine.Until
	w.append(40, w.Rules.Append/2)
	w.expect(t, "half, at the end", SlowAppend, false)
	w.append(40, w.Rules.Append/2-1)
	w.expect(t, "less", "", false)
}

func TestSlowDetectorStalls(t *testing.T) {
	for _, c := range []struct {
		appending, applying, silent time.Duration
		want                        QuarantineCause
	}{
		{999 * time.Millisecond, 1999 * time.Millisecond, 1999 * time.Millisecond, ""},
		{time.Second, 0, 0, stalledAppend},
		{0, 2 * time.Second, 0, stalledApply},
		{0, 0, 2 * time.Second, stalledLoop},
		{2 * time.Second, 0, 2 * time.Second, stalledAppend}, // the loop is blocked by the append
	} {
		w := newWatched()
		w.Stall(c.appending, c.applying, c.silent)
		w.expect(t, "stalled", c.want, c.want != "")
	}
	w := newWatched()
	for range 8 {
		w.Apply.Add(w.now, time.Second)
	}
	w.expect(t, "apply", slowApply, true)
}

// Each quarantine doubles, up to a limit, until the node has been healthy for a long time.
func TestQuarantineGrows(t *testing.T) {
	w := newWatched()
	for i, want := range []time.Duration{30, 60, 120, 240, 480, 600, 600} {
		w.append(40, time.Second)
		w.expect(t, "slow", SlowAppend, true)
		if got := w.Quarantine.Until.Sub(w.now); got != want*time.Second {
			t.Fatalf("quarantine %d: %v", i, got)
		}
		w.now = w.Quarantine.Until.Add(w.Rules.Window)
		w.expect(t, "over", "", false)
	}
	w.now = w.now.Add(w.Rules.Quarantine.Forgotten + time.Second)
	w.append(40, time.Second)
	w.expect(t, "after long", SlowAppend, true)
	if got := w.Quarantine.Until.Sub(w.now); got != w.Rules.Quarantine.First {
		t.Fatalf("quarantine after long: %v", got)
	}
}

func TestDiskThresholds(t *testing.T) {
	const total = 100 << 30 // so 2 GiB to lead, 512 MiB to follow
	free := func(mib uint64) uint64 { return mib << 20 }
	state := DiskState{}
	for _, step := range []struct {
		available uint64
		want      DiskState
	}{
		{free(50000), DiskState{}},
		{free(2048), DiskState{}},
		{free(2047), DiskState{ReadOnly: true}},
		{free(2300), DiskState{ReadOnly: true}}, // not yet
		{free(2560), DiskState{}},
		{free(600), DiskState{ReadOnly: true}},
		{free(511), DiskState{ReadOnly: true, Full: true}},
		{free(600), DiskState{ReadOnly: true, Full: true}},
		{free(768), DiskState{ReadOnly: true}},
		{free(0), DiskState{ReadOnly: true, Full: true}},
		{free(9000), DiskState{}},
	} {
		if state = (DiskThresholds{}).Next(state, step.available, total); state != step.want {
			t.Fatalf("%d MiB: %+v, want %+v", step.available>>20, state, step.want)
		}
	}
	for _, c := range []struct{ floor, total, leading uint64 }{
		{0, 1000 << 30, 20 << 30}, {0, 20 << 30, 1 << 30}, {0, 2 << 30, (2 << 30) / 10}, {7, 1000 << 30, 7},
	} {
		if leading, _, _ := (DiskThresholds{Floor: c.floor}).Levels(c.total); leading != c.leading {
			t.Errorf("%+v: %d", c, leading)
		}
	}
}
