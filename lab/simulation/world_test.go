package simulation

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"

	"vertebra/cluster"
	"vertebra/lab/labdisk"
	"vertebra/lab/simnet"
)

// world is a cluster in a bubble.
type world struct {
	ctx      context.Context
	plan     plan
	bus      *simnet.Bus
	net      *simnet.Network
	machines []*machine
	log      io.Writer  // of faults, findings and what the nodes log
	level    slog.Level // of the nodes' logs
	// healed is closed when the last fault is over and the cluster whole, or known not to be.
	healed chan struct{}
	// archive is the folder of backups, on the real disk.
	archive string

	mu       sync.Mutex
	findings []finding
	suffered map[string]int // faults by kind
	points   map[string]int // how often each fault point was reached
	traps    []*trap
	losses   []loss
	skews    []skew
	// asked is when faults asked for backups, in true time and by id.
	asked     map[string]time.Duration
	survivors []survivor
	// rushes is until when clients hurry; rush is closed and replaced when they begin to.
	rushes time.Duration
	rush   chan struct{}
}

// finding is something that must not be.
type finding struct {
	// Kind is a few words that are the same for all findings of one check.
	Kind, Detail string
}

func (f finding) String() string { return f.Kind + ": " + f.Detail }

// today is when simulations begin: clients make people up who were born and have moved before.
var today = time.Date(2027, 1, 4, 8, 0, 0, 0, time.UTC)

// stallsFor is how much real time a simulated second may take.
const stallsFor = time.Minute

// inWorld runs a function while the cluster of a plan runs.
func inWorld(t *testing.T, p plan, log io.Writer, test func(*world)) {
	t.Helper()
	dir := t.TempDir()
	cryptotest.SetGlobalRandom(t, p.Seed)
	var reached atomic.Int64 // simulated seconds
	over := make(chan struct{})
	defer close(over)
	go func() {
		for before := int64(-1); reached.Load() != before; {
			before = reached.Load()
			select {
			case <-time.After(stallsFor):
			case <-over:
				return
			}
		}
		debug.SetTraceback("all")
		panic("simulated time stands still: a goroutine spins, or waits for what is outside of the bubble")
	}()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(today)) // a bubble begins in 2000
		w := &world{ctx: t.Context(), plan: p, bus: simnet.NewBus(nil), log: log, healed: make(chan struct{}), suffered: map[string]int{}, rush: make(chan struct{})}
		w.archive, w.asked = filepath.Join(dir, "archive"), map[string]time.Duration{}
		w.points = newPointCounts(p)
		w.check(os.Mkdir(w.archive, 0o700))
		if *traced {
			w.bus, w.level = simnet.NewBus(log), slog.LevelDebug
		}
		go w.bus.Run()
		defer w.bus.Close()
		go func() {
			for w.passUnless(time.Second, w.bus.Done()) {
				reached.Add(1)
			}
		}()
		w.net = simnet.NewNetwork(w.bus, p.Seed)
		for number := 1; number <= p.Shape.Nodes; number++ {
			name := fmt.Sprint("n", number)
			m := &machine{
				world: w, number: number, name: name, host: w.net.Host(ipOf(number)), dir: filepath.Join(dir, name), clock: simnet.NewClock(),
				struck: make(chan struct{}, 1), settings: p.Shape.settings,
			}
			m.insert(labdisk.NewVolatile())
			w.machines = append(w.machines, m)
		}
		for _, m := range w.machines {
			for _, other := range w.others(m) {
				if p.Shape.centreOf(m.number) != p.Shape.centreOf(other.number) {
					m.host.To(other.host).Degrade(simnet.Conditions{Delay: p.Shape.Distance})
				}
			}
			m.on()
		}
		if err := w.await(time.Minute, (*cluster.Node).Ready); err != nil {
			w.giveUp("the cluster does not form: %v", err)
		}
		test(w)
		w.switchOff()
		time.Sleep(time.Minute) // memberlist's last probes end by themselves; what does not is a leak, and the bubble fails
	})
}

// switchOff ends the cluster: the world has no machines afterwards.
func (w *world) switchOff() {
	var closing sync.WaitGroup
	for _, m := range w.machines {
		closing.Go(m.off)
	}
	closing.Wait()
	w.machines = nil
}

// others are all machines but one.
func (w *world) others(m *machine) []*machine {
	return slices.DeleteFunc(slices.Clone(w.machines), func(other *machine) bool { return other == m })
}

