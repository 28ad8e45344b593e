package edge

import (
	"context"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/shard/readtrace"
	"vertebra/storage/record"
)

// sharedView lets the reads of a batch reuse a view, because confirming leadership and opening a view dominate the cost
// of a read. All the reads arrived before the view was opened, so it is fresh enough for each. It is not safe for
// concurrent use.
type sharedView struct {
	cluster Cluster
	view    View // nil if none is open
	shard   base.ShardID
	opened  time.Time
	// events is what a read that reuses the view adds to its trace. It has waited if the read that opened the view did.
	events readtrace.Events
}

// open returns a view of the subject's shard, and a function to call after the read.
func (s *sharedView) open(ctx context.Context, subject record.Subject, f base.Freshness) (View, func(), error) {
	shard := s.cluster.Shard(subject)
	if s.view != nil && s.shard == shard && s.view.Covers(subject) && (f.Level != base.Bounded || s.age() <= f.MaxAge) {
		readtrace.From(ctx).Note(s.events)
		return s.view, leaveOpen, nil
	}
	view, err := s.cluster.View(ctx, subject, f)
	if err != nil {
		return nil, nil, err
	}
	s.close()
	s.view, s.shard, s.opened = view, shard, time.Now()
	s.events = readtrace.Viewed
	if readtrace.From(ctx).Has(readtrace.Waited) {
		s.events |= readtrace.Waited
	}
	return view, leaveOpen, nil
}

func leaveOpen() {}

// age returns the view's current age. A linearizable view stays at 0, because its readers arrived before it was opened.
func (s *sharedView) age() time.Duration {
	old := s.view.Age()
	if old <= 0 { // or unknown
		return old
	}
	return old + time.Since(s.opened)
}

func (s *sharedView) close() {
	if s.view != nil {
		s.view.Close()
		s.view = nil
	}
}
