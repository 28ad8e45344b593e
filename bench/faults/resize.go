package faults

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"vertebra/cluster/placement"
)

// mixResize has nothing break: after a quarter of the run each shard becomes splitFactor, and these become one again.
const mixResize = "resize"

// neighbours lists the pairs of data shards whose slots adjoin, by their slots.
func neighbours(s placement.Status) (pairs [][2]placement.ShardID) {
	shards := slices.SortedFunc(slices.Values(s.Shards[1:]), func(a, b placement.ShardStatus) int { return cmp.Compare(a.Low, b.Low) })
	for i := 1; i < len(shards); i++ {
		pairs = append(pairs, [2]placement.ShardID{shards[i-1].ID, shards[i].ID})
	}
	return pairs
}

func (l *lab) merge(ctx context.Context, pair [2]placement.ShardID) error {
	return l.order(ctx, fmt.Sprintf("shards/%d/merge", pair[0]), map[string]any{"with": pair[1]})
}

// merge begins to merge two neighbours, if there are any that may be. With by, that fault comes in the middle of it.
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

func (f *merge) do(ctx context.Context, l *lab) error {
	status, err := l.status(ctx)
	if err != nil || len(status.Shards) < 3 {
		return errNobody
	}
	if pairs := neighbours(status); l.merge(ctx, pairs[f.draw%len(pairs)]) != nil || wait(ctx, f.after) != nil {
		return errNobody
	}
	if f.by == nil {
		return nil
	}
	return f.by.do(ctx, l)
}

func (f *merge) heal(ctx context.Context, l *lab) error {
	if f.by == nil {
		return nil
	}
	return f.by.heal(ctx, l)
}

// resize is the one fault of mixResize. It counts only if it is over before the run is.
type resize struct{}

func (resize) String() string { return mixResize }

func (resize) heal(context.Context, *lab) error { return nil }

func (resize) do(ctx context.Context, l *lab) error {
	first := l.config.Shards
	var counts []int
	for count := 2 * first; count <= splitFactor*first; count *= 2 {
		counts = append(counts, count)
	}
	for count := splitFactor * first / 2; count >= first; count /= 2 {
		counts = append(counts, count)
	}
	for _, count := range counts {
		status, err := l.status(ctx)
		if err == nil && count > len(status.Shards)-1 {
			for _, shard := range status.Shards[1:] {
				err = cmp.Or(err, l.order(ctx, fmt.Sprintf("shards/%d/split", shard.ID), struct{}{}))
			}
		} else if err == nil {
			for pairs, i := neighbours(status), 0; i < len(pairs); i += 2 {
				err = cmp.Or(err, l.merge(ctx, pairs[i]))
			}
		}
		if err == nil {
			err = l.waitUntil(ctx, l.config.Duration, fmt.Sprint("there are ", count, " shards"), func(s placement.Status) bool {
				return len(s.Shards)-1 == count && s.Healthy && s.Settled
			})
		}
		if ctx.Err() != nil {
			return errNobody
		} else if err != nil {
			return err
		}
		l.config.say("%d shards", count)
	}
	return nil
}

// Resizing is what clients saw of a run of mixResize.
type Resizing struct {
	// Took is from the first split to the last merge.
	Took time.Duration `json:"took"`
	// Failed counts the requests of the whole run that got no answer of the service at the first try.
	Failed int64 `json:"failed"`
	// WritesPerSecond were acknowledged meanwhile.
	WritesPerSecond float64 `json:"writesPerSecond"`
	// ReadsBefore and ReadsDuring are the p99 of linearizable reads, before the first split and meanwhile.
	ReadsBefore time.Duration `json:"readsBefore"`
	ReadsDuring time.Duration `json:"readsDuring"`
}

// String is a line of the report.
func (r Resizing) String() string {
	return fmt.Sprintf("resized in %v at %.0f writes/s: %d requests failed; p99 of reads %.1f ms before, %.1f ms during (%.1f times)",
		r.Took.Round(100*time.Millisecond), r.WritesPerSecond, r.Failed, milliseconds(r.ReadsBefore), milliseconds(r.ReadsDuring),
		ratio(float64(r.ReadsDuring), float64(r.ReadsBefore)))
}

// resizing sums up the histories around the time of a resize.
func (l *load) resizing(during Fault) *Resizing {
	var before, meanwhile []time.Duration
	writes := 0
	for _, s := range l.subjects.everybody() {
		for _, o := range s.history() {
			switch {
			case o.Call > during.To || o.Outcome != succeeded:
			case o.Kind == kindRead && o.Return < during.From:
				before = append(before, o.Return-o.Call)
			case o.Kind == kindRead:
				meanwhile = append(meanwhile, o.Return-o.Call)
			case o.Kind == kindWrite && o.Return >= during.From:
				writes++
			}
		}
	}
	p99 := func(all []time.Duration) time.Duration {
		if slices.Sort(all); len(all) == 0 {
			return 0
		}
		return all[len(all)*99/100]
	}
	took := during.To - during.From
	return &Resizing{took, l.failed.Load(), float64(writes) / took.Seconds(), p99(before), p99(meanwhile)}
}

// Writers is how many clients share Config.Writes. No two of them write the same subject at a time, so there should be more subjects.
const Writers = 64

// writeSteadily has clients of their own, numbered from first on, write at Config.Writes until the context ends. Writes that
// come due while all of them wait are made up for a second.
func (l *load) writeSteadily(ctx context.Context, first int) {
	due := make(chan struct{}, l.config.Writes)
	var writing sync.WaitGroup
	var busy sync.Map
	defer writing.Wait()
	defer close(due)
	for number := range Writers {
		writing.Go(func() {
			w := l.newWorker(first + number)
			defer w.Close()
			for range due {
				for try := 0; try < 16 && ctx.Err() == nil; try++ {
					s := l.subjects.pick(w.dice)
					if _, taken := busy.LoadOrStore(s, true); s != nil && !taken {
						w.finishWrite(context.WithoutCancel(ctx), s, kindWrite, s.newest().version)
						busy.Delete(s)
						break
					}
				}
			}
		})
	}
	for began, sent := time.Now(), 0; wait(ctx, time.Millisecond) == nil; {
		for ; sent < int(time.Since(began).Seconds()*float64(l.config.Writes)); sent++ {
			select {
			case due <- struct{}{}:
			default:
			}
		}
	}
}
