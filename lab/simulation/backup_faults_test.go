package simulation

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/backup"
	"vertebra/cluster/backup/archive"
	"vertebra/lab/labdisk"
	"vertebra/lab/simnet"
)

// These faults are not drawn with the others. The flag -backups inserts them before other faults.
const (
	backupAsked  = "backup asked for"
	archiveAway  = "archive away"
	cutDelayed   = "cut delayed"
	majorityLost = "majority lost"
)

// backupFaults returns the faults that concern backups and recovery.
func backupFaults() []faultKind {
	return []faultKind{
		{name: backupAsked, run: func(b injection) bool {
			job := backup.Job{Archive: b.w.archive, Full: b.rng.IntN(2) == 0, Rate: oneOf[int64](b.rng, 0, 64<<10)}
			return b.operate(2*time.Second, func(ctx context.Context, node *cluster.Node) error {
				at := trueTime()
				created, err := node.Backups().Create(ctx, job)
				b.w.mu.Lock()
				defer b.w.mu.Unlock()
				b.w.asked[created.ID] = at // even after an error, the backup may still be taken
				return err
			})
		}},
		// A file replaces the archive's directory, so that every request fails.
		{name: archiveAway, longest: 30 * time.Second, run: func(b injection) bool {
			folder, away := b.w.archive, b.w.archive+".away"
			gone := b.w.exclusively("the archive goes", func() error {
				if info, err := os.Stat(folder); err != nil || !info.IsDir() {
					return errors.New("it is away already, or empty")
				}
				return errors.Join(os.Rename(folder, away), os.WriteFile(folder, nil, 0o600))
			})
			return gone == nil && b.hold(func() {
				b.w.check(b.w.exclusively("the archive is back", func() error { return errors.Join(os.Remove(folder), os.Rename(away, folder)) }))
			})
		}},
		// One node learns of each cut late, but before the timeout. Clients make several changes in between.
		{name: cutDelayed, longest: rushLasts, run: func(b injection) bool {
			far := []*machine{oneOf(b.rng, b.w.others(b.m)...)}
			b.w.speedUp()
			return b.hold(b.degradeLinks(far, false, true, simnet.Conditions{Delay: 100*time.Millisecond + upTo(b.rng, 250*time.Millisecond)}))
		}},
		// The run continues. A copy of the disk is recovered after the run, as if everything else had been lost now.
		{name: majorityLost, longest: 10 * time.Second, run: func(b injection) bool {
			if b.rng.IntN(2) == 0 { // it falls behind first
				defer b.degradeLinks(b.w.others(b.m), true, true, simnet.Conditions{Cut: true})()
				b.hold()
			}
			b.w.check(b.w.exclusively("a disk is copied", func() (err error) {
				b.w.mu.Lock()
				defer b.w.mu.Unlock()
				s := survivor{machine: b.m, at: trueTime(), index: fmt.Sprint(b.m.dir, ".survivor-", len(b.w.survivors))}
				s.disk, err = b.m.disk.AfterCrash(oneOf(b.rng, 0, b.rng.IntN(100)), b.rng.Uint64())
				b.w.survivors = append(b.w.survivors, s)
				return errors.Join(err, b.m.copyIndex(s.index))
			}))
			return true
		}},
	}
}

// survivor is a machine's disk as it would be if all machines lost power and the other disks were destroyed.
type survivor struct {
	machine *machine
	at      time.Duration // true time
	disk    *labdisk.Volatile
	index   string // the directory of its search index, if any
}

// withBackups inserts backup faults into a schedule. Each directly precedes another fault, so that the two overlap.
func withBackups(seed uint64, s shape, faults []fault) []fault {
	d, kinds := newRand(seed, "backups"), faultKinds()
	for i := len(faults) - 1; i >= 0; i-- {
		if d.IntN(4) == 0 {
			continue
		}
		name := oneOf(d, backupAsked, backupAsked, backupAsked, archiveAway, cutDelayed, cutDelayed, majorityLost, majorityLost)
		if d.IntN(3) == 0 {
			name = oneOf(d, archiveFaults()...).name
		}
		kind, next := kinds[slices.IndexFunc(kinds, func(k faultKind) bool { return k.name == name })], &faults[i]
		f := fault{Kind: name, After: next.After, Lasts: upTo(d, kind.longest).Round(time.Millisecond), Machine: 1 + d.IntN(s.Nodes), Seed: d.Uint64()}
		if name == cutDelayed {
			f.Machine = 0 // the leader of the control group makes the cuts
		}
		if name == majorityLost { // or during the previous fault
			f.After = oneOf(d, f.After, upTo(d, 400*time.Millisecond).Round(time.Millisecond))
		} else {
			next.After = upTo(d, 3*time.Second).Round(time.Millisecond)
		}
		faults = slices.Insert(faults, i, f)
	}
	return faults
}

// exclusively calls do while all other goroutines are blocked.
func (w *world) exclusively(what string, do func() error) error {
	done := make(chan error, 1)
	w.bus.After(0, 0, "world", what, func() { done <- do() })
	return <-done
}

func (w *world) openArchive() *archive.Archive {
	a, err := archive.Open(w.archive, nil)
	if err != nil {
		w.fatalf("the archive: %v", err)
	}
	return a
}

// noteSkew records that a clock is off by the given amount, starting now.
func (w *world) noteSkew(lasts, by time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.skews = append(w.skews, skew{trueTime(), trueTime() + lasts, by})
}
