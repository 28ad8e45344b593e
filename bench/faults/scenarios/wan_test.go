package scenarios

import (
	"testing"
	"time"
)

func TestExpectedWANLatency(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		from, leader string
		read, write  time.Duration
	}{
		{"dc1", "dc1", 20 * ms, 20 * ms},
		{"dc2", "dc2", 20 * ms, 20 * ms},
		{"dc3", "dc3", 40 * ms, 40 * ms},
		{"dc2", "dc1", 20 * ms, 40 * ms},
		{"dc1", "dc3", 40 * ms, 80 * ms},
		{"dc3", "dc1", 40 * ms, 60 * ms},
		{"dc3", "dc2", 70 * ms, 90 * ms},
	} {
		read, _ := readExpected(c.from, c.leader)
		write, _ := writeExpected(c.from, c.leader)
		if read != c.read || write != c.write {
			t.Errorf("%s, led in %s: read %v, write %v", c.from, c.leader, read, write)
		}
	}
}

func TestTheLongestGapMayStillBeOpen(t *testing.T) {
	began := time.Unix(1000, 0)
	at := func(seconds ...int) (times []time.Time) {
		for _, s := range seconds {
			times = append(times, began.Add(time.Duration(s)*time.Second))
		}
		return times
	}
	for _, c := range []struct {
		at   []time.Time
		want time.Duration
	}{
		{at(-9, -1, 1, 2, 8, 9), 6 * time.Second},
		{at(-1, 1, 2, 3), 7 * time.Second},
		{nil, 10 * time.Second},
		{at(-30, 5), 35 * time.Second},
		{at(1, 2, 3, 4, 5, 6, 7, 8, 9, 30), time.Second},
	} {
		k := ackHistory{at: c.at}
		if got := k.longestGap(began, began.Add(10*time.Second)); got != c.want {
			t.Errorf("%v: %v, not %v", c.at, got, c.want)
		}
	}
}

func TestVersionAcknowledgedByTime(t *testing.T) {
	began := time.Unix(1000, 0)
	k := ackHistory{at: []time.Time{began, began.Add(time.Second), began.Add(2 * time.Second)}, versions: []uint64{2, 3, 4}}
	for after, want := range map[time.Duration]uint64{-1: 0, 0: 2, 1500 * time.Millisecond: 3, time.Hour: 4} {
		if got := k.by(began.Add(after)); got != want {
			t.Errorf("after %v: %d, not %d", after, got, want)
		}
	}
}
