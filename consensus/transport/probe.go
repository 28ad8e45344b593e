package transport

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// probeGaps is the number of padded frames in a probe. An empty frame precedes them and marks the start.
const probeGaps = 3

// ProbeResult describes how the frames of a probe arrived.
type ProbeResult struct {
	// MeanGap and MedianGap summarise the intervals between the arrivals of consecutive frames.
	MeanGap, MedianGap time.Duration
	// ShortestRTT and SmoothedRTT are the connection's round trips before the probe.
	ShortestRTT, SmoothedRTT time.Duration
}

// Probe sends a peer three frames with size bytes of padding each, with nothing between them, and reports how far apart
// they arrived. A link spaces them by the time that it needs for one, whatever its delay and backlog.
//
// All other frames wait for the probe, so the caller must raise the size gradually. Probe does not connect; without a
// connection it returns [ErrPeerDown].
func (n *Node) Probe(ctx context.Context, to raft.ServerID, size int) (ProbeResult, error) {
	s := n.currentSession(to)
	switch {
	case s == nil:
		return ProbeResult{}, ErrPeerDown
	case size > n.config.Limits.FrameBytes:
		return ProbeResult{}, fmt.Errorf("%w: probe of %d bytes", ErrTooLarge, size)
	}
	result := ProbeResult{
		ShortestRTT: time.Duration(s.rtt.shortest.Load()), SmoothedRTT: time.Duration(s.rtt.smoothed.Load()),
	}
	arrivals, err := s.probe(ctx, size)
	if err != nil {
		return ProbeResult{}, err
	}
	var gaps [probeGaps]time.Duration
	for i := range gaps {
		gaps[i] = arrivals[i+1] - arrivals[i]
	}
	slices.Sort(gaps[:])
	result.MeanGap, result.MedianGap = (arrivals[probeGaps]-arrivals[0])/probeGaps, gaps[probeGaps/2]
	return result, nil
}

// probe hands the frames of a probe to the writer, and returns their arrival times in order.
func (s *session) probe(ctx context.Context, size int) (arrivals []time.Duration, err error) {
	type response struct {
		arrival time.Duration
		err     error
	}
	responses := make(chan response, 1+probeGaps)
	finish := func(f frame, err error) {
		arrival, err := arrivalOf(f, err)
		responses <- response{arrival, err}
	}
	frames := make([][]byte, 1+probeGaps)
	for i := range frames {
		id, err := s.calls.add(time.Now().Add(s.node.config.Timing.Append), finish)
		if err != nil {
			return nil, err
		}
		defer s.calls.remove(id)
		frames[i] = beginFrame(nil, kindProbe, 0, id)
		if i > 0 {
			frames[i] = append(frames[i], make([]byte, size)...)
		}
		endFrame(frames[i], 0)
	}
	for writer := s.probes; len(arrivals) < len(frames); {
		select {
		case writer <- frames:
			writer = nil
			s.queue.signal()
		case r := <-responses:
			if r.err != nil {
				return nil, r.err
			}
			arrivals = append(arrivals, r.arrival)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return arrivals, nil
}

// arrivalOf returns the peer's uptime when a frame of a probe reached it.
func arrivalOf(f frame, err error) (time.Duration, error) {
	if err := f.checkResponse(kindProbeResponse, err); err != nil {
		return 0, err
	}
	b := body{rest: f.body}
	arrival := time.Duration(b.uint())
	return arrival, b.end()
}

// receiveProbe responds to a frame of a probe with the time of its arrival.
func (s *session) receiveProbe(f frame) {
	arrival := uint64(s.lastReceived.Load())
	s.reply(urgent, kindProbeResponse, 0, f.id, func(b []byte) []byte { return binary.AppendUvarint(b, arrival) })
}

// writeProbe writes the waiting probe, if there is one. Each frame has its own write, because TLS would otherwise put
// several in one record, and they would arrive together.
func (s *session) writeProbe() error {
	select {
	case frames := <-s.probes:
		s.node.count.framesOut.Add(int64(len(frames)))
		for _, f := range frames {
			if err := s.send(f); err != nil {
				return err
			}
		}
	default:
	}
	return nil
}

// trafficMemory is the time constant of a connection's average traffic.
const trafficMemory = 10 * time.Second

// traffic is the moving average of the bytes in one direction of a connection.
type traffic struct {
	unsampled, perSecond atomic.Int64
	// sampled is the node's uptime at the last sample. After the session has started, only the ticker uses it.
	sampled int64
}

// sample folds the bytes since the last sample into the average.
func (t *traffic) sample(uptime int64) {
	elapsed := max(time.Duration(uptime-t.sampled), 0)
	t.sampled = uptime
	bytes := float64(t.perSecond.Load())*trafficMemory.Seconds() + float64(t.unsampled.Swap(0))
	t.perSecond.Store(int64(bytes / (trafficMemory + elapsed).Seconds()))
}

// BusiestLink returns the highest recent traffic to or from one peer, in bytes per second. Streams do not count.
func (n *Node) BusiestLink() (bytesPerSecond int64) {
	for _, p := range n.allPeers() {
		if s := p.current(); s != nil {
			bytesPerSecond = max(bytesPerSecond, s.in.perSecond.Load(), s.out.perSecond.Load())
		}
	}
	return bytesPerSecond
}
