package faults

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	measured "vertebra/bench/outcome"
	"vertebra/cluster/placement"
)

// mixResize injects no failures. After an eighth of the run, it splits each shard into splitFactor shards and merges
// them again.
const mixResize = "resize"

// Neighbours returns the pairs of adjacent data shards, in slot order.
func Neighbours(s placement.Status) (pairs [][2]placement.ShardID) {
	shards := slices.SortedFunc(slices.Values(s.Shards[1:]), func(a, b placement.ShardStatus) int { return cmp.Compare(a.Low, b.Low) })
	for i := 1; i < len(shards); i++ {
		pairs = append(pairs, [2]placement.ShardID{shards[i-1].ID, shards[i].ID})
	}
	return pairs
}

// Merge starts a merge of two adjacent shards.
func (l *Lab) Merge(ctx context.Context, pair [2]placement.ShardID) error {
	return l.Command(ctx, fmt.Sprintf("shards/%d/merge", pair[0]), map[string]any{"with": pair[1]})
}

// merge starts a merge of two adjacent shards, if possible. If by is set, that fault is injected during the merge.
type merge struct {
	draw  int
	after time.Duration
	by    fault
}

func (f *merge) String() string {
	if f.by == nil {
		return "merge"
	}
	return "merge and " + f.by.String()
}

func (f *merge) inject(ctx context.Context, l *Lab) error {
	status, err := l.Status(ctx)
	if err != nil || len(status.Shards) < 3 {
		return errNoTarget
	}
	if pairs := Neighbours(status); l.Merge(ctx, pairs[f.draw%len(pairs)]) != nil || Sleep(ctx, f.after) != nil {
		return errNoTarget
	}
	if f.by == nil {
		return nil
	}
	return f.by.inject(ctx, l)
}

func (f *merge) heal(ctx context.Context, l *Lab) error {
	if f.by == nil {
		return nil
	}
	return f.by.heal(ctx, l)
}

// resize is the only fault of mixResize. It counts only if it finishes before the run does.
type resize struct{}

func (resize) String() string { return mixResize }

func (resize) heal(context.Context, *Lab) error { return nil }

// inject follows the runbook: it splits the widest shard or merges the narrowest neighbours, and waits for a healthy
// cluster before the next step. The steps are spread over four fifths of the run.
func (resize) inject(ctx context.Context, l *Lab) error {
	first := l.Config.Shards
	steps := 2 * (splitFactor - 1) * first
	pace := time.Tick(max(l.Config.Duration*4/5/time.Duration(steps), time.Millisecond))
	for step := range steps {
		status, err := l.Status(ctx)
		count := len(status.Shards) - 1
		if err == nil {
			width := map[placement.ShardID]int{}
			for _, shard := range status.Shards[1:] {
				width[shard.ID] = int(shard.High) - int(shard.Low)
			}
			if step < steps/2 {
				widest := slices.MaxFunc(status.Shards[1:], func(a, b placement.ShardStatus) int { return cmp.Compare(width[a.ID], width[b.ID]) })
				count, err = count+1, l.Command(ctx, fmt.Sprintf("shards/%d/split", widest.ID), struct{}{})
			} else {
				count, err = count-1, l.Merge(ctx, slices.MinFunc(Neighbours(status), func(a, b [2]placement.ShardID) int {
					return cmp.Compare(width[a[0]]+width[a[1]], width[b[0]]+width[b[1]])
				}))
			}
		}
		if err == nil {
			err = l.WaitUntil(ctx, l.Config.Duration, fmt.Sprint("there are ", count, " shards"), func(s placement.Status) bool {
				return len(s.Shards)-1 == count && s.Healthy && s.Settled
			})
		}
		if ctx.Err() != nil {
			return errNoTarget
		} else if err != nil {
			return err
		}
		l.Config.Logf("%d shards", count)
		if step < steps-1 {
			<-pace
		}
	}
	return nil
}

// ResizeStats holds the clients' statistics for a run of the resize mix.
type ResizeStats struct {
	// Took is the time from the first split to the last merge.
	Took time.Duration `json:"took"`
	// Failed counts the requests of the whole run whose first attempt got no definite response. A write that
	// gets 429 counts only if its retries fail too.
	Failed int64 `json:"failed"`
	// WritesPerSecond is the rate of acknowledged writes during the resize.
	WritesPerSecond float64 `json:"writesPerSecond"`
	// ReadsBefore and ReadsDuring are the p99 latencies of linearizable reads before and during the resize.
	ReadsBefore time.Duration `json:"readsBefore"`
	ReadsDuring time.Duration `json:"readsDuring"`
	// Longest is the maximum read latency during the resize.
	Longest time.Duration `json:"longest"`

	// before and during summarise the reads for the text report.
	before, during Latency
}

// String is a line of the report.
func (r ResizeStats) String() string {
	return fmt.Sprintf("resized in %v at %.0f writes/s: %d requests failed; p99 of reads %s, the longest %.0f ms",
		r.Took.Round(100*time.Millisecond), r.WritesPerSecond, r.Failed,
		CompareTails(r.before, r.during), Milliseconds(r.Longest))
}

// resizing sums up the histories around the time of a resize.
func (l *Workload) resizing(during Fault) *ResizeStats {
	before, meanwhile := measured.NewHistogram(), measured.NewHistogram()
	writes := 0
	for _, s := range l.subjects.list() {
		for _, o := range s.history() {
			switch {
			case o.Call > during.To || o.Outcome != succeeded:
			case o.Kind == KindRead && o.Return < during.From:
				before.Record(o.Return - o.Call)
			case o.Kind == KindRead:
				meanwhile.Record(o.Return - o.Call)
			case o.Kind == kindWrite && o.Return >= during.From:
				writes++
			}
		}
	}
	took := during.To - during.From
	return &ResizeStats{took, l.failed.Load(), float64(writes) / took.Seconds(),
		before.At(99), meanwhile.At(99), meanwhile.Max(), LatencyOf(before), LatencyOf(meanwhile)}
}
