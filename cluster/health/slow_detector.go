package health

import (
	"slices"
	"time"
)

// QuarantineCause is the reason why a node is temporarily barred from leading. It is empty if the node may lead.
type QuarantineCause string

const (
	// SlowAppend means that synced log appends are slow. All groups share the disk, so their samples are pooled.
	SlowAppend QuarantineCause = "append"
	// stalledAppend means that an append is hanging.
	stalledAppend QuarantineCause = "append_stalled"
	// slowApply means that applying entries is slow.
	slowApply QuarantineCause = "apply"
	// stalledApply means that an apply is hanging.
	stalledApply QuarantineCause = "apply_stalled"
	// stalledLoop means that raft's main loop is blocked for another reason.
	stalledLoop QuarantineCause = "loop_stalled"
	// FullDisk means that disk space is low.
	FullDisk QuarantineCause = "disk_full"
	// ClockBehind means that the clock is behind, so timers would fire late.
	ClockBehind QuarantineCause = "clock"
	// LinkCut means that a running node cannot be reached, and so could not follow this one.
	LinkCut QuarantineCause = "link_cut"
	// Copying means that one replica has won an election while it lacks its state.
	Copying QuarantineCause = "copying"
)

// Causes returns every cause.
func Causes() []QuarantineCause {
	return []QuarantineCause{
		SlowAppend, stalledAppend, slowApply, stalledApply, stalledLoop, FullDisk, ClockBehind, LinkCut, Copying,
	}
}

// LatencyThresholds holds the thresholds at which a node counts as slow.
type LatencyThresholds struct {
	// Append and Apply limit the 75th percentile of recent latencies. An append is one sync, whereas an apply can cover
	// 64 entries of 256 mutations each.
	Append, Apply time.Duration
	// Stalled limits a single operation. A stalled leader still sends heartbeats, so raft alone would not replace it.
	Stalled time.Duration
	// Window is the maximum age of a sample, and Samples is the minimum number needed.
	Window  time.Duration
	Samples int
	// Lasting is how long appends must stay slow. On a busy node, one hiccup delays an append of every shard and fills
	// the samples. Replicas also tend to compact at the same time, and then no other leader would be faster.
	Lasting time.Duration
	// Quarantine is how long a slow node is barred from leading.
	Quarantine Backoff
}

// LoopTimeout returns how long raft's main loop may block. It exceeds Stalled because the loop waits for appends.
func (r LatencyThresholds) LoopTimeout() time.Duration { return 2 * r.Stalled }

// WithDefaults returns the default thresholds if r.Append is zero, and r otherwise.
func (r LatencyThresholds) WithDefaults() LatencyThresholds {
	if r.Append == 0 {
		r = LatencyThresholds{
			Append: 100 * time.Millisecond, Apply: time.Second, Stalled: time.Second,
			Window: 10 * time.Second, Samples: 8, Lasting: 5 * time.Second,
			Quarantine: defaultBackoff(),
		}
	}
	return r
}

// Latencies is a ring buffer of recent latency samples.
type Latencies struct {
	ring [32]struct {
		at   time.Time
		took time.Duration
	}
	next int
}

// Add adds a sample.
func (l *Latencies) Add(at time.Time, took time.Duration) {
	l.ring[l.next%len(l.ring)].at = at
	l.ring[l.next%len(l.ring)].took = took
	l.next++
}

// high returns the 75th percentile and the number of the samples since a time. A higher percentile would react to a
// single hiccup, which delays every operation queued behind it.
func (l *Latencies) high(since time.Time) (took time.Duration, count int) {
	var recent []time.Duration
	for _, sample := range l.ring[:min(l.next, len(l.ring))] {
		if sample.at.After(since) {
			recent = append(recent, sample.took)
		}
	}
	if len(recent) == 0 {
		return 0, 0
	}
	slices.Sort(recent)
	return recent[len(recent)*3/4], len(recent)
}

// SlowDetector decides whether a node is too slow to lead. It is not safe for concurrent use.
type SlowDetector struct {
	Rules           LatencyThresholds
	Appends, Apply  Latencies
	Quarantine      Judgement[QuarantineCause]
	AppendStalledBy time.Duration
	ApplyStalledBy  time.Duration
	LoopStalledBy   time.Duration
	// slowSince is the first of the consecutive checks that have found a cause, or zero.
	slowSince time.Time
}

// Stall records the ages of the oldest unfinished append, apply and raft loop probe.
func (p *SlowDetector) Stall(appending, applying, silent time.Duration) {
	p.AppendStalledBy, p.ApplyStalledBy, p.LoopStalledBy = appending, applying, silent
}

// Check returns the reason why the node must not lead, if any, and whether the quarantine has just begun.
func (p *SlowDetector) Check(now time.Time) (why QuarantineCause, began bool) {
	evident := p.exceeded(now, time.Duration(p.Quarantine.sensitivity()))
	if evident == "" {
		p.slowSince = time.Time{}
	} else if p.slowSince.IsZero() {
		p.slowSince = now
	}
	if evident == SlowAppend && p.Quarantine.Cause == "" && now.Sub(p.slowSince) < p.Rules.Lasting {
		evident = ""
	}
	began = p.Quarantine.update(now, evident, p.Rules.Quarantine)
	return p.Quarantine.Cause, began
}

// exceeded returns the cause if an operation is stalled or a latency has reached its threshold divided by part.
func (p *SlowDetector) exceeded(now time.Time, part time.Duration) QuarantineCause {
	since := now.Add(-p.Rules.Window)
	switch {
	case p.AppendStalledBy >= p.Rules.Stalled:
		return stalledAppend
	case p.ApplyStalledBy >= p.Rules.Stalled+p.Rules.Apply:
		return stalledApply
	case p.LoopStalledBy >= p.Rules.LoopTimeout():
		return stalledLoop
	}
	if took, count := p.Appends.high(since); count >= p.Rules.Samples && took >= p.Rules.Append/part {
		return SlowAppend
	}
	if took, count := p.Apply.high(since); count >= p.Rules.Samples && took >= p.Rules.Apply/part {
		return slowApply
	}
	return ""
}
