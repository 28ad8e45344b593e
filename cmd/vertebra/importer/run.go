package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"runtime"
	"strconv"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"vertebra/cluster/backup/archive"
	"vertebra/cluster/backup/objstore"
	"vertebra/cluster/shard"
	"vertebra/cluster/versions"
	"vertebra/storage"
	"vertebra/storage/spool"
)

// ErrNoPatients means that no line could be imported.
var ErrNoPatients = errors.New("there is no valid patient, so no backup was written")

const (
	checkpointInterval = 30 * time.Second
	// A spool has a partition for each partitionPatients, up to maxPartitions.
	partitionPatients, maxPartitions = 10_000, 256
	// workerMemory is the least memory for each worker.
	workerMemory = 128 << 20
	// maxBufferMemory limits the buffers of one spool. More would save little, because checkpoints flush them.
	maxBufferMemory = 256 << 20
	// maxGroupBytes limits a birth date to about 50,000 patients, because the comparisons grow with their square.
	maxGroupBytes = 128 << 20
)

// The spools of an import.
const (
	byNumber   = iota // seeds, by NHS number and position
	byGroup           // seeds of merged numbers, by group and position
	byPostcode        // each patient's details, by postcode and NHS number
	byBirth           // each patient's near matches and records, by birth date and NHS number
	byKey             // stored keys, in the ranges of the layout
	links             // the two numbers of each merge
	findings          // invalid lines, rejections and warnings, by kind and position
	ids               // the patient of each line with a unique ID, by ID and position
	spoolCount
)

// inputOf returns the spool that a step from Loading to Writing consumes.
func inputOf(step Step) int { return byNumber + int(step-Loading) }

// job is a running import. Run's goroutine owns state, except that a worker stores its own element of state.Parts.
type job struct {
	Options
	dir     *workDir
	state   state
	layout  *storage.Layout
	spools  [spoolCount]*spool.Spool
	workers []*worker
	// checkpointed is the time of the last checkpoint.
	checkpointed time.Time
	// checked describes each input's file as it was before this run last computed its checksum.
	checked map[int]fs.FileInfo
}

// Run imports the inputs, or resumes an interrupted import of them. It rejects an archive that holds another cluster,
// because a restore from that archive would then have to choose between the two.
func Run(ctx context.Context, o Options) (summary Summary, err error) {
	dir, err := openWorkDir(o.Dir, o.Keys)
	if err != nil {
		return Summary{}, err
	}
	j := &job{Options: o, dir: dir, checkpointed: time.Now(), checked: map[int]fs.FileInfo{}}
	defer func() {
		keep := err != nil && !errors.Is(err, ErrNoPatients) && dir.hasCheckpoint()
		summary.Resumable = keep && j.workers != nil && !errors.Is(err, spool.ErrCorrupt) && !objstore.IsDamage(err)
		if errors.Is(err, errChanged) || errors.Is(err, errCannotResume) {
			summary.Resumable, err = false, j.adviseRestart(err)
		}
		err = errors.Join(err, dir.close(keep))
	}()
	if err := j.start(ctx); err != nil {
		return Summary{}, err
	}
	if err := j.checkFiles(ctx, true); err != nil {
		return Summary{}, err
	}
	if err := j.repeatReports(); err != nil {
		return Summary{}, err
	}
	for j.state.Step < Verifying {
		if err := j.runStep(ctx); err != nil {
			return Summary{}, err
		}
	}
	backup, err := j.commit(ctx)
	return Summary{Counts: j.state.Counts, Backup: backup}, err
}

// start loads the checkpoint or creates the first state, and constructs the job's parts.
func (j *job) start(ctx context.Context) error {
	identity := fmt.Sprintln(j.Identity, j.Shards, j.Replicas, versions.Newest)
	resumed, err := j.dir.load(&j.state, identity)
	if err != nil {
		return err
	}
	workers := max(1, min(runtime.GOMAXPROCS(0), int(j.Memory/workerMemory)))
	if !resumed {
		j.state = j.firstState(identity, workers)
	}
	if err := j.checkArchive(ctx); err != nil {
		return err
	}
	if err := j.OnStart(resumed); err != nil {
		return err
	}
	var bounds []storage.Bounds
	for _, claim := range shard.FirstClaims(j.Shards) {
		bounds = append(bounds, claim.Bounds())
	}
	n := j.state.Partitions
	j.layout = storage.NewLayout(bounds, n)
	counts := [...]int{
		byNumber: n, byGroup: n, byPostcode: n, byBirth: n, byKey: j.layout.Ranges(), links: 1, findings: 1, ids: 1,
	}
	for i, partitions := range counts {
		if !resumed {
			j.state.Extents[i] = make([]spool.Extent, partitions)
		}
		j.spools[i] = spool.New(spool.Config{
			Prefix:      j.dir.file(fmt.Sprint("spool", i)),
			Keys:        j.Keys,
			BufferBytes: min(j.Memory/8, maxBufferMemory),
			ReadBytes:   j.Memory / 8 / int64(workers),
		}, j.state.Extents[i])
	}
	for range workers {
		engine, err := j.Services.NewEngine(j.state.Started)
		if err != nil {
			return err
		}
		j.workers = append(j.workers, &worker{
			engine:     engine,
			encoder:    storage.KeyEncoder{Layout: j.layout, Emit: j.spools[byKey].Add},
			spools:     j.spools,
			now:        j.state.Started.UnixMicro(),
			groupBytes: min(j.Memory/8/int64(workers), maxGroupBytes),
		})
	}
	return nil
}

