package edge

import (
	"context"
	"time"

	"vertebra/cluster"
	"vertebra/storage/record"
)

// sharedView keeps the view that one read of a batch opened for those behind it. They
// all came before it was opened, so that it is as fresh as any of them may ask for; to
// prove a leader and to open the state is most of what a read costs. It is used by one
// goroutine.
type sharedView struct {
	cluster Cluster
	view    View // nil: none is open
	shard   cluster.ShardID
	opened  time.Time
}

// open returns a view of the subject's shard, and what to do when the reader is done.
func (s *sharedView) open(ctx context.Context, subject record.Subject, f cluster.Freshness) (View, func(), error) {
	shard := s.cluster.Shard(subject)
	if s.view != nil && s.shard == shard && s.view.Covers(subject) && (f.Level != cluster.Bounded || s.age() <= f.MaxAge) {
		return s.view, leaveOpen, nil
	}
	view, err := s.cluster.View(ctx, subject, f)
	if err != nil {
		return nil, nil, err
	}
	s.close()
	s.view, s.shard, s.opened = view, shard, time.Now()
	return view, leaveOpen, nil
}

func leaveOpen() {}

// age is how old the view is by now. One that a leader was proved for has no age: who reads it
// came before that.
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
