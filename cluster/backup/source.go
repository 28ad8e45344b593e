package backup

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"vertebra/cluster/background"
	"vertebra/cluster/backup/archive"
	"vertebra/cluster/faultpoint"
	"vertebra/cluster/shard"
	"vertebra/consensus"
	"vertebra/storage"
	"vertebra/storage/record"
)

// source is the state of a node that backups are copied from. None of it needs to survive a restart.
type source struct {
	mu sync.Mutex
	// claims records, for each archive, the log entries that it still needs.
	claims map[string]claims
	// writing is the current or most recent base. A node writes one at a time.
	writing *baseWriter
}

type claims struct {
	from  map[uint16]uint64
	until time.Time
}

const (
	// logClaimTTL is how long logs are kept for an archive after the last cut that asked for them.
	logClaimTTL = 10 * time.Minute
	// basePollTimeout is how long a node keeps writing a base that no leader polls. It exceeds the time to elect a new
	// leader.
	basePollTimeout = time.Minute
)

// claim makes the local replicas keep their logs for an archive, in addition to the claims of other archives.
func (s *Service) claim(q holdRequest, replicas map[uint16]*shard.Replica) {
	now := s.now().Now()
	renewed := claims{map[uint16]uint64{}, now.Add(logClaimTTL)}
	for id, r := range replicas {
		if renewed.from[id] = max(r.Visible.Load(), 1); q.Keep[id] != 0 {
			renewed.from[id] = min(renewed.from[id], q.Keep[id])
		}
	}
	s.source.mu.Lock()
	defer s.source.mu.Unlock()
	s.source.claims[q.Archive] = renewed
	for location, other := range s.source.claims {
		if now.After(other.until) {
			delete(s.source.claims, location)
		}
	}
	for id, r := range replicas {
		claim := shard.LogClaim{From: renewed.from[id], Until: renewed.until}
		for _, other := range s.source.claims {
			if from := other.from[id]; from != 0 {
				claim.From = min(claim.From, from)
			}
		}
		r.Shard.RetainLog(&claim)
	}
}

// reach opens the archive at an address, and checks that this node can read the requesting node's probe object.
func (s *Service) reach(ctx context.Context, at address) (place, error) {
	a, err := s.archiveAt(at.Archive)
	if err != nil {
		return place{}, err
	}
	switch err := a.Probe(ctx, at.Probe); {
	case errors.Is(err, archive.ErrMissing):
		return place{}, fmt.Errorf("cannot find an object that another node wrote to %s: "+
			"all nodes must reach the same archive under that name", at.Archive)
	case errors.Is(err, archive.ErrKey):
		return place{}, fmt.Errorf("cannot decrypt another node's object: all nodes need the same keys (%w)", err)
	case err != nil:
		return place{}, err
	}
	return place{a.Cluster(at.Cluster), a, at.Archive}, nil
}

// ship writes one segment.
func (s *Service) ship(ctx context.Context, q shipRequest) (*shipped, error) {
	entries, err := consensus.ReadRange(s.node.Host.Store.Log(uint32(q.Shard)), q.After, q.Through, archive.SegmentBytes)
	if err == nil {
		_, err = Decode(entries)
	}
	switch {
	case errors.Is(err, consensus.ErrCompacted), errors.Is(err, errNotReplayed):
		return &shipped{Gap: true}, nil
	case errors.Is(err, consensus.ErrBehind):
		return &shipped{}, nil
	case err != nil:
		return nil, err
	case len(entries) == 0:
		return nil, shard.ErrPeerCodec
	}
	at, err := s.reach(ctx, q.address)
	if err != nil {
		return nil, err
	}
	bytes, err := at.Chain(q.Chain).PutSegment(ctx, q.After, entries)
	s.metrics.written.WithLabelValues("log").Add(float64(bytes))
	if errors.Is(err, archive.ErrExists) {
		return &shipped{Gap: true}, nil
	}
	if err == nil && filepath.IsAbs(q.Archive) {
		_, err = s.reach(ctx, q.address) // if the share was just unmounted, the segment went to the local disk
	}
	return &shipped{Last: entries[len(entries)-1].ID(), Bytes: bytes}, err
}

// readFragment returns entries for the leader to write to the journal.
func (s *Service) readFragment(q fetchRequest) (*fetched, error) {
	limit := min(q.Limit, maxFragmentBytes)
	entries, err := consensus.ReadRange(s.node.Host.Store.Log(uint32(q.Shard)), q.After, q.Through, limit)
	if err != nil {
		return nil, err
	}
	if n := len(entries); n == 0 || entries[n-1].Index < q.Through.Index || len(entries[n-1].Data) > limit {
		return &fetched{}, nil
	}
	if _, err := Decode(entries); err != nil {
		return nil, err
	}
	segment, err := archive.EncodeSegment(q.After, entries)
	return &fetched{segment}, err
}

// errNotReplayed means that an entry affects more than its own shard. The chain ends before it, and a new base follows.
var errNotReplayed = errors.New("an entry cannot be applied to one shard by itself")