func (j *job) firstState(identity string, workers int) state {
	now := time.Now()
	s := state{
		Identity:   identity,
		Cluster:    strconv.FormatUint(rand.Uint64()|1, 16), // never 0
		Backup:     archive.NewID(now),
		Started:    cmp.Or(j.started, now),
		Partitions: maxPartitions,
		Checksums:  map[int]uint64{},
		Step:       Reading,
	}
	if j.Patients > 0 {
		s.Partitions = int(min(j.Patients/partitionPatients+int64(2*workers), maxPartitions))
	}
	return s
}

// runStep runs the rest of the current step, and advances to the next.
func (j *job) runStep(ctx context.Context) (err error) {
	switch j.state.Step {
	case Reading:
		err = j.read(ctx)
	case Loading:
		err = j.loadNumbers(ctx)
	case Merging:
		err = j.eachPartition(ctx, func(ctx context.Context, w *worker, n int) error { return w.load(ctx, byGroup, n, nil, nil) })
		if err == nil {
			err = j.reportFindings(findingRejection, findingWarning)
		}
		if err == nil && j.state.People == 0 {
			err = ErrNoPatients
		}
	case Pairing:
		err = j.eachPartition(ctx, func(ctx context.Context, w *worker, n int) error { return w.pair(ctx, n) })
	case Matching:
		err = j.eachPartition(ctx, func(ctx context.Context, w *worker, n int) error { return w.match(ctx, n) })
		if err == nil {
			err = j.prepareBackup()
		}
	case Writing:
		err = j.eachPartition(ctx, j.writeRange)
	}
	if err != nil {
		return err
	}
	j.state.Step, j.state.Next = j.state.Step+1, 0
	return j.checkpoint(ctx)
}

// loadNumbers runs the step Loading.
func (j *job) loadNumbers(ctx context.Context) error {
	groups, err := readMergeGroups(j.spools[links])
	if err != nil {
		return err
	}
	taken, err := readTakenIDs(j.spools[ids])
	if err != nil {
		return err
	}
	return j.eachPartition(ctx, func(ctx context.Context, w *worker, n int) error {
		return w.load(ctx, byNumber, n, groups, taken)
	})
}

// eachPartition processes the remaining partitions of the current step on all workers. It lets the workers finish
// whenever a checkpoint is due.
func (j *job) eachPartition(ctx context.Context, process func(context.Context, *worker, int) error) error {
	input := j.spools[inputOf(j.state.Step)]
	var total int64
	var done atomic.Int64
	for n := range input.Partitions() {
		total += input.Bytes(n)
		if n < j.state.Next {
			done.Store(total)
		}
	}
	idle := make(chan *worker, len(j.workers))
	for _, w := range j.workers {
		idle <- w
	}
	for {
		group, running := errgroup.WithContext(ctx)
		for started := 1; j.state.Next < input.Partitions() && running.Err() == nil; started++ {
			w, n := <-idle, j.state.Next
			j.state.Next++
			j.OnProgress(Progress{Step: j.state.Step, Done: done.Load(), Total: total})
			group.Go(func() error {
				defer func() { done.Add(input.Bytes(n)); idle <- w }()
				return process(running, w, n)
			})
			// Partitions have similar sizes, so workers that have had equally many finish together.
			if started%len(j.workers) == 0 && j.isCheckpointDue() {
				break
			}
		}
		if err := cmp.Or(group.Wait(), ctx.Err()); err != nil {
			return err
		}
		for _, w := range j.workers {
			j.state.Bad += w.counts.Bad
			j.state.People += w.counts.People
			j.state.Others += w.counts.Others
			j.state.Postponed += w.counts.Postponed
			w.counts = Counts{}
		}
		if j.state.Next == input.Partitions() {
			return nil
		}
		if err := j.checkpoint(ctx); err != nil {
			return err
		}
	}
}

func (j *job) isCheckpointDue() bool {
	if j.checkpointDue != nil {
		return j.checkpointDue()
	}
	return time.Since(j.checkpointed) >= checkpointInterval
}

// checkpoint flushes the spools, saves the state if the import can be resumed, and removes the finished partitions.
func (j *job) checkpoint(ctx context.Context) error {
	if err := j.checkFiles(ctx, false); err != nil {
		return err
	}
	var group errgroup.Group
	group.SetLimit(4 * len(j.workers)) // most of them wait for the disk
	for i, s := range j.spools {
		for n := range s.Partitions() {
			group.Go(func() (err error) {
				if err = s.Flush(n); err == nil && j.Identity != "" {
					j.state.Extents[i][n], err = s.Sync(n)
				}
				return err
			})
		}
	}
	err := group.Wait()
	if err == nil && j.Identity != "" {
		err = j.dir.save(&j.state)
	}
	for step := Loading; step <= min(j.state.Step, Writing); step++ {
		s := j.spools[inputOf(step)]
		for n := 0; err == nil && n < s.Partitions() && (step < j.state.Step || n < j.state.Next); n++ {
			err = s.Remove(n)
		}
	}
	j.checkpointed = time.Now()
	return err
}
