package faults

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"vertebra/lab/diskfault"
	"vertebra/lab/wan"
)

// PlannedFault is a scheduled fault, with the delay before it and its duration.
type PlannedFault struct {
	after, hold time.Duration
	fault       fault
}

// faultGenerator generates random faults of one kind, with their durations.
type faultGenerator struct {
	sort string
	draw func(dice *rand.Rand) (fault, time.Duration)
}

// faultGenerators returns a generator for each kind of fault.
func faultGenerators() []faultGenerator {
	between := func(dice *rand.Rand, low, high time.Duration) time.Duration {
		return low + time.Duration(dice.Int64N(int64(high-low)))
	}
	befalls := func(dice *rand.Rand) faultTarget {
		return faultTarget{role: role(dice.IntN(3)), draw: dice.IntN(1 << 20)}
	}
	return []faultGenerator{
		{"kill", func(dice *rand.Rand) (fault, time.Duration) {
			return kill(befalls(dice)), between(dice, 0, 2*time.Second)
		}},
		{"kill-all", func(dice *rand.Rand) (fault, time.Duration) {
			return &killAll{}, between(dice, 0, 200*time.Millisecond)
		}},
		{"pause", func(dice *rand.Rand) (fault, time.Duration) {
			return pause(befalls(dice)), between(dice, 200*time.Millisecond, 4*time.Second)
		}},
		{"cut", func(dice *rand.Rand) (fault, time.Duration) {
			whom, how := befalls(dice), []wan.Cut{wan.Stall, wan.Drop, wan.Reset}[dice.IntN(3)]
			return cut(whom, how, []string{cutOutgoing, cutIncoming, bothWays, bothWays}[dice.IntN(4)]), between(dice, 500*time.Millisecond, 5*time.Second)
		}},
		{"disk", func(dice *rand.Rand) (fault, time.Duration) {
			hold := between(dice, time.Second, 5*time.Second)
			switch dice.IntN(6) {
			case 0:
				return brokenDisk(befalls(dice), []string{"ENOSPC", "EIO"}[dice.IntN(2)]), hold
			case 1, 2:
				left := uint64(fullDiskBytes)
				return badDisk(befalls(dice), "full disk", diskfault.Faults{AvailableBytes: &left}), hold
			}
			return slowDisk(befalls(dice), between(dice, 20*time.Millisecond, 800*time.Millisecond)), hold
		}},
		// These two outlast every timeout between nodes.
		{"hang", func(dice *rand.Rand) (fault, time.Duration) {
			return badDisk(befalls(dice), "hung disk", diskfault.Faults{Hangs: true}), between(dice, 5*time.Second, 25*time.Second)
		}},
		{"long-pause", func(dice *rand.Rand) (fault, time.Duration) {
			return pause(befalls(dice)), between(dice, 5*time.Second, 25*time.Second)
		}},
		{"log", func(dice *rand.Rand) (fault, time.Duration) {
			return logFault(befalls(dice), dice.IntN(2) == 0), between(dice, 2*time.Second, 12*time.Second)
		}},
		{"old-folder", func(dice *rand.Rand) (fault, time.Duration) {
			return &rollBackData{faultTarget: befalls(dice)}, between(dice, time.Second, 5*time.Second)
		}},
		{"empty-folder", func(dice *rand.Rand) (fault, time.Duration) {
			return &wipeData{befalls(dice)}, between(dice, 0, 4*time.Second)
		}},
		{"transfer", func(dice *rand.Rand) (fault, time.Duration) {
			return &transfer{draw: dice.IntN(1 << 20)}, between(dice, 0, 500*time.Millisecond)
		}},
		{"move", func(dice *rand.Rand) (fault, time.Duration) {
			return &move{draw: dice.IntN(1 << 20)}, between(dice, 500*time.Millisecond, 4*time.Second)
		}},
		{"split", func(dice *rand.Rand) (fault, time.Duration) {
			return &split{draw: dice.IntN(1 << 20)}, between(dice, 0, 2*time.Second)
		}},
		{"broken-split", func(dice *rand.Rand) (fault, time.Duration) {
			by := []fault{kill(befalls(dice)), pause(befalls(dice)), &killAll{}}[dice.IntN(3)]
			return &brokenSplit{split{dice.IntN(1 << 20)}, between(dice, 0, 200*time.Millisecond), by}, between(dice, 0, 2*time.Second)
		}},
		{"merge", func(dice *rand.Rand) (fault, time.Duration) {
			return &merge{draw: dice.IntN(1 << 20)}, between(dice, 0, 2*time.Second)
		}},
		{"broken-merge", func(dice *rand.Rand) (fault, time.Duration) {
			by := []fault{kill(befalls(dice)), pause(befalls(dice)), &killAll{}}[dice.IntN(3)]
			return &merge{dice.IntN(1 << 20), between(dice, 0, 200*time.Millisecond), by}, between(dice, 0, 2*time.Second)
		}},
		{"replace", func(dice *rand.Rand) (fault, time.Duration) {
			return &replace{befalls(dice), dice.IntN(2) == 0}, between(dice, 500*time.Millisecond, 4*time.Second)
		}},
	}
}

// mixNone is the mix without faults.
const mixNone = "none"