// Decode converts archived entries to the form that the store applies.
func Decode(logged []consensus.RawEntry) ([]storage.Entry, error) {
	var entries []consensus.Entry
	for _, l := range logged {
		if len(l.Data) == 0 {
			continue
		}
		payloads, err := consensus.EntryPayloads(nil, l.Data)
		if err != nil {
			return nil, fmt.Errorf("entry %d: %w", l.Index, err)
		}
		entries = append(entries, consensus.Entry{Index: l.Index, Term: l.Term, Payloads: payloads})
	}
	batch, err := shard.DecodeEntries(entries)
	for _, entry := range batch {
		for i := range entry.Commands {
			switch entry.Commands[i].Kind {
			case record.KindMarker, record.KindMutation, record.KindCollect, record.KindWipe, record.KindTrim, record.KindPrepareSplit, record.KindMigrateKeys,
				record.KindFreeze:
			default:
				return nil, fmt.Errorf("entry %d: %w", entry.Index, errNotReplayed)
			}
		}
	}
	return batch, err
}

// baseWriter is the state of one base upload. source.mu guards the fields after stop.
type baseWriter struct {
	job  string
	stop context.CancelCauseFunc

	progress baseProgress
	asked    time.Time
	over     bool
	err      error
}

// base starts a base or returns its progress. It returns nil if the node is not writing it, because it has finished, is
// busy with another, or has not applied enough of the log.
func (s *Service) base(ctx context.Context, q baseRequest) (*baseProgress, error) {
	var at place
	var err error
	if q.Chain == "" {
		if at, err = s.reach(ctx, q.address); err != nil {
			return nil, err
		}
	}
	s.source.mu.Lock()
	defer s.source.mu.Unlock()
	w := s.source.writing
	switch running := w != nil && !w.over; {
	case running && w.job != q.Job:
		w.stop(errors.New("another backup is being taken"))
		return nil, nil
	case running && w.progress.Shard == q.Shard && (q.Chain == "" || q.Chain == w.progress.Chain):
		w.asked = s.now().Now()
		return new(w.progress), nil
	case w != nil && q.Chain == w.progress.Chain:
		return nil, w.err
	case running || q.Chain != "":
		return nil, nil
	}
	r := s.replicas()[q.Shard]
	if r == nil || r.State.AppliedIndex() < q.AtLeast {
		return nil, nil
	}
	snapshot, err := r.State.Snapshot()
	if err != nil {
		return nil, err
	}
	chain := at.NewChain(q.Shard, q.Job)
	writing, stop := context.WithCancelCause(r.Ctx)
	w = &baseWriter{job: q.Job, stop: stop, asked: s.now().Now()}
	w.progress.ShardCut = archive.ShardCut{Shard: q.Shard, Chain: chain.Name, EntryID: consensus.EntryID{Index: snapshot.Index(), Term: snapshot.Term()}}
	w.progress.Low, w.progress.High = snapshot.Slots()
	if !s.node.Host.Background.Run(func() {
		defer stop(nil)
		err := errors.Join(s.writeBase(writing, w, snapshot, chain, q.Rate), snapshot.Close())
		s.source.mu.Lock()
		defer s.source.mu.Unlock()
		w.over, w.err = true, err
	}) {
		stop(nil)
		return nil, errors.Join(shard.ErrClosed, snapshot.Close())
	}
	s.source.writing = w
	return new(w.progress), nil
}

// writeBase reads the shard twice, paced by the scheduler: once for the manifest and once for the parts. The snapshot
// pins obsolete files, so it is abandoned when disk space runs low.
func (s *Service) writeBase(ctx context.Context, w *baseWriter, snapshot *storage.Snapshot, to archive.Chain, rate int64) error {
	snapshot.Pace = func(bytes int) error {
		s.source.mu.Lock()
		asked := w.asked
		s.source.mu.Unlock()
		switch {
		case s.abandoned(w.job, s.now().Now().Sub(asked)):
			return errors.New("the leader has stopped asking about the base")
		case s.node.Host.Disk.IsReadOnly():
			return errors.New("its disk has too little space to keep a snapshot")
		}
		return s.node.Host.Workers.Scheduler.WaitBytes(ctx, background.Backup, bytes, background.NoLimit)
	}
	manifest, err := snapshot.Manifest()
	if err != nil {
		return err
	}
	key := to.KeyVersion()
	for number, info := range manifest.Parts {
		part, err := snapshot.Part(number)
		if err != nil {
			return err
		}
		began := s.now().Now()
		bytes, err := to.PutPart(ctx, number, part)
		if err != nil {
			return err
		}
		faultpoint.Reach(ctx, faultpoint.BackupPartWritten)
		s.metrics.written.WithLabelValues("base").Add(float64(bytes))
		s.source.mu.Lock()
		w.progress.Bytes, w.progress.Total = w.progress.Bytes+info.Bytes, manifest.Bytes()
		s.source.mu.Unlock()
		if rate > 0 && !s.wait(ctx, time.Duration(bytes)*time.Second/time.Duration(rate)-s.now().Now().Sub(began)) {
			return context.Cause(ctx)
		}
	}
	return to.PutBase(ctx, manifest, key)
}

// abandoned reports whether a base that no leader has asked about for the given time should be stopped. While its job
// is still in the plan, the leader may just be waiting for the archive.
func (s *Service) abandoned(job string, silence time.Duration) bool {
	if silence <= basePollTimeout {
		return false
	}
	p, err := s.plan()
	return err != nil || p.Job == nil || p.Job.ID != job || silence > logClaimTTL
}
