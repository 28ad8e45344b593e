package pacing

import (
	"context"
	"math"
	"testing"
	"testing/synctest"
	"time"
)

func TestBackoff(t *testing.T) {
	for _, c := range []struct {
		first, limit time.Duration
		retries      int
		want         time.Duration
	}{
		{3, 25, -1, 3}, {3, 25, 0, 3}, {3, 25, 3, 24}, {3, 25, 4, 25}, {30, 25, 0, 25}, {0, 25, 99, 0},
		{time.Second, math.MaxInt64, 34, math.MaxInt64}, {time.Second, time.Hour, math.MaxInt, time.Hour},
	} {
		if got := Backoff(c.first, c.limit, c.retries); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestSleepEndsWithContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		start := time.Now()
		first, second := Sleep(ctx, 2*time.Second), Sleep(ctx, 2*time.Second)
		if elapsed := time.Since(start); !first || second || elapsed != 3*time.Second {
			t.Errorf("got %v and %v after %v", first, second, elapsed)
		}
	})
}

func TestByteLimiter(t *testing.T) {
	const ms = time.Millisecond
	unbounded, bounded := NewByteLimiter(100*ms, 0), NewByteLimiter(100*ms, time.Second)
	now := time.Unix(0, 0)
	for _, c := range []struct {
		name               string
		idle               time.Duration
		rate               int64
		bytes              int
		unbounded, bounded time.Duration
	}{
		{"no limit", 0, 0, 1e9, 0, 0},
		{"within the burst", 0, 1000, 50, 0, 0},
		{"beyond the burst", 0, 1000, 1000, 950 * ms, 950 * ms},
		{"behind another caller", 0, 1000, 1000, 1950 * ms, 1950 * ms},
		{"beyond the maximum debt", 0, 1000, 1000, 2950 * ms, 2000 * ms},
		{"after an idle hour", time.Hour, 1000, 5000, 4900 * ms, 4900 * ms},
		{"behind one large request, at a new rate", 0, 2000, 1000, 5400 * ms, 5400 * ms},
	} {
		now = now.Add(c.idle)
		for l, want := range map[*ByteLimiter]time.Duration{unbounded: c.unbounded, bounded: c.bounded} {
			l.SetRate(c.rate)
			if got := l.Reserve(now, c.bytes); got != want {
				t.Errorf("%s, maximum debt %v: wait %v, want %v", c.name, l.maxDebt, got, want)
			}
		}
	}
}
