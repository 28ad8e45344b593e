package faults

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	measured "vertebra/bench/outcome"
	"vertebra/lab/wan"
)

// FaultSpec is a fault that the user schedules during a benchmark. Times are relative to the start of the schedule.
type FaultSpec struct {
	// What is kill, pause, stutter or slow-disk, or a fault of links: cut, flap, detour or lossy.
	What string
	// Target is the target: "leader" (the node that leads most shards), "follower" (fewest) or a node ID. A fault of links
	// may also name a data centre, or the link between two, as in "dc1-dc2".
	Target string `json:"Whom"`
	// The fault starts at At and is healed after For. Healing restarts a killed node.
	At, For time.Duration
}

// ErrFaultSpec is returned for an invalid fault specification.
var ErrFaultSpec = errors.New("faults: a fault is kill, pause, stutter, slow-disk, cut, flap, detour or lossy, " +
	"of leader, follower, a node or a data centre, as in kill:leader:30s:5s")

// ParseFaultSpec parses "kind:target:start:duration", such as "cut:dc3:40s:15s".
func ParseFaultSpec(text string) (b FaultSpec, err error) {
	parts := strings.Split(text, ":")
	kinds := []string{"kill", "pause", "stutter", "slow-disk", "cut", "flap", "detour", "lossy"}
	if len(parts) != 4 || parts[1] == "" || !slices.Contains(kinds, parts[0]) {
		return b, fmt.Errorf("%w: %q", ErrFaultSpec, text)
	}
	at, badAt := time.ParseDuration(parts[2])
	lasts, badFor := time.ParseDuration(parts[3])
	if badAt != nil || badFor != nil || at < 0 || lasts <= 0 {
		return b, fmt.Errorf("%w: %q", ErrFaultSpec, text)
	}
	return FaultSpec{What: parts[0], Target: parts[1], At: at, For: lasts}, nil
}

// String formats b as ParseFaultSpec expects it.
func (b FaultSpec) String() string { return fmt.Sprintf("%s:%s:%v:%v", b.What, b.Target, b.At, b.For) }

// slowFsync is how long each fsync of a slow disk takes.
const slowFsync = 200 * time.Millisecond

// fault returns the fault that implements b.
func (b FaultSpec) fault(l *Lab) fault {
	who := faultTarget{role: anyNode}
	switch b.Target {
	case "leader":
		who.role = leader
	case "follower":
		who.role = follower
	default:
		who.only = b.Target
	}
	centre, _ := l.linksOf(b.Target)
	onLinks := func(name string, begin linkFault) fault {
		if centre == "" {
			return badLinks(who, name, begin)
		}
		return &centreFault{name: name, target: b.Target, begin: begin}
	}
	switch b.What {
	case "kill":
		return kill(who)
	case "pause":
		return pause(who)
	case "stutter":
		return stutter(who)
	case "slow-disk":
		return slowDisk(who, slowFsync)
	case "flap":
		return onLinks(b.What, flap)
	case "detour":
		return onLinks(b.What, degrade(detourDelay, 0))
	case "lossy":
		return onLinks(b.What, degrade(0, lossyShare))
	}
	if centre != "" {
		return onLinks("cut off", stall)
	}
	return cut(who, wan.Stall, bothWays)
}

// InjectFault injects one fault, whose schedule starts now, and heals it before it returns.
func (l *Lab) InjectFault(ctx context.Context, b FaultSpec) error {
	_, err := l.injectAndHeal(ctx, b.fault(l), b.At, b.For, time.Now())
	return err
}

// InjectFaults injects a schedule of faults that starts at began, and heals them all before it returns. If ctx is done, they
// are healed at once. A fault without an available target is skipped and has no mark.
func (c *Cluster) InjectFaults(ctx context.Context, schedule []FaultSpec, began time.Time) (marks []measured.FaultMarker, err error) {
	var mu sync.Mutex
	var going errgroup.Group
	for _, b := range schedule {
		going.Go(func() error {
			f := b.fault(c.lab)
			was, err := c.lab.injectAndHeal(ctx, f, time.Until(began.Add(b.At)), b.For, began)
			if err != nil || was == (span{}) {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			words := strings.Fields(f.String()) // the last is the node, or the data centre
			marks = append(marks, measured.FaultMarker{At: was.from.Seconds(), Until: was.to.Seconds(), What: b.What, Where: words[len(words)-1], Text: f.String()})
			return nil
		})
	}
	err = going.Wait()
	slices.SortFunc(marks, func(a, b measured.FaultMarker) int { return cmp.Compare(a.At, b.At) })
	return marks, err
}