// say writes a line into the log.
func (w *world) say(format string, arguments ...any) {
	_, _ = fmt.Fprintf(w.log, "%v %s\n", w.bus.Now(), fmt.Sprintf(format, arguments...))
}

// mostFindings of a kind are kept: the rest are seldom news.
const mostFindings = 5

// find notes what must not be.
func (w *world) find(kind, format string, arguments ...any) {
	f := finding{kind, fmt.Sprintf("at %v: ", w.bus.Now()) + fmt.Sprintf(format, arguments...)}
	w.mu.Lock()
	defer w.mu.Unlock()
	if before := len(w.findings); before < mostFindings || w.findings[before-mostFindings].Kind != kind {
		w.findings = append(w.findings, f)
		w.say("FINDING %v", f)
	}
}

// hasFailed reports whether there is a finding. More faults would only bury it.
func (w *world) hasFailed() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.findings) > 0
}

// count counts a fault that was carried out.
func (w *world) count(kind string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.suffered[kind]++
}

// check notes what the simulator itself could not do.
func (w *world) check(err error) {
	if err != nil {
		w.find("simulator", "%v", err)
	}
}

// giveUp ends the process with the stacks of all goroutines: a bubble cannot be left while its goroutines wait.
func (w *world) giveUp(format string, arguments ...any) {
	w.say(format, arguments...)
	debug.SetTraceback("all")
	panic(fmt.Sprintf(format, arguments...))
}

// nodeLog is the log of a machine's node.
type nodeLog struct{ *machine }

// nhsNumber matches the numbers of all people whom the simulator and the nodes make up.
var nhsNumber = regexp.MustCompile(`[^0-9a-f.]999[0-9]{7}[^0-9a-f]`)

// Write implements io.Writer for one line.
func (l nodeLog) Write(line []byte) (int, error) {
	if l.host.IsOff() {
		return len(line), nil
	}
	_, text, _ := bytes.Cut(bytes.TrimSpace(line), []byte(" ")) // without the time
	l.world.say("%s %s", l.name, text)
	if bytes.Contains(line, []byte("THE AUDIT LOG")) && !l.forgetful.Load() { // it lacks frames, or was changed
		l.world.find("audit log damaged", "%s: %s", l.name, text)
	}
	if bytes.Contains(line, []byte("999")) && nhsNumber.Match(line) {
		l.world.find("number in a log", "%s: %s", l.name, text)
	}
	return len(line), nil
}

// lookEvery is how often something is looked at that is waited for.
const lookEvery = 500 * time.Millisecond

// await returns when all nodes run and are as wanted, or an error when they are not after a time.
func (w *world) await(patience time.Duration, wanted func(*cluster.Node, context.Context) error) error {
	for limit := w.bus.Now() + patience; ; w.pass(lookEvery) {
		var err error
		for _, m := range w.machines {
			if err = m.ask(func(ctx context.Context, node *cluster.Node) error { return wanted(node, ctx) }); err != nil {
				err = fmt.Errorf("%s: %w", m.name, err)
				break
			}
		}
		if err == nil || w.bus.Now() > limit {
			return err
		}
	}
}

// errDown: the machine has no node that could be asked, or lost it before the answer was out.
var errDown = errors.New("it does not run")

// askPatience is how long a client waits for one answer.
const askPatience = 10 * time.Second

// ask calls the machine's node as its edge does, without a network in between.
func (m *machine) ask(call func(context.Context, *cluster.Node) error) error {
	node := m.running()
	if node == nil {
		return errDown
	}
	ctx, cancel := context.WithTimeout(m.world.ctx, askPatience)
	defer cancel()
	if err := call(ctx, node); m.running() == node {
		return err
	}
	return errDown
}

// isWell returns nil when a node knows of nothing that is missing or under way.
func isWell(node *cluster.Node, ctx context.Context) error {
	s, err := node.Status(ctx)
	if err == nil && !(s.Healthy && s.Settled) {
		err = fmt.Errorf("not all is well:\n%s", s.Text())
	}
	return err
}

// pass lets time go by. It pauses only in simulated time.
func (w *world) pass(d time.Duration) { time.Sleep(d) }

// passUnless lets time go by, and reports false if it ended early because a channel was closed.
func (w *world) passUnless(d time.Duration, over <-chan struct{}) bool {
	select {
	case <-time.After(d):
		return true
	case <-over:
		return false
	}
}
