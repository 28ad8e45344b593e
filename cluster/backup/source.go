package backup

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/cluster/background"
	"vertebra/cluster/backup/archive"
	"vertebra/cluster/backup/objstore"
	"vertebra/cluster/base"
	"vertebra/cluster/faultpoint"
	"vertebra/cluster/rpc"
	"vertebra/cluster/shard"
	"vertebra/consensus"
	"vertebra/consensus/pacing"
	"vertebra/storage"
	"vertebra/storage/record"
)

// source serves the leader's requests to hold and copy this node's replicas. It is safe for concurrent use, and none of
// its state needs to survive a restart.
type source struct {
	host      *shard.Host
	replicas  func() map[uint16]*shard.Replica
	archiveAt func(location string) (*archive.Archive, error)
	plan      func() (Plan, error)
	written   *prometheus.CounterVec

	mu sync.Mutex // guards the fields below
	// claims records, for each archive, the log entries that it still needs.
	claims map[string]claims
	// writing is the current or most recent base. A node writes one at a time.
	writing *baseWriter
}

func newSource(
	host *shard.Host,
	replicas func() map[uint16]*shard.Replica,
	archiveAt func(location string) (*archive.Archive, error),
	plan func() (Plan, error),
	written *prometheus.CounterVec,
) *source {
	return &source{
		host:      host,
		replicas:  replicas,
		archiveAt: archiveAt,
		plan:      plan,
		written:   written,
		claims:    map[string]claims{},
	}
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
func (s *source) claim(req holdRequest, replicas map[uint16]*shard.Replica) {
	now := s.host.Clock.Base.Now()
	renewed := claims{map[uint16]uint64{}, now.Add(logClaimTTL)}
	for id, r := range replicas {
		renewed.from[id] = max(r.Visible.Load(), 1)
		if req.Keep[id] != 0 {
			renewed.from[id] = min(renewed.from[id], req.Keep[id])
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.claims[req.Archive] = renewed
	for location, other := range s.claims {
		if now.After(other.until) {
			delete(s.claims, location)
		}
	}
	for id, r := range replicas {
		claim := shard.LogClaim{From: renewed.from[id], Until: renewed.until}
		for _, other := range s.claims {
			if from := other.from[id]; from != 0 {
				claim.From = min(claim.From, from)
			}
		}
		r.Shard.RetainLog(&claim)
	}
}

// reach opens the archive at an address, and checks that this node can read the requesting node's probe object.
func (s *source) reach(ctx context.Context, at address) (place, error) {
	a, err := s.archiveAt(at.Archive)
	if err != nil {
		return place{}, err
	}
	switch err := a.Probe(ctx, at.Probe); {
	case errors.Is(err, objstore.ErrMissing):
		return place{}, fmt.Errorf("cannot find an object that another node wrote to %s: "+
			"all nodes must reach the same archive under that name", at.Archive)
	case errors.Is(err, objstore.ErrKey):
		return place{}, fmt.Errorf("cannot decrypt another node's object: all nodes need the same keys (%w)", err)
	case err != nil:
		return place{}, err
	}
	return place{a.Cluster(at.Cluster), a, at.Archive}, nil
}

// ship writes one segment.
func (s *source) ship(ctx context.Context, req shipRequest) (*shipped, error) {
	entries, err := consensus.ReadRange(s.host.Store.Log(uint32(req.Shard)), req.After, req.Through, archive.SegmentBytes)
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
		return nil, rpc.ErrPeerCodec
	}
	at, err := s.reach(ctx, req.address)
	if err != nil {
		return nil, err
	}
	bytes, err := at.Chain(req.Chain).PutSegment(ctx, req.After, entries)
	s.written.WithLabelValues("log").Add(float64(bytes))
	if errors.Is(err, objstore.ErrExists) {
		return &shipped{Gap: true}, nil
	}
	if err == nil && filepath.IsAbs(req.Archive) {
		_, err = s.reach(ctx, req.address) // if the share was just unmounted, the segment went to the local disk
	}
	return &shipped{Last: entries[len(entries)-1].ID(), Bytes: bytes}, err
}

// readFragment returns entries for the leader to write to the journal.
func (s *source) readFragment(req fetchRequest) (*fetched, error) {
	limit := min(req.Limit, maxFragmentBytes)
	entries, err := consensus.ReadRange(s.host.Store.Log(uint32(req.Shard)), req.After, req.Through, limit)
	if err != nil {
		return nil, err
	}
	if n := len(entries); n == 0 || entries[n-1].Index < req.Through.Index || len(entries[n-1].Data) > limit {
		return &fetched{}, nil
	}
	if _, err := Decode(entries); err != nil {
		return nil, err
	}
	segment, err := archive.EncodeSegment(req.After, entries)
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
	polled   time.Time
	done     bool
	err      error
}

// base starts a base or returns its progress. It returns nil if the node is not writing it, because it has finished, is
// busy with another, or has not applied enough of the log.
func (s *source) base(ctx context.Context, req baseRequest) (*baseProgress, error) {
	var at place
	var err error
	if req.Chain == "" {
		if at, err = s.reach(ctx, req.address); err != nil {
			return nil, err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	w := s.writing
	switch running := w != nil && !w.done; {
	case running && w.job != req.Job:
		w.stop(errors.New("another backup is being taken"))
		return nil, nil
	case running && w.progress.Shard == req.Shard && (req.Chain == "" || req.Chain == w.progress.Chain):
		w.polled = s.host.Clock.Base.Now()
		return new(w.progress), nil
	case w != nil && req.Chain == w.progress.Chain:
		return nil, w.err
	case running || req.Chain != "":
		return nil, nil
	}
	r := s.replicas()[req.Shard]
	if r == nil || r.State.AppliedIndex() < req.AtLeast {
		return nil, nil
	}
	snapshot, err := r.State.Snapshot()
	if err != nil {
		return nil, err
	}
	chain := at.NewChain(req.Shard, req.Job)
	writing, stop := context.WithCancelCause(r.Ctx)
	w = &baseWriter{job: req.Job, stop: stop, polled: s.host.Clock.Base.Now()}
	w.progress.ShardCut = archive.ShardCut{Shard: req.Shard, Chain: chain.Name, EntryID: consensus.EntryID{Index: snapshot.Index(), Term: snapshot.Term()}}
	w.progress.Low, w.progress.High = snapshot.Slots()
	if !s.host.Background.Run(func() {
		defer stop(nil)
		err := errors.Join(s.writeBase(writing, w, snapshot, chain, req.Rate), snapshot.Close())
		s.mu.Lock()
		defer s.mu.Unlock()
		w.done, w.err = true, err
	}) {
		stop(nil)
		return nil, errors.Join(base.ErrClosed, snapshot.Close())
	}
	s.writing = w
	return new(w.progress), nil
}

// writeBase copies a snapshot to a chain, paced by the scheduler. The snapshot pins obsolete files, so it is
// abandoned when disk space runs low.
func (s *source) writeBase(
	ctx context.Context, w *baseWriter, snapshot *storage.Snapshot, to archive.Chain, rate int64,
) error {
	snapshot.Pace = func(bytes int) error {
		s.mu.Lock()
		polled := w.polled
		s.mu.Unlock()
		switch {
		case s.abandoned(w.job, s.host.Clock.Base.Now().Sub(polled)):
			return errors.New("the leader has stopped asking about the base")
		case s.host.Disk.IsReadOnly():
			return errors.New("its disk has too little space to keep a snapshot")
		}
		return s.host.Workers.Scheduler.WaitBytes(ctx, background.Backup, bytes, background.NoLimit)
	}
	key := to.KeyVersion()
	manifest, err := snapshot.EachPart(func(number int, info storage.PartInfo, part []byte) error {
		began := s.host.Clock.Base.Now()
		bytes, err := to.PutPart(ctx, number, part)
		if err != nil {
			return err
		}
		faultpoint.Reach(ctx, faultpoint.BackupPartWritten)
		s.written.WithLabelValues("base").Add(float64(bytes))
		s.mu.Lock()
		w.progress.Bytes += info.Bytes
		s.mu.Unlock()
		if rate <= 0 {
			return nil
		}
		wait := time.Duration(bytes)*time.Second/time.Duration(rate) - s.host.Clock.Base.Now().Sub(began)
		if !pacing.SleepOn(ctx, s.host.Clock.Base, wait) || ctx.Err() != nil {
			return context.Cause(ctx)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return to.PutBase(ctx, manifest, key)
}

// abandoned reports whether a base that no leader has asked about for the given time should be stopped. While its job
// is still in the plan, the leader may just be waiting for the archive.
func (s *source) abandoned(job string, silence time.Duration) bool {
	if silence <= basePollTimeout {
		return false
	}
	p, err := s.plan()
	return err != nil || p.Job == nil || p.Job.ID != job || silence > logClaimTTL
}
