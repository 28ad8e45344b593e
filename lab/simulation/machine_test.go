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
	"vertebra/lab/labdisk"
	"vertebra/lab/simnet"
)

// machine is one of the cluster. Its disk and its clock outlive its node. One goroutine at a time switches it on and off,
// and changes its settings: the one that holds struck.
type machine struct {
	world  *world
	number int // from 1
	name   string
	host   *simnet.Host
	dir    string // the search index is there on the real disk
	clock  *simnet.Clock
	struck chan struct{} // holds one while a fault has the machine
	settings
	// joins: its node founds no cluster.
	joins bool

	disk *labdisk.Volatile
	bad  *labdisk.Disk // the same with its faults
	// onSync is called at the start of each sync; may be nil.
	onSync atomic.Pointer[func()]
	// damaged: a file has had a wrong byte, and a node that notices one ends, to repair itself at its next start.
	damaged atomic.Bool
	// forgetful: its disk has gone back to an older copy.
	forgetful atomic.Bool
	life      *life // nil while it is off

	// mu is held for reading by whatever looks into the node's stores, which are closed only afterwards.
	mu   sync.RWMutex
	node atomic.Pointer[cluster.Node] // nil while none runs
}

// settings are what a node is started with.
type settings struct {
	ElectionTimeout time.Duration
	// ReadLeases and AutoLeases are those of cluster.Config.
	ReadLeases bool
	AutoLeases bool `json:",omitempty"`
	// Knows is the newest cluster version of its build; 0 is this build's.
	Knows int
}

// drawLeases has two nodes in five always take read leases, two decide by themselves, and one take none.
func (s *settings) drawLeases(d *rand.Rand) {
	mode := d.IntN(5)
	s.ReadLeases, s.AutoLeases = mode < 2, mode == 2 || mode == 3
}

// life is the time from when a machine is switched on until it is switched off.
type life struct {
	end  context.CancelFunc
	done chan struct{}
}

// fsyncTakes is how long a healthy disk needs for a sync.
const fsyncTakes = time.Millisecond

func ipOf(number int) string { return fmt.Sprint("127.0.0.", number) }

// address is that of a port of the machine.
func (m *machine) address(port int) string { return fmt.Sprint(m.host.IP(), ":", port) }

// insert gives the machine a disk.
func (m *machine) insert(disk *labdisk.Volatile) {
	m.disk = disk
	m.bad = labdisk.New(disk, func(d time.Duration) {
		if told := m.onSync.Load(); told != nil {
			(*told)()
		}
		m.world.bus.Pause(d, uint64(m.number), m.name, "sync")
	})
	m.breakDisk(labdisk.Faults{})
}

// breakDisk gives the disk these faults and no others.
func (m *machine) breakDisk(f labdisk.Faults) {
	if locksAreWaits {
		f.FsyncDelay += labdisk.Duration(fsyncTakes)
	}
	m.world.check(m.bad.Set(f))
}

// running returns the machine's node, nil while it has none or no power.
func (m *machine) running() *cluster.Node {
	if m.host.IsOff() {
		return nil
	}
	return m.node.Load()
}

// on switches the machine on. A node that ends by itself is started again, as a supervisor does.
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
			m.world.say("%s ended by itself: %v", m.name, why)
			if !errors.Is(why, cluster.ErrDamaged) || !m.damaged.Load() {
				m.world.find("node ended", "%s: %v", m.name, why)
			}
			m.world.passUnless(time.Second, ctx.Done())
		}
	}()
}

// closesWithin is how long a node with a sound disk may take to end.
const closesWithin = 2 * time.Minute

// off ends the node in order.
func (m *machine) off() {
	m.life.end()
	if m.world.passUnless(closesWithin, m.life.done) {
		m.world.giveUp("%s does not close", m.name)
	}
	m.life = nil
}

// losePower ends the node at once. Of what was not synced each piece is on the disk with a probability. If only the process
// is killed, all of it is, and its connections are reset. It returns when what is left of the node in this process has
// ended, which has no effect: it has neither a network nor a disk.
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
		m.world.noteLoss(m, unsyncedFor)
	}
	if node := m.node.Load(); node != nil {
		node.Stop() // it hands nothing over
	}
	m.breakDisk(labdisk.Faults{})
	m.off()
	m.insert(disk)
	m.world.check(os.RemoveAll(index))
	if _, missing := os.Stat(kept); missing == nil { // else the node had just begun to start
		m.world.check(os.Rename(kept, index))
	}
}

// copyIndex copies the search index, if there is one, while all other goroutines wait.
func (m *machine) copyIndex(to string) error {
	if _, missing := os.Stat(m.indexPath()); missing != nil {
		return nil
	}
	return os.CopyFS(to, os.DirFS(m.indexPath()))
}

func (m *machine) indexPath() string { return filepath.Join(m.dir, "index") }
