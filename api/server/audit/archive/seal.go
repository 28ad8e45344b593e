package archive

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/api/server/audit"
	"vertebra/api/server/backend"
	"vertebra/cluster/background"
	"vertebra/cluster/base"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/cluster/placement"
	"vertebra/storage/record"
)

const (
	// checkEvery is how often a home looks for work, and retryEvery how soon it repeats a step that failed.
	checkEvery, retryEvery = 10 * time.Minute, time.Minute
	// sealAge is the time from the end of an hour until its blocks are sealed.
	sealAge = 30 * time.Minute
	// turnWait is how long a job waits for those of other homes. It leaves most of the job's time for its step.
	turnWait = 10 * time.Second
	// persistentFailures is the number of consecutive failures that a change of leader does not explain.
	persistentFailures = 10
	// sealBlocks limits the blocks of one step.
	sealBlocks = 4096
)

var (
	errSealedMeanwhile = errors.New("archive: another leader has sealed a volume meanwhile")
	errNoRetention     = errors.New("archive: this node has no audit log, so the retention of unsigned blocks is unknown")
	errFirstLink       = errors.New("archive: the first link of a chain is wrong; run vertebra audit verify --cluster")
)

// Keeper maintains the chains of the homes that a node leads. Timers in record.AuditChains drive its three jobs:
//
//  1. Sealing replaces a home's indexed blocks by volumes, each in one mutation that also appends its link.
//  2. Moving uploads an old volume's pages, reads them back, and then deletes them from the store. Its timer also
//     checks the objects in rotation.
//  3. Expiry appends a link and deletes a volume. The volume's object is deleted afterwards.
//
// Every block is therefore either in the store or in exactly one manifest, at every log index. Any step can be
// interrupted and repeated by another leader. It is safe for concurrent use.
type Keeper struct {
	Cluster backend.Cluster
	Objects *Objects
	// Retention returns the node's own setting for the retention of entries, or 0 if it is unknown.
	Retention func() time.Duration
	Log       *slog.Logger

	// sealing and moving hold a token during a step. They are separate so that a slow archive does not delay sealing.
	sealing, moving chan struct{}

	mu sync.Mutex
	// failures counts the consecutive failures of each timer.
	failures map[record.Key]int
}

// NewKeeper returns the Keeper of a node.
func NewKeeper(c backend.Cluster, o *Objects, retention func() time.Duration, log *slog.Logger) *Keeper {
	return &Keeper{
		Cluster: c, Objects: o, Retention: retention, Log: log,
		sealing: make(chan struct{}, 1), moving: make(chan struct{}, 1), failures: map[record.Key]int{},
	}
}

// Due is the jobapi.TimerTask of record.AuditChains.
func (k *Keeper) Due(v record.Reader, key record.Key, _ time.Time) (jobapi.Job, error) {
	switch key.Rest {
	case sealRest:
		return timerJob(k, k.sealing, v, key, k.seal)
	case moveRest:
		return timerJob(k, k.moving, v, key, k.moveAndWatch)
	}
	return k.expiryJob(v, key)
}

// timerJob returns a job that runs one step of a home's recurring work, and stores its progress in the timer's record.
// A step reports whether more work is ready. Its progress must be valid even if it fails.
func timerJob[P any](k *Keeper, turn chan struct{}, v record.Reader, key record.Key,
	step func(context.Context, record.Subject, *P) (bool, error)) (jobapi.Job, error) {
	progress, _, _, err := backend.Read[P](v, key)
	if err != nil {
		return nil, err
	}
	run := func(ctx context.Context) (delay time.Duration) {
		if !takeTurn(ctx, turn) {
			return turnWait
		}
		defer func() { <-turn }()
		more, err := step(ctx, key.Subject, &progress)
		k.report(key, err)
		switch {
		case err != nil:
			return k.Objects.Speedup.shorten(retryEvery)
		case more:
			return time.Millisecond
		}
		return k.Objects.Speedup.shorten(checkEvery)
	}
	return func(ctx context.Context) jobapi.TimerFunc {
		delay := run(ctx)
		return func(v record.Reader, _ record.Key, now time.Time) (record.Mutation, error) {
			return txn.Run(v, key.Subject, func(tx *txn.Tx) error {
				return putJSON(tx, key, progress, record.Due(now.Add(delay)))
			})
		}
	}, nil
}

