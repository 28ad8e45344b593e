package health

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"vertebra/cluster/placement"
	"vertebra/lab/property"
)

// transmission returns the time that a link needs for a frame, including its header.
func transmission(size int, bytesPerSecond int64) time.Duration {
	return time.Duration(size+17) * time.Second / time.Duration(bytesPerSecond)
}

func evenly(gap time.Duration) ProbeResult { return ProbeResult{MeanGap: gap, MedianGap: gap} }

// A link is narrow exactly if it has less than the needed bandwidth, and no probe occupies it for long.
func TestFindLimitAgreesWithTheLink(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		rate := rapid.Int64Range(3_000, 2*maxBandwidth).Draw(t, "rate")
		needed := rapid.Int64Range(minBandwidth, maxBandwidth).Draw(t, "needed")
		probes := 0
		got, err := findLimit(needed, func(size int) (ProbeResult, error) {
			probes++
			if took := 3 * transmission(size, rate); took > 7*slowGap {
				t.Fatalf("frames of %d bytes occupy the link for %v", size, took)
			}
			return evenly(transmission(size, rate)), nil
		})
		switch {
		case err != nil || probes > 12:
			t.Fatalf("%d probes: %v", probes, err)
		case rate > needed+needed/100 && got != 0, rate < needed && (got > rate || got < rate*9/10):
			t.Fatalf("measured %d", got)
		}
	})
}

func TestFindLimitTellsANarrowLinkFromOtherDelays(t *testing.T) {
	const ms = time.Millisecond
	// Each link returns the result of the nth probe, counting from 0.
	for _, c := range []struct {
		name   string
		link   func(n, size int) ProbeResult
		narrow bool
	}{
		{"a CPU that delays every frame", func(int, int) ProbeResult { return evenly(100 * ms) }, false},
		{"stalls in the first five probes with padding", func(n, size int) ProbeResult {
			if size > 0 && n < 10 {
				return ProbeResult{MeanGap: 100 * ms}
			}
			return ProbeResult{}
		}, false},
		{"slow start over a long distance", func(_, size int) ProbeResult {
			gap := 300 * ms * time.Duration(min(3*size/14_600, 1))
			return ProbeResult{gap, gap, 300 * ms, 300 * ms}
		}, false},
		{"a busy reader behind full buffers", func(_, size int) ProbeResult {
			gap := 100 * ms * time.Duration(min(size/(64<<10), 1))
			return ProbeResult{gap, gap, ms, 200 * ms}
		}, false},
		{"a narrow link over a long distance", func(_, size int) ProbeResult {
			gap := transmission(size, 40_000)
			return ProbeResult{gap, gap, 300 * ms, 300 * ms}
		}, true},
		{"a narrow link with a backlog", func(_, size int) ProbeResult {
			gap := transmission(size, 300_000)
			return ProbeResult{gap, gap, ms, time.Second}
		}, true},
		{"a narrow link that delivers the padded frames together", func(_, size int) ProbeResult {
			return ProbeResult{MeanGap: transmission(size, 40_000)}
		}, true},
	} {
		n := -1
		got, err := findLimit(maxBandwidth, func(size int) (ProbeResult, error) {
			n++
			return c.link(n, size), nil
		})
		if err != nil || (got > 0) != c.narrow {
			t.Errorf("%s: measured %d, %v", c.name, got, err)
		}
	}
}

func TestFindLimitUsesTheEvidenceBeforeAFailure(t *testing.T) {
	for _, c := range []struct {
		rate          int64
		probes        int // that succeed
		narrow, fails bool
	}{
		{3_000, 0, false, true},
		{3_000, 1, true, false},
		{1 << 30, 2, false, true},
		{1 << 30, 3, false, false},
	} {
		left := c.probes
		got, err := findLimit(maxBandwidth, func(size int) (ProbeResult, error) {
			if left == 0 {
				return ProbeResult{}, errors.New("connection lost")
			}
			left--
			return evenly(transmission(size, c.rate)), nil
		})
		if (got > 0) != c.narrow || (err != nil) != c.fails {
			t.Errorf("%+v: measured %d, %v", c, got, err)
		}
	}
}

// fakeProber is a link in simulated time. If its rate is 0, it delivers nothing.
type fakeProber struct {
	rate, traffic int64
	measurements  atomic.Int32
}

func (f *fakeProber) BusiestLink() int64 { return f.traffic }

// Probe takes as long as the link does. It pauses only in simulated time.
func (f *fakeProber) Probe(ctx context.Context, _ string, size int) (ProbeResult, error) {
	if size == firstFrameBytes {
		f.measurements.Add(1)
	}
	if f.rate == 0 {
		<-ctx.Done()
		return ProbeResult{}, ctx.Err()
	}
	time.Sleep(3 * transmission(size, f.rate))
	return evenly(transmission(size, f.rate)), nil
}

func TestBandwidthsShareAndRenewResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, prober := time.Now(), &fakeProber{}
		b := NewBandwidths(prober, func() time.Duration { return time.Since(began) })
		for _, step := range []struct {
			name          string
			after         time.Duration
			rate, traffic int64
			measurements  int32
			narrow        bool
			needs         int64
		}{
			{"a quiet cluster", 0, 300_000, 0, 1, false, 0},
			{"a recent result", keepWide / 2, 300_000, 200_000, 0, false, 0},
			{"a link that only just keeps up", keepWide / 2, 300_000, 200_000, 1, true, 400_000},
			{"a recent narrow result", keepWide, 1 << 30, 0, 0, true, 400_000},
			{"more traffic than a probe verifies", keepNarrow, 2 * maxBandwidth, 1 << 30, 1, false, 0},
			{"a link that delivers nothing", keepWide, 0, 0, 1, true, 0},
			{"a narrow link in a quiet cluster", 0, 40_000, 0, 1, true, minBandwidth},
		} {
			time.Sleep(step.after)
			prober.rate, prober.traffic = step.rate, step.traffic
			asked := time.Now()
			var callers sync.WaitGroup
			for range 3 {
				callers.Go(func() {
					links, err := b.Measure(t.Context(), []placement.Server{far.Server()})
					if link, narrow := links[far.Server()]; err != nil || narrow != step.narrow || link.NeedsBytesPerSecond != step.needs {
						t.Errorf("%s: got %+v, %v", step.name, links, err)
					}
				})
			}
			callers.Wait()
			if got := prober.measurements.Swap(0); got != step.measurements || time.Since(asked) > MeasureTimeout {
				t.Errorf("%s: %d measurements in %v", step.name, got, time.Since(asked))
			}
		}
	})
}