// MixOf returns the kinds of faults in a mix, repeated according to their weights. kill-all has a low weight, because
// it stops all load.
func MixOf(name string) ([]string, error) {
	switch name {
	case mixNone:
		return nil, nil
	case "all":
		return []string{
			"kill", "kill", "kill", "kill-all", "pause", "pause", "pause", "long-pause", "cut", "cut", "cut", "disk", "disk", "log", "log",
			"old-folder", "empty-folder", "transfer", "transfer", "move", "replace",
		}, nil
	case "process":
		return []string{"kill", "pause"}, nil
	case "growth":
		return []string{"split", "split", "broken-split", "broken-split", "broken-split", "kill", "pause", "cut", "old-folder", "empty-folder", "transfer", "move"}, nil
	case "reshape":
		return []string{"split", "split", "broken-split", "merge", "broken-merge", "broken-merge", "kill", "pause", "cut", "old-folder", "empty-folder", "transfer", "move"}, nil
	case mixResize:
		return []string{mixResize}, nil
	case "long":
		return []string{"hang", "hang", "long-pause", "kill", "cut", "move", "transfer"}, nil
	}
	if slices.ContainsFunc(faultGenerators(), func(m faultGenerator) bool { return m.sort == name }) {
		return []string{name}, nil
	}
	return nil, fmt.Errorf("%w: %q", ErrMix, name)
}

// Mixes lists the names of the mixes of faults, for a command's help.
func Mixes() []string {
	names := []string{"all", mixNone, "process", "long", "growth", "reshape", mixResize}
	for _, m := range faultGenerators() {
		names = append(names, m.sort)
	}
	return names
}

// ErrMix is returned for an unknown mix.
var ErrMix = errors.New("faults: unknown mix")

// killAllDelay is the extra quiet time before all nodes are killed, so that there are recent writes to lose.
const killAllDelay = 2 * time.Second

// Plan generates a schedule that covers duration. Its two lanes run concurrently, each with one fault at a time.
func Plan(mix []string, duration time.Duration, seed uint64) (lanes [2][]PlannedFault) {
	if len(mix) == 0 {
		return lanes
	}
	if mix[0] == mixResize {
		return [2][]PlannedFault{{{after: duration / 8, fault: resize{}}}}
	}
	dice := rand.New(rand.NewPCG(seed, 2))
	quiet := [...]time.Duration{time.Second, 5 * time.Second}
	for lane := range lanes {
		for covered := time.Duration(0); covered < duration; {
			p := PlannedFault{after: quiet[lane]/2 + time.Duration(dice.Int64N(int64(quiet[lane])))}
			sort := mix[dice.IntN(len(mix))]
			made := faultGenerators()[slices.IndexFunc(faultGenerators(), func(m faultGenerator) bool { return m.sort == sort })]
			p.fault, p.hold = made.draw(dice)
			if _, ok := p.fault.(*killAll); ok {
				p.after += killAllDelay
			}
			covered += p.after + p.hold
			lanes[lane] = append(lanes[lane], p)
		}
	}
	return lanes
}

// Fault describes a fault that was injected.
type Fault struct {
	// Kind names the fault and its target's role. Name also includes the node.
	Kind string `json:"sort"`
	Name string `json:"name"`
	// From and To are relative to the start of the run.
	From time.Duration `json:"from"`
	To   time.Duration `json:"to"`
	// LongestGap is the longest time without a write to a patient in use, during the fault and the recovery.
	LongestGap time.Duration `json:"longestGap"`
}

// RunWithFaults runs work while it injects a schedule of faults, until work returns or ctx is done. It returns the
// injected faults.
func (l *Lab) RunWithFaults(ctx context.Context, lanes [2][]PlannedFault, began time.Time, work func()) ([]Fault, error) {
	ctx, cancel := context.WithCancel(ctx)
	var working sync.WaitGroup
	working.Go(func() {
		defer cancel()
		work()
	})
	defer working.Wait()
	// The lanes run concurrently. Faults without an available target are skipped.
	var faults []Fault
	var mu sync.Mutex
	var running errgroup.Group
	for _, lane := range lanes {
		running.Go(func() error {
			for _, p := range lane {
				sort := p.fault.String()
				was, err := l.injectAndHeal(ctx, p.fault, p.after, p.hold, began)
				if err != nil {
					return err
				}
				if was != (span{}) {
					mu.Lock()
					faults = append(faults, Fault{Kind: sort, Name: p.fault.String(), From: was.from, To: was.to})
					mu.Unlock()
				}
			}
			return nil
		})
	}
	err := running.Wait()
	slices.SortFunc(faults, func(a, b Fault) int { return cmp.Compare(a.From, b.From) })
	return faults, err
}

// injectAndHeal injects a fault after a delay, holds it and heals it. It returns the fault's interval, which is zero if there
// was no target or ctx was done first.
func (l *Lab) injectAndHeal(ctx context.Context, f fault, after, hold time.Duration, began time.Time) (was span, err error) {
	if Sleep(ctx, after) != nil {
		return span{}, nil
	}
	was.from = time.Since(began)
	err = f.inject(ctx, l)
	if errors.Is(err, errNoTarget) {
		return span{}, nil
	}
	if err != nil {
		return span{}, fmt.Errorf("%v: %w", f, err)
	}
	l.injected.Add(1)
	_ = Sleep(ctx, hold) // cancellation only shortens the fault
	// Heal even if the run is over.
	if err := f.heal(context.WithoutCancel(ctx), l); err != nil {
		return span{}, fmt.Errorf("heal %v: %w", f, err)
	}
	was.to = time.Since(began)
	return was, nil
}
