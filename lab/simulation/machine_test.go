package simulation

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/cluster"
	"vertebra/lab/diskfault"
	"vertebra/lab/labdisk"
	"vertebra/lab/simnet"
)

// machine is a simulated host. Its disk and clock outlive its node. Only the goroutine that holds [faultLock] may start
// it, stop it or change its settings.
type machine struct {
	world     *world
	number    int // from 1
	name      string
	host      *simnet.Host
	dir       string // on the real disk, this holds only the search index
	clock     *simnet.Clock
	hostClock hostClock
	faultLock chan struct{} // a lock, held by the active fault
	settings
	// clockServers take the place of hostClock if the plan gives the machine some.
	clockServers clockServers
	// joins keeps the node from bootstrapping a cluster.
	joins bool

	disk       *labdisk.Volatile
	faultyDisk *labdisk.Disk // disk, with faults injected
	// lastOutage is the latest interval in which the disk completed no sync. The world's lock guards it.
	lastOutage diskOutage
	// shippedTo is a simulated time before which the node has shipped all of its audit entries.
	shippedTo atomic.Int64
	// If set, onSync is called at the start of each sync.
	onSync atomic.Pointer[func()]
	// damaged is set once a file has been corrupted. The node may then exit, to repair itself on restart.
	damaged atomic.Bool
	// rolledBack is the identity on a disk that has been rolled back, until the node has started with another.
	// wasRolledBack stays set.
	rolledBack    atomic.Pointer[string]
	wasRolledBack atomic.Bool
	// isClone is set for a copy of a running machine, and barred once its node has found that out.
	isClone bool
	barred  atomic.Bool
	life    *life // nil while it is off

	// mu is held for reading during direct access to the node's stores, to keep them from being closed.
	mu   sync.RWMutex
	node atomic.Pointer[cluster.Node] // nil while none runs
	// slowCopies stalls the snapshots that the node requests.
	slowCopies atomic.Bool
}

// settings are a node's startup options.
type settings struct {
	ElectionTimeout time.Duration
	// ReadLeases is that of cluster.Config.
	ReadLeases bool
	// Knows is the newest cluster version that the node supports; 0 means the current one.
	Knows int
}

// drawLeases enables read leases with a probability of 80%.
func (s *settings) drawLeases(d *rand.Rand) { s.ReadLeases = d.IntN(5) < 4 }

// life is one period between starting and stopping a machine.
type life struct {
	end  context.CancelFunc
	done chan struct{}
}

// fsyncTakes is how long a healthy disk needs for a sync.
const fsyncTakes = time.Millisecond

func ipOf(number int) string { return fmt.Sprint("127.0.0.", number) }

// address returns the address of one of the machine's ports.
func (m *machine) address(port int) string { return fmt.Sprint(m.host.IP(), ":", port) }

// insert gives the machine a disk.
func (m *machine) insert(disk *labdisk.Volatile) {
	m.disk = disk
	m.faultyDisk = labdisk.New(disk, func(d time.Duration) {
		if reported := m.onSync.Load(); reported != nil {
			(*reported)()
		}
		m.world.bus.Pause(d, uint64(m.number), m.name, "sync")
	})
	m.breakDisk(diskfault.Faults{})
}

// breakDisk replaces the disk's faults.
func (m *machine) breakDisk(f diskfault.Faults) {
	if locksAreWaits {
		f.FsyncDelay += diskfault.Duration(fsyncTakes)
	}
	m.noteSyncs(!f.Hangs && f.WriteError == "")
	m.world.check(m.faultyDisk.Set(f))
}

// running returns the machine's node, or nil if it is stopped or has no power.
func (m *machine) running() *cluster.Node {
	if m.host.IsOff() {
		return nil
	}
	return m.node.Load()
}

// on starts the machine. Like a supervisor, it restarts a node that exits.
func (m *machine) on() {
	ctx, end := context.WithCancel(context.Background())
	l := &life{end: end, done: make(chan struct{})}
	m.life = l
	m.host.Forget()
	m.host.SetOff(false)
	go func() {
		defer close(l.done)
		for ctx.Err() == nil {
			why := m.run(ctx)
			if ctx.Err() != nil || m.host.IsOff() {
				return
			}
			m.world.logf("%s ended by itself: %v", m.name, why)
			if !m.mayEndWith(why) {
				m.world.report("node ended", "%s: %v", m.name, why)
			}
			m.world.sleepUnless(time.Second, ctx.Done())
		}
	}()
}

// closesWithin is how long a node with a healthy disk may take to stop.
const closesWithin = 2 * time.Minute

// off stops the node gracefully.
func (m *machine) off() {
	m.life.end()
	if m.world.sleepUnless(closesWithin, m.life.done) {
		m.world.fatalf("%s does not close", m.name)
	}
	m.life = nil
}

// losePower stops the node abruptly. Each unsynced piece of data survives with the given probability. If only the
// process is killed, its connections are also reset. losePower returns when the node's goroutines have ended; until
// then they have neither network nor disk, and so no effect.
func (m *machine) losePower(unsyncedPercent int, seed uint64, killed bool) {
	index, kept := m.indexPath(), m.dir+".off"
	lost := make(chan error, 1)
	var disk *labdisk.Volatile
	m.world.bus.After(0, 0, m.name, "loses power", func() {
		var err error
		disk, err = m.disk.AfterCrash(unsyncedPercent, seed)
		err = errors.Join(err, os.RemoveAll(kept), m.copyIndex(kept))
		if killed {
			m.host.Reset()
		}
		m.host.SetOff(true)
		lost <- err
	})
	m.world.check(<-lost)
	if unsyncedPercent < 100 {
		m.world.noteLoss(m, m.unsyncedFor())
	}
	if node := m.node.Load(); node != nil {
		node.Host().Background.End() // without transferring leadership
	}
	m.breakDisk(diskfault.Faults{})
	m.off()
	m.insert(disk)
	m.world.check(os.RemoveAll(index))
	if _, missing := os.Stat(kept); missing == nil { // a node that was just starting has no index
		m.world.check(os.Rename(kept, index))
	}
}

// copyIndex copies the search index, if any. All other goroutines must be blocked.
func (m *machine) copyIndex(to string) error {
	if _, missing := os.Stat(m.indexPath()); missing != nil {
		return nil
	}
	return os.CopyFS(to, os.DirFS(m.indexPath()))
}

func (m *machine) indexPath() string { return filepath.Join(m.dir, "index") }
