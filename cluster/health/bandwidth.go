package health

import (
	"context"
	"maps"
	"sync"
	"time"

	"vertebra/cluster/placement"
)

const (
	// minBandwidth is the bytes per second that a link needs however quiet the cluster is. An entry of 1 MiB then
	// arrives within the timeout of an append.
	minBandwidth = 100 << 10
	// maxBandwidth is the most that a measurement verifies. Larger probes would measure the CPUs as much as the link.
	maxBandwidth = 3200 << 10
	// slowGap is the interval from which the frames of a probe count as held up. A frame's size is at most what the
	// needed bandwidth carries in that time.
	slowGap = 40 * time.Millisecond
	// firstFrameBytes is small enough for a link of a few kilobytes per second to stay within an election timeout.
	firstFrameBytes = 256
	// narrowScore is the score at which a link is narrow. A slow probe scores evenScore if its frames were evenly
	// spaced, and otherwise 1, because one stall or one lost packet can cause a single long gap.
	narrowScore, evenScore = 6, 2
	// maxExcuses is the number of slow probes with another explanation after which a measurement ends.
	maxExcuses = 3
	// MeasureTimeout limits the measurement of a link.
	MeasureTimeout = 3 * time.Second
	// A result is reused for keepWide, or for keepNarrow if the link has little room for probes.
	keepWide, keepNarrow = 10 * time.Second, 30 * time.Second
)

// ProbeResult describes how the frames of a probe arrived. Its fields are those of transport.ProbeResult.
type ProbeResult struct {
	MeanGap, MedianGap       time.Duration
	ShortestRTT, SmoothedRTT time.Duration
}

// Prober is the part of the peer transport that measures bandwidth.
type Prober interface {
	// Probe sends a few frames of the given size back to back.
	Probe(ctx context.Context, server string, size int) (ProbeResult, error)
	// BusiestLink returns the highest recent traffic to or from one peer, in bytes per second.
	BusiestLink() int64
}

// Bandwidths finds the links from this node that could not take over the traffic of a stopped node. A link needs twice
// the traffic of the node's busiest one: its own, and that of one other. It sends nothing unless Measure is called.
//
// It is safe for concurrent use; mu guards links.
type Bandwidths struct {
	prober Prober
	uptime func() time.Duration

	mu    sync.Mutex
	links map[placement.Server]*measurement // running or still valid
}

// measurement is the measurement of one link. The other fields are set before done is closed.
type measurement struct {
	done    chan struct{}
	link    placement.Link
	expires time.Duration // uptime
}

// NewBandwidths returns a Bandwidths without results.
func NewBandwidths(prober Prober, uptime func() time.Duration) *Bandwidths {
	return &Bandwidths{prober: prober, uptime: uptime, links: map[placement.Server]*measurement{}}
}

// Measure returns those of the links to the peers that are narrow. It takes at most MeasureTimeout. Callers share
// running measurements and recent results, so frequent calls do not load a link.
func (b *Bandwidths) Measure(
	ctx context.Context, peers []placement.Server,
) (map[placement.Server]placement.Link, error) {
	narrow := map[placement.Server]placement.Link{}
	for peer, m := range b.start(context.WithoutCancel(ctx), peers) {
		select {
		case <-m.done:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if m.link.State == placement.LinkNarrow {
			narrow[peer] = m.link
		}
	}
	return narrow, nil
}

// start returns a measurement for each peer, and starts those that are missing or have expired.
func (b *Bandwidths) start(ctx context.Context, peers []placement.Server) map[placement.Server]*measurement {
	now, needed := b.uptime(), min(max(2*b.prober.BusiestLink(), minBandwidth), maxBandwidth)
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.links, func(_ placement.Server, m *measurement) bool {
		select {
		case <-m.done:
			return now >= m.expires
		default:
			return false
		}
	})
	started := map[placement.Server]*measurement{}
	for _, peer := range peers {
		if b.links[peer] == nil {
			b.links[peer] = &measurement{done: make(chan struct{})}
			go b.run(ctx, b.links[peer], peer.String(), needed)
		}
		started[peer] = b.links[peer]
	}
	return started
}

// run completes a measurement. A link whose probes fail counts as narrow, but is tried again at the next call.
func (b *Bandwidths) run(ctx context.Context, m *measurement, server string, needed int64) {
	defer close(m.done)
	ctx, cancel := context.WithTimeout(ctx, MeasureTimeout)
	defer cancel()
	rate, err := findLimit(needed, func(size int) (ProbeResult, error) { return b.prober.Probe(ctx, server, size) })
	switch {
	case rate > 0:
		m.link = placement.Link{State: placement.LinkNarrow, BytesPerSecond: rate, NeedsBytesPerSecond: needed}
		m.expires = b.uptime() + keepNarrow
	case err != nil:
		m.link = placement.Link{State: placement.LinkNarrow}
	default:
		m.link, m.expires = placement.Link{State: placement.LinkUp}, b.uptime()+keepWide
	}
}

// findLimit returns a link's bandwidth if there is evidence that it is below needed, and otherwise 0. If a probe
// fails, the evidence so far decides; it returns the error only if there is none for minBandwidth either way.
//
// The frames grow only while they pass quickly, so a probe occupies any link for about six times slowGap at most. Once
// they are slow, the probe is repeated. A busy CPU rarely delays every frame, and delays empty frames just as much.
func findLimit(needed int64, probe func(size int) (ProbeResult, error)) (bytesPerSecond int64, err error) {
	size, largest := firstFrameBytes, frameBytes(needed)
	score, excuses := 0, 0
	result, err := probe(size)
	for first := result; err == nil; result, err = probe(size) {
		switch {
		case result.MeanGap < slowGap && size >= largest:
			return 0, nil
		case result.MeanGap < slowGap/2 && score == 0:
			size = min(4*size, largest)
		case result.MeanGap < slowGap:
			size, score, bytesPerSecond = min(2*size, largest), 0, 0
		case result.MeanGap < windowWait(size, first) || delaysEmptyFrames(probe, result.MeanGap/2):
			excuses++
			if excuses == maxExcuses {
				return 0, nil
			}
		default:
			bytesPerSecond = max(bytesPerSecond, int64(float64(size)/result.MeanGap.Seconds()))
			score += result.score()
			if score >= narrowScore {
				return bytesPerSecond, nil
			}
		}
	}
	switch {
	case score >= evenScore:
		return bytesPerSecond, nil
	case size > frameBytes(minBandwidth):
		return 0, nil
	}
	return 0, err
}

// frameBytes returns the size of a frame that takes slowGap at the given bandwidth.
func frameBytes(bytesPerSecond int64) int {
	return int(bytesPerSecond * int64(slowGap) / int64(time.Second))
}

// delaysEmptyFrames reports whether frames without padding arrive more than gap apart.
func delaysEmptyFrames(probe func(size int) (ProbeResult, error), gap time.Duration) bool {
	result, err := probe(0)
	return err == nil && result.MeanGap > gap
}

// score returns what a slow probe contributes to narrowScore.
func (r ProbeResult) score() int {
	if r.MedianGap >= r.MeanGap/2 {
		return evenScore
	}
	return 1
}

// windowWait returns how long each frame of a probe may wait for TCP's windows on a link of ample bandwidth.
func windowWait(size int, before ProbeResult) time.Duration {
	switch {
	case size <= 4<<10: // the probe fits the initial congestion window
		return 0
	case size <= 32<<10: // it fits the sockets' buffers, so it waits only for the kernels
		return 2 * before.ShortestRTT
	}
	return 2 * before.SmoothedRTT // which includes the processes' waits for a CPU
}
