package simulation

import (
	"slices"
	"sync"
	"testing"
	"time"

	"vertebra/cluster/faultpoint"
	"vertebra/lab/simnet"
)

// trap waits for any node to reach a fault point.
type trap struct {
	point faultpoint.Point
	// stall is how long the goroutine that reaches the point is held there.
	stall  time.Duration
	sprung chan *machine
}

// trapTimeout is how long a trap waits for its point.
const trapTimeout = 20 * time.Second

// pointsByKind returns the fault points of the operation that each kind of fault starts.
func pointsByKind() map[string][]faultpoint.Point {
	return map[string][]faultpoint.Point{
		shardSplit: faultpoint.InSplit(), shardMerge: faultpoint.InMerge(), backupAsked: faultpoint.InBackup(),
	}
}

// addPoints gives half of a plan's splits, merges and backups a point at which they are disrupted.
func addPoints(p plan) {
	d, points := newRand(p.Seed, "points"), pointsByKind()
	for i, f := range p.Faults {
		if len(points[f.Kind]) > 0 && d.IntN(2) == 0 {
			p.Faults[i].Point, p.Faults[i].Lasts = oneOf(d, points[f.Kind]...), upTo(d, 8*time.Second).Round(time.Millisecond)
		}
	}
}

// newPointCounts returns a zero count for each point that a plan can reach, so that reports show the unreached ones.
func newPointCounts(p plan) map[string]int {
	var points []faultpoint.Point
	if p.Shape.Backups {
		points = slices.Concat(faultpoint.InBackup(), faultpoint.InRestore(), faultpoint.InRecovery())
	}
	for _, f := range p.Faults {
		points = append(points, pointsByKind()[f.Kind]...)
	}
	counts := map[string]int{}
	for _, point := range points {
		counts[string(point)] = 0
	}
	return counts
}

func (w *world) countPoint(point faultpoint.Point) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.points[string(point)]++
}

// takeTrap removes and returns the first trap that matches, or nil.
func (w *world) takeTrap(matches func(*trap) bool) *trap {
	w.mu.Lock()
	defer w.mu.Unlock()
	i := slices.IndexFunc(w.traps, matches)
	if i < 0 {
		return nil
	}
	t := w.traps[i]
	w.traps = slices.Delete(w.traps, i, i+1)
	return t
}

// reachPoint is the fault-point hook of the machine's node.
func (m *machine) reachPoint(point faultpoint.Point) {
	if m.host.IsOff() {
		return
	}
	m.world.countPoint(point)
	if t := m.world.takeTrap(func(t *trap) bool { return t.point == point }); t != nil {
		t.sprung <- m
		if locksAreWaits { // otherwise time would stop if the goroutine holds a contended mutex
			m.world.sleep(t.stall)
		}
	}
}

// inject injects a fault of the given kind. If the fault has a Point, it then disrupts the first node that gets there.
func (b injection) inject(kind faultKind) bool {
	if b.Point == "" {
		return kind.run(b)
	}
	effect := oneOf(b.rng, "power", "power", "power of all", "cut off", "stall")
	t := &trap{point: b.Point, stall: time.Millisecond, sprung: make(chan *machine, 1)}
	if effect == "stall" || effect == "cut off" && b.rng.IntN(2) == 0 {
		t.stall = b.Lasts // a leader that is cut off meanwhile continues as a deposed one
	}
	b.w.mu.Lock()
	b.w.traps = append(b.w.traps, t)
	b.w.mu.Unlock()
	defer b.w.takeTrap(func(other *trap) bool { return other == t })

	// The point may be reached before the operator's request returns.
	var watching sync.WaitGroup
	defer watching.Wait()
	rejected := make(chan struct{})
	watching.Go(func() {
		select {
		case m := <-t.sprung:
			b.w.logf("FAULT %s %s at %q", effect, m.name, b.Point)
			if b.disrupt(m, effect) {
				b.w.count("at " + string(b.Point))
			}
		case <-rejected:
		case <-time.After(trapTimeout):
		}
	})
	started := kind.run(b)
	if !started {
		close(rejected)
	}
	return started
}

// disrupt applies an effect to the machine that reached a point, and reports whether it could. A machine that another
// fault controls keeps its power.
func (b injection) disrupt(reached *machine, effect string) (applied bool) {
	victims := []*machine{reached}
	switch effect {
	case "stall":
		return locksAreWaits && b.hold()
	case "cut off":
		b.m = reached
		return b.hold(b.degradeLinks(b.w.others(reached), true, true, simnet.Conditions{Cut: true}))
	case "power of all":
		victims = b.w.machines
	}
	var all sync.WaitGroup
	for _, m := range victims {
		if m != b.m {
			select {
			case m.faultLock <- struct{}{}:
				defer func() { <-m.faultLock }()
			default:
				continue
			}
		}
		each := b
		each.m, each.rng, applied = m, newRand(b.Seed, m.name), true
		all.Go(func() { each.losePower() })
	}
	all.Wait()
	return applied
}

func TestPlansCoverEveryPointAndBackupFault(t *testing.T) {
	planned := map[string]bool{}
	for seed := range uint64(50) {
		for _, f := range (planOptions{lasts: 5 * time.Minute, storms: true, splits: true, backups: true}).draw(seed).Faults {
			planned[f.Kind], planned[f.Kind+string(f.Point)] = true, true
		}
	}
	for kind, points := range pointsByKind() {
		for _, point := range points {
			if !planned[kind+string(point)] {
				t.Errorf("no plan disrupts %q at %q", kind, point)
			}
		}
	}
	for _, kind := range slices.Concat(backupFaults(), archiveFaults()) {
		if !planned[kind.name] {
			t.Errorf("no plan has the fault %q", kind.name)
		}
	}
}
