package shard

import (
	"slices"
	"time"
)

// Cause is why a node does not lead for now; "" is none.
type Cause string

const (
	// SlowAppend: synced appends to the raft log take long; stalledAppend: one has not
	// ended. The disk is the node's, so what one group sees counts for all.
	SlowAppend Cause = "append"
	// stalledAppend: an append has not ended.
	stalledAppend Cause = "append_stalled"
	// slowApply and stalledApply: the same of applying to the state.
	slowApply Cause = "apply"
	// stalledApply: applying has not ended.
	stalledApply Cause = "apply_stalled"
	// stalledLoop: raft's main loop waits for something else.
	stalledLoop Cause = "loop_stalled"
	// FullDisk: there is too little room.
	FullDisk Cause = "disk_full"
	// ClockBehind: what comes due would be late.
	ClockBehind Cause = "clock"
)

// PaceRules say what is slow.
type PaceRules struct {
	// Append and apply are what three in four of the recent ones must not exceed. A batch
	// that is applied can be 64 entries of 256 mutations each, an append is one sync.
	Append, Apply time.Duration
	// Stalled is how long one may take. The leader goes on sending heartbeats meanwhile, so
	// nobody else would elect another.
	Stalled time.Duration
	// Window is what counts as recent, and samples how many of it there must be.
	Window  time.Duration
	Samples int
	// Quarantine is how long a node leads nothing after it was slow. Each further time
	// within forgotten of the last doubles it, up to QuarantineMost: a disk that is slow
	// every minute must not have its shards change hands every minute.
	Quarantine, QuarantineMost, Forgotten time.Duration
}

// Silence is for how long a main loop may stand: longer than an append, which it waits for.
func (r PaceRules) Silence() time.Duration { return 2 * r.Stalled }

// WithDefaults fills in what is not set.
func (r PaceRules) WithDefaults() PaceRules {
	if r.Append == 0 {
		r = PaceRules{
			Append: 100 * time.Millisecond, Apply: time.Second, Stalled: time.Second,
			Window: 10 * time.Second, Samples: 8,
			Quarantine: 30 * time.Second, QuarantineMost: 10 * time.Minute, Forgotten: 20 * time.Minute,
		}
	}
	return r
}

// Latencies are the most recent of their kind.
type Latencies struct {
	ring [32]struct {
		at   time.Time
		took time.Duration
	}
	next int
}

// Note adds how long something took.
func (l *Latencies) Note(at time.Time, took time.Duration) {
	l.ring[l.next%len(l.ring)].at = at
	l.ring[l.next%len(l.ring)].took = took
	l.next++
}

// high is what a quarter of those since a time exceeded or reached, and how many there
// are. A higher part would let a single hiccup, which delays all that wait for it, count.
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

// Pacer decides whether a node is too slow to lead. It is not safe for concurrent use.
type Pacer struct {
	Rules           PaceRules
	Appends, Apply  Latencies
	Quarantined     Cause
	Until           time.Time     // quarantined at least as long
	Length          time.Duration // of the last quarantine
	ended           time.Time
	AppendStalledBy time.Duration
	ApplyStalledBy  time.Duration
	LoopStalledBy   time.Duration
}

// Stall says for how long the oldest append and apply that have not ended are under way, and the longest silence of a
// main loop.
func (p *Pacer) Stall(appending, applying, silent time.Duration) {
	p.AppendStalledBy, p.ApplyStalledBy, p.LoopStalledBy = appending, applying, silent
}

// Look returns why the node must not lead now, and whether it has just become so.
func (p *Pacer) Look(now time.Time) (why Cause, began bool) {
	if p.Quarantined == "" {
		if why = p.exceeded(now, 1); why == "" {
			return "", false
		}
		if p.Length == 0 || now.Sub(p.ended) > p.Rules.Forgotten {
			p.Length = p.Rules.Quarantine
		} else {
			p.Length = min(2*p.Length, p.Rules.QuarantineMost)
		}
		p.Quarantined, p.Until = why, now.Add(p.Length)
		return why, true
	}
	// Half of what is slow ends it: a disk that is about as slow as that must not have the
	// node come and go.
	if now.Before(p.Until) || p.exceeded(now, 2) != "" {
		return p.Quarantined, false
	}
	p.Quarantined, p.ended = "", now
	return "", false
}

// exceeded returns what takes longer than the part of the rules' limit.
func (p *Pacer) exceeded(now time.Time, part time.Duration) Cause {
	since := now.Add(-p.Rules.Window)
	switch {
	case p.AppendStalledBy >= p.Rules.Stalled:
		return stalledAppend
	case p.ApplyStalledBy >= p.Rules.Stalled+p.Rules.Apply:
		return stalledApply
	case p.LoopStalledBy >= p.Rules.Silence():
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

// RoomRules say how much of a disk is left free.
type RoomRules struct {
	// Floor is how much room there must be for the node to take writes; 0: a fiftieth of
	// the disk, and a GiB at least, or a tenth of a disk too small for that.
	Floor uint64
}

const (
	leastFloor = 1 << 30
	// smallDisk is one of which leastFloor would be a large part.
	smallDisk = 10 * leastFloor
)

// Levels are the room below which a node takes no writes, below which it does not
// follow either, and above which it takes writes again. What lies between the first two
// is for followers, which must go on while others lead, and for compactions; what lies
// under the second for terms, votes and the notes of replicas, which are small.
func (r RoomRules) Levels(total uint64) (leading, following, again uint64) {
	leading = r.Floor
	if leading == 0 {
		leading = max(total/50, leastFloor)
		if total < smallDisk {
			leading = total / 10
		}
	}
	return leading, leading / 4, leading + leading/4
}

// RoomState is what a node may do with the room that it has.
type RoomState struct {
	// ReadOnly: it takes no writes and leads nothing; full: it does not append either.
	ReadOnly, Full bool
}

// Next is the state with so much room.
func (r RoomRules) Next(was RoomState, available, total uint64) RoomState {
	leading, following, again := r.Levels(total)
	now := was
	switch {
	case available < leading:
		now.ReadOnly = true
	case available >= again:
		now.ReadOnly = false
	}
	switch {
	case available < following:
		now.Full = true
	case available >= following+following/2:
		now.Full = false
	}
	return now
}
