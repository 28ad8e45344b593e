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

// world is a simulated cluster in a synctest bubble.
type world struct {
	ctx      context.Context
	plan     plan
	bus      *simnet.Bus
	net      *simnet.Network
	machines []*machine
	log      io.Writer  // receives faults, findings and the nodes' logs
	level    slog.Level // of the nodes' logs
	// healed is closed after the last fault, once the cluster is healthy or has run out of time.
	healed chan struct{}
	// archive is the backup directory, on the real disk.
	archive string
	store   archiveState
	// reverting is set during a revert that other faults may overlap, and awaitsRejoin once there has been one.
	reverting, awaitsRejoin atomic.Bool

	mu          sync.Mutex
	findings    []finding
	faultCounts map[string]int // faults by kind
	points      map[string]int // how often each fault point was reached
	traps       []*trap
	losses      []loss
	repeats     []loss // intervals whose audit entries a node may ship twice
	skews       []skew
	// asked maps the ids of backups that faults requested to the true time of the request.
	asked     map[string]time.Duration
	survivors []survivor
	// Clients speed up until the time [rushes]. The channel [rush] is closed and replaced when that begins.
	rushes time.Duration
	rush   chan struct{}
}

// finding is a violation of a guarantee.
type finding struct {
	// Kind names the check.
	Kind, Detail string
}

func (f finding) String() string { return f.Kind + ": " + f.Detail }

// today is when simulations begin. The dates in synthetic patients are earlier.
var today = time.Date(2027, 1, 4, 8, 0, 0, 0, time.UTC)

// stallsFor is how much real time a simulated second may take, unless the process is starved. See isStuck.
const stallsFor = time.Minute

// inWorld starts the plan's cluster, calls test, and stops the cluster.
func inWorld(t *testing.T, p plan, log io.Writer, test func(*world)) {
	t.Helper()
	dir := t.TempDir()
	cryptotest.SetGlobalRandom(t, p.Seed)
	var reached atomic.Int64 // simulated seconds
	over := make(chan struct{})
	defer close(over)
	// The first timer of a process takes a lock in package time. If the watchdog held that lock outside the bubble,
	// simulated time would run on while the bus waited for it. See countLocksAsWaits.
	watchdog := time.NewTicker(stallsFor)
	defer watchdog.Stop()
	go func() {
		before, cpuBefore := int64(-1), time.Duration(0)
		for {
			if now := reached.Load(); now != before {
				before, cpuBefore = now, cpuTime()
			} else if isStuck(cpuTime()-cpuBefore, otherBusyGoroutines()) {
				break
			}
			select {
			case <-watchdog.C:
			case <-over:
				return
			}
		}
		debug.SetTraceback("all")
		panic("simulated time stands still: a goroutine spins, or waits for what is outside of the bubble")
	}()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(today)) // a bubble begins in 2000
		w := &world{ctx: t.Context(), plan: p, bus: simnet.NewBus(nil), log: log, healed: make(chan struct{}), faultCounts: map[string]int{}, rush: make(chan struct{})}
		w.archive, w.asked = filepath.Join(dir, "archive"), map[string]time.Duration{}
		w.points = newPointCounts(p)
		w.check(os.Mkdir(w.archive, 0o700))
		if *traced {
			w.bus, w.level = simnet.NewBus(log), slog.LevelDebug
		}
		go w.bus.Run()
		defer w.bus.Close()
		go func() {
			for w.sleepUnless(time.Second, w.bus.Done()) {
				reached.Add(1)
			}
		}()
		w.net = simnet.NewNetwork(w.bus, p.Seed)
		for number := 1; number <= p.Shape.Nodes; number++ {
			name := fmt.Sprint("n", number)
			m := &machine{
				world: w, number: number, name: name, host: w.net.Host(ipOf(number)), dir: filepath.Join(dir, name), clock: simnet.NewClock(),
				faultLock: make(chan struct{}, 1), settings: p.Shape.settings,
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
			w.fatalf("the cluster does not form: %v", err)
		}
		test(w)
		w.switchOff()
		time.Sleep(time.Minute) // let memberlist's probes end; any goroutine left after that fails the test
	})
}

// switchOff stops all machines and removes them from the world.
func (w *world) switchOff() {
	var closing sync.WaitGroup
	for _, m := range w.machines {
		closing.Go(m.off)
	}
	closing.Wait()
	w.machines = nil
}