// takeTurn puts a token in turn, unless that takes longer than turnWait.
func takeTurn(ctx context.Context, turn chan struct{}) bool {
	defer background.Waiting(ctx).Done()
	ctx, cancel := context.WithTimeout(ctx, turnWait)
	defer cancel()
	select {
	case turn <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

// report shows the result of a timer's step in the status. A failure of the archive appears at once. Others appear only
// if they persist, because a change of leader causes some, and this node may then never repeat the step.
func (k *Keeper) report(timer record.Key, err error) {
	about := string(timer.Subject) + separator + timer.Rest
	k.mu.Lock()
	defer k.mu.Unlock()
	if err == nil {
		delete(k.failures, timer)
		k.Objects.clear(about)
		return
	}
	k.failures[timer]++
	if _, away := errors.AsType[archiveError](err); !away && k.failures[timer] < persistentFailures {
		return
	}
	if k.Objects.warn(about, placement.Risk, fmt.Sprintf("cannot %s old audit entries: %v", timer.Rest, err)) {
		k.Log.Warn("cannot "+timer.Rest+" old audit entries; retrying", "home", timer.Subject, "error", err)
	}
}

// separator joins the parts of a warning's key, as it does those of a search result.
const separator = "|"

// startTimers creates the timers of a home's chain, unless they exist.
func startTimers(tx *txn.Tx, now time.Time) error {
	for _, rest := range []string{sealRest, moveRest} {
		key := chainKey(tx.Subject(), rest)
		if tx.Version(key) != 0 {
			continue
		}
		if err := putJSON(tx, key, struct{}{}, record.Due(now.Add(indexStartDelay))); err != nil {
			return err
		}
	}
	return nil
}

// sealProgress is the body of a home's sealing timer.
type sealProgress struct {
	// Through is the filing time up to which all blocks are sealed, in Unix seconds.
	Through int64 `json:"through"`
	// Span is the number of seconds that the next step should cover. Zero means no limit.
	Span int64 `json:"span"`
}

// blockJudge decides the origin of a home's blocks.
type blockJudge struct {
	keys *audit.Keys
	// started is the Latest of the chain's first link, or 0 if there is none yet. through is sealProgress.Through.
	started, through int64
}

// judge returns the origin of a block that ends at the given time, and its expiry if it is signed.
func (j blockJudge) judge(v record.Reader, rec record.Record, at int64) (audit.Origin, time.Time, error) {
	if len(rec.Attributes) == 0 {
		// Once sealing has passed the start of the chain, no unsigned block remains in the sealed period.
		if j.started != 0 && (rec.Time/1e6 > j.started || at <= j.through && j.started < j.through) {
			return audit.OriginForged, time.Time{}, nil
		}
		return audit.OriginUnsigned, time.Time{}, nil
	}
	expires, signed := j.keys.CheckBlock(rec)
	if !signed {
		return audit.OriginForged, time.Time{}, nil
	}
	if at <= j.through { // a genuine block may have been written a second time
		if replayed, err := isReplayed(v, rec, at); replayed || err != nil {
			return audit.OriginForged, expires, err
		}
	}
	return audit.OriginSigned, expires, nil
}

// isReplayed reports whether a block was written after one with its fingerprint had been sealed, which no shipper does.
// Before that, two copies of a log can each ship a block with the same fingerprint.
func isReplayed(v record.Reader, rec record.Record, at int64) (bool, error) {
	page, sealed, err := newVolumeFinder(v, rec.Key.Subject).find(audit.FoundBlock{Key: rec.Key, Time: at})
	if !sealed || err != nil {
		return false, err
	}
	link, _, err := v.Get(linkKey(page.home, page.number))
	return rec.Time >= link.Time, err
}

// seal seals the next blocks of a home.
func (k *Keeper) seal(ctx context.Context, home record.Subject, p *sealProgress) (more bool, err error) {
	keys, err := clusterKeys(ctx, k.Cluster)
	if err != nil {
		return false, err
	}
	anchor, err := readJSON[End](ctx, k.Cluster, chainAnchorKey(home))
	if err != nil {
		return false, err
	}
	s := sealRun{Keeper: k, home: home, blockJudge: blockJudge{keys: keys, through: p.Through}}
	if err := backend.Update(ctx, k.Cluster, home, func(tx *txn.Tx) error { return s.begin(tx, anchor) }); err != nil {
		return false, err
	}
	age, period := k.Objects.Speedup.shorten(sealAge), k.Objects.Speedup.shorten(audit.VolumeSpan*time.Second)
	limit := min(s.indexed, k.Cluster.Now().Add(-age).Truncate(period).Unix()-1)
	if p.Through < limit {
		to := limit
		if p.Span > 0 {
			to = min(to, p.Through+p.Span)
		}
		find := finder(ctx, k.Cluster, home, audit.FiledBlockSearch)
		blocks, through, err := audit.OldestBlocks(find, p.Through+1, to, sealBlocks)
		if err != nil {
			return false, err
		}
		span := through - p.Through
		if len(blocks) < sealBlocks/2 {
			span = min(4*max(span, audit.VolumeSpan), through)
		}
		// Other homes in the shard have their own chains.
		blocks = slices.DeleteFunc(blocks, func(b audit.FoundBlock) bool { return b.Key.Subject != home })
		for len(blocks) > 0 {
			if blocks, err = s.sealVolume(ctx, blocks); err != nil {
				return false, err
			}
		}
		p.Through, p.Span = through, span
	}
	return p.Through < limit, k.anchor(ctx, home, anchor)
}

// sealRun is the state of one sealing step.
type sealRun struct {
	*Keeper
	blockJudge
	home record.Subject
	// indexed is the filing time up to which the home's index covers all blocks.
	indexed int64
	// volume is the head's Volume. It fences off another leader, which may have sealed the same blocks.
	volume uint64
}

// begin reads the state of the home. It starts the chain if there is none, and records the loss of its end if it does
// not contain the anchor, so that replacing the anchor destroys no evidence.
func (s *sealRun) begin(tx *txn.Tx, anchor End) error {
	rec, _, err := tx.Untracked().Get(audit.IndexKey(s.home))
	if err != nil {
		return err
	}
	index, err := audit.DecodePeopleIndex(rec)
	if err != nil {
		return err
	}
	h, _, _, err := backend.Read[head](tx, chainKey(s.home, headRest))
	if err != nil {
		return err
	}
	now := s.Cluster.Now().Unix()
	if h.Number == 0 { // the next step compares the anchor
		s.indexed = 0
		start := audit.Link{Kind: audit.LinkStart, Time: now, Latest: max(now, rec.Time/1e6, index.Closed) + 1}
		_, err := appendLink(tx, s.keys, start)
		return err
	}
	first, _, err := tx.Untracked().Get(linkKey(s.home, 1))
	if err != nil {
		return err
	}
	start, signed := s.keys.OpenLink(s.home, 1, first.Body)
	if !signed {
		return errFirstLink
	}
	s.started, s.indexed, s.volume = start.Latest, index.Through, h.Volume
	intact, err := anchor.isIn(tx.Untracked(), s.home)
	if intact || err != nil {
		return err
	}
	_, err = appendLink(tx, s.keys, audit.Link{Kind: audit.LinkBreak, Time: now, Target: anchor.Number})
	return err
}

// sealVolume seals as many of the blocks as fit in one volume, and returns the others.
func (s *sealRun) sealVolume(ctx context.Context, blocks []audit.FoundBlock) (rest []audit.FoundBlock, err error) {
	var builder audit.VolumeBuilder
	var packed []record.Key
	rest = blocks
	err = backend.WithView(ctx, s.Cluster, s.home, base.Freshness{}, func(v backend.View) error {
		for ; len(rest) > 0; rest = rest[1:] {
			rec, found, err := v.Get(rest[0].Key)
			if err != nil {
				return err
			}
			if !found { // expired since the search
				continue
			}
			origin, expires, err := s.judge(v, rec, rest[0].Time)
			if err != nil {
				return err
			}
			if expires.IsZero() {
				keep := s.Retention()
				if keep == 0 {
					return errNoRetention
				}
				expires = time.Unix(rest[0].Time, 0).Add(keep)
			}
			if !builder.Add(rest[0], rec.Body, origin, expires) {
				break
			}
			packed = append(packed, rec.Key)
		}
		return nil
	})
	if err != nil || len(packed) == 0 {
		return rest, err
	}
	volume, err := builder.Finish()
	if err != nil {
		return nil, err
	}
	volume.Link.Time = s.Cluster.Now().Unix()
	var number uint64
	err = backend.Update(ctx, s.Cluster, s.home, func(tx *txn.Tx) (err error) {
		number, err = s.putVolume(tx, volume, packed)
		return err
	})
	s.volume = number
	return rest, err
}

// putVolume replaces blocks by their volume, and returns the number of its link.
func (s *sealRun) putVolume(tx *txn.Tx, volume audit.Volume, blocks []record.Key) (uint64, error) {
	h, _, _, err := backend.Read[head](tx, chainKey(s.home, headRest))
	if err != nil {
		return 0, err
	}
	if h.Volume != s.volume {
		return 0, errSealedMeanwhile
	}
	// Expires is rounded down, and no entry may expire early.
	number, err := appendLink(tx, s.keys, volume.Link, record.Due(time.Unix(volume.Link.Expires+1, 0)))
	tx.BlindWrite(record.Write{Key: manifestKey(s.home, volume.Link.Latest, number), Version: 1, Body: volume.Manifest})
	for i, page := range volume.Pages {
		tx.BlindWrite(record.Write{Key: pageKey(s.home, number, i), Version: 1, Body: page})
	}
	for _, key := range blocks {
		tx.BlindDelete(key)
	}
	return number, err
}

// anchor records the end of a home's chain in the control group, unless another leader has replaced the anchor old.
func (k *Keeper) anchor(ctx context.Context, home record.Subject, old End) error {
	h, err := readJSON[head](ctx, k.Cluster, chainKey(home, headRest))
	if err != nil || h.End == old || h.Number == 1 && old != (End{}) { // a restarted chain has not recorded its break yet
		return err
	}
	key := chainAnchorKey(home)
	return backend.Update(ctx, k.Cluster, key.Subject, func(tx *txn.Tx) error {
		current, _, _, err := backend.Read[End](tx, key)
		if err != nil || current != old {
			return err
		}
		return putJSON(tx, key, h.End)
	})
}
