package engine

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/blevesearch/bleve/v2/index/scorch"
	"github.com/blevesearch/bleve/v2/index/scorch/mergeplan"
	bleve "github.com/blevesearch/bleve_index_api"
	scorchsegment "github.com/blevesearch/scorch_segment_api/v2"

	"vertebra/consensus/pacing"
)

const (
	// placeholderID is the ID of a document without terms, which gives a lone segment a neighbour: bleve plans no merge
	// for fewer than two. It is too short to be the ID of a record.
	placeholderID = "\xff"
	// rewritePoll is how often a rewrite looks whether the replaced files have been deleted.
	rewritePoll = time.Second
)

// errSegmentKept means that bleve has not rewritten a segment, for example because the disk is full.
var errSegmentKept = errors.New("index: a segment with deleted documents was not replaced")

// Rewrite replaces each segment that has documents which were deleted before the call, and returns once its file is
// gone. Bleve itself never merges a segment above half of MaxSegmentDocuments, so its terms would stay for ever.
// Segments are rewritten one at a time, and paced like other merges. Calls must not be concurrent.
func (e *Engine) Rewrite(ctx context.Context) error {
	if err := e.Flush(ctx); err != nil {
		return err
	}
	// This plans nothing, but waits for the merge in progress, which may have begun before the deletions.
	if err := e.forceMerge(ctx, &mergeplan.MergePlanOptions{}); err != nil {
		return err
	}
	old, err := os.ReadDir(e.options.Dir)
	if err != nil {
		return err
	}
	segments, err := e.segmentFiles()
	if err != nil {
		return err
	}
	for name, s := range segments {
		if !s.hasDeletions {
			continue
		}
		if err := e.rewriteSegment(ctx, name); err != nil {
			return err
		}
	}
	removal := bleve.NewBatch()
	removal.Delete(placeholderID)
	if err := e.applyNow(ctx, removal); err != nil {
		return err
	}
	return e.awaitDeletion(ctx, old)
}

// segmentFile describes a segment that is on disk.
type segmentFile struct {
	id           uint64
	hasDeletions bool
}

// segmentFiles returns the current segments by the names of their files.
func (e *Engine) segmentFiles() (map[string]segmentFile, error) {
	reader, err := e.bleve.Reader()
	if err != nil {
		return nil, err
	}
	files := map[string]segmentFile{}
	for _, s := range reader.(*scorch.IndexSnapshot).Segments() {
		if persisted, ok := s.Segment().(scorchsegment.PersistedSegment); ok {
			files[filepath.Base(persisted.Path())] = segmentFile{s.Id(), s.LiveSize() < s.FullSize()}
		}
	}
	return files, reader.Close()
}

// rewriteSegment merges a segment on its own, unless it has been merged meanwhile.
func (e *Engine) rewriteSegment(ctx context.Context, name string) error {
	const attempts = 3 // the other segments may be merged or emptied before the plan is made
	for range attempts {
		segments, err := e.segmentFiles()
		target, live := segments[name]
		if err != nil || !live {
			return err
		}
		if len(segments) == 1 {
			if err := e.addPlaceholder(ctx); err != nil {
				return err
			}
		}
		if err := e.forceMerge(ctx, planOnly(target.id)); err != nil {
			return err
		}
	}
	return errSegmentKept
}

func (e *Engine) addPlaceholder(ctx context.Context) error {
	b := bleve.NewBatch()
	b.Update(newConverter().document(placeholderID, nil, nil))
	return e.applyNow(ctx, b)
}

// applyNow gives bleve a batch that no search needs to see, and waits until it is on disk.
func (e *Engine) applyNow(ctx context.Context, b *bleve.Batch) error {
	if err := e.guarded(func() error { return e.bleve.Batch(b) }); err != nil {
		return err
	}
	return e.Flush(ctx)
}

// planOnly returns the options of a plan that rewrites one segment. The planner would go on to all others with
// deletions, which would double the index on disk and delay ordinary merges. It has no limit on its tasks, so the
// scoring function ends it, by leaving no size that a further task could have.
func planOnly(id uint64) *mergeplan.MergePlanOptions {
	scored := map[uint64]bool{}
	return &mergeplan.MergePlanOptions{
		MaxSegmentSize: mergeplan.MaxSegmentSizeLimit, SegmentsPerMergeTask: 1,
		CalcBudget: func(int64, int64, *mergeplan.MergePlanOptions) int { return 0 },
		ScoreSegments: func(task []mergeplan.Segment, o *mergeplan.MergePlanOptions) float64 {
			candidate := task[0].Id()
			if candidate == id || scored[candidate] { // a second round means that the segment is gone
				o.MaxSegmentSize = 0
				return 0
			}
			scored[candidate] = true
			return 1
		},
	}
}

// forceMerge runs a plan on bleve's merger. If that has failed, bleve's own call returns only when the engine closes.
func (e *Engine) forceMerge(ctx context.Context, plan *mergeplan.MergePlanOptions) error {
	done := make(chan error, 1)
	go func() { done <- e.scorch().ForceMerge(ctx, plan) }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// awaitDeletion waits until each of the old segment files is either current or deleted.
func (e *Engine) awaitDeletion(ctx context.Context, old []os.DirEntry) error {
	for {
		current, err := e.segmentFiles()
		old = slices.DeleteFunc(old, func(file os.DirEntry) bool {
			_, live := current[file.Name()]
			_, missing := os.Stat(filepath.Join(e.options.Dir, file.Name()))
			return live || errors.Is(missing, os.ErrNotExist) || filepath.Ext(file.Name()) != segmentExtension
		})
		if err != nil || len(old) == 0 {
			return err
		}
		if err := e.Flush(ctx); err != nil { // bleve deletes files only after it has written a snapshot
			return err
		}
		if !pacing.Sleep(ctx, rewritePoll) {
			return ctx.Err()
		}
	}
}