// others returns all machines except m.
func (w *world) others(m *machine) []*machine {
	return slices.DeleteFunc(slices.Clone(w.machines), func(other *machine) bool { return other == m })
}

// logf writes a line to the log.
func (w *world) logf(format string, arguments ...any) {
	_, _ = fmt.Fprintf(w.log, "%v %s\n", w.bus.Now(), fmt.Sprintf(format, arguments...))
}

// maxFindings limits consecutive findings of one kind.
const maxFindings = 5

// report records a finding.
func (w *world) report(kind, format string, arguments ...any) {
	f := finding{kind, fmt.Sprintf("at %v: ", w.bus.Now()) + fmt.Sprintf(format, arguments...)}
	w.mu.Lock()
	defer w.mu.Unlock()
	if before := len(w.findings); before < maxFindings || w.findings[before-maxFindings].Kind != kind {
		w.findings = append(w.findings, f)
		w.logf("FINDING %v", f)
	}
}

// hasFailed reports whether there is a finding. Further faults would only obscure it.
func (w *world) hasFailed() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.findings) > 0
}

// count counts an injected fault.
func (w *world) count(kind string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.faultCounts[kind]++
}

// check records an error of the simulator itself.
func (w *world) check(err error) {
	if err != nil {
		w.report("simulator", "%v", err)
	}
}

// fatalf panics with the stacks of all goroutines. A test cannot leave a bubble whose goroutines are blocked.
func (w *world) fatalf(format string, arguments ...any) {
	w.logf(format, arguments...)
	debug.SetTraceback("all")
	panic(fmt.Sprintf(format, arguments...))
}

// nodeLog is the log of a machine's node.
type nodeLog struct{ *machine }

// nhsNumber matches every synthetic NHS number.
var nhsNumber = regexp.MustCompile(`[^0-9a-f.]999[0-9]{7}[^0-9a-f]`)

// Write implements io.Writer for one line.
func (l nodeLog) Write(line []byte) (int, error) {
	if l.host.IsOff() {
		return len(line), nil
	}
	_, text, _ := bytes.Cut(bytes.TrimSpace(line), []byte(" ")) // without the time
	l.world.logf("%s %s", l.name, text)
	if bytes.Contains(line, []byte("THE AUDIT LOG")) && !l.wasRolledBack.Load() { // frames are missing or modified
		l.world.report("audit log damaged", "%s: %s", l.name, text)
	}
	if bytes.Contains(line, []byte("999")) && nhsNumber.Match(line) {
		l.world.report("number in a log", "%s: %s", l.name, text)
	}
	return len(line), nil
}

// pollInterval is the polling interval.
const pollInterval = 500 * time.Millisecond

// await waits until every node is running and wanted returns nil for it. On timeout it returns the last error.
func (w *world) await(patience time.Duration, wanted func(*cluster.Node, context.Context) error) error {
	for limit := w.bus.Now() + patience; ; w.sleep(pollInterval) {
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

// errDown means that the node was not running, or stopped before it responded.
var errDown = errors.New("it does not run")

// requestTimeout is the timeout of one request.
const requestTimeout = 10 * time.Second

// ask calls the machine's node directly, bypassing the network.
func (m *machine) ask(call func(context.Context, *cluster.Node) error) error {
	node := m.running()
	if node == nil {
		return errDown
	}
	ctx, cancel := context.WithTimeout(m.world.ctx, requestTimeout)
	defer cancel()
	err := call(ctx, node)
	if m.running() == node {
		return err
	}
	return errDown
}

// checkHealthy returns nil if the node reports a healthy cluster with no changes in progress.
func checkHealthy(node *cluster.Node, ctx context.Context) error {
	s, err := node.Status(ctx)
	if err == nil && !(s.Healthy && s.Settled) {
		err = fmt.Errorf("not all is well:\n%s", s.Text())
	}
	return err
}

// sleep sleeps. It pauses only in simulated time.
func (w *world) sleep(d time.Duration) { time.Sleep(d) }

// sleepUnless sleeps, and reports false if over was closed first.
func (w *world) sleepUnless(d time.Duration, over <-chan struct{}) bool {
	select {
	case <-time.After(d):
		return true
	case <-over:
		return false
	}
}
