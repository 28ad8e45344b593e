package clustertest

import (
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/lab/simnet"
)

// simulatedHosts maps each test that runs in simulated time to the *simnet.Host on which its nodes listen.
var simulatedHosts sync.Map

// Simulate runs a test in parallel with others, in simulated time. The nodes that it starts with StartCluster or
// NetworkConfig use a simulated network. Their files are on the real disk, whose operations take no simulated time.
//
// Simulated time advances only while every goroutine of the test is blocked, and a wait for a sync.Mutex does not
// count. So every loop must wait for something (see Pause), and no goroutine may hold a contended sync.Mutex while it
// waits. A test that breaks either rule hangs until the timeout of go test prints its goroutines.
func Simulate(t *testing.T, test func(*testing.T)) {
	t.Parallel()
	SimulateSerially(t, test)
}

// SimulateSerially is like [Simulate], but does not call t.Parallel.
func SimulateSerially(t *testing.T, test func(*testing.T)) {
	defer tolerateLeftovers(t)
	synctest.Test(t, func(t *testing.T) {
		bus := simnet.NewBus(nil)
		go bus.Run()
		simulatedHosts.Store(t, simnet.NewNetwork(bus, 1).Host("127.0.0.1"))
		t.Cleanup(func() { // runs after the nodes are closed
			time.Sleep(time.Minute) // the last probes of gossip time out
			bus.Close()
			simulatedHosts.Delete(t)
		})
		test(t)
	})
}

// tolerateLeftovers recovers from the panic with which synctest reports goroutines that outlive a test. Libraries leave
// some behind, depending on timing: Bleve does if an index is closed while its keys are rotated. Main still fails if
// a node is left running.
func tolerateLeftovers(t *testing.T) {
	problem := recover()
	if err, ok := problem.(error); ok && strings.Contains(err.Error(), "main bubble goroutine has exited") {
		t.Log("some goroutines outlived the test")
	} else if problem != nil {
		panic(problem)
	}
}

// RunSimulated runs a subtest with [Simulate].
func RunSimulated(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { Simulate(t, test) })
}

// SimulatedHost returns the host of a test that runs in simulated time, and nil for any other test.
func SimulatedHost(t testing.TB) *simnet.Host {
	found, _ := simulatedHosts.Load(t)
	host, _ := found.(*simnet.Host)
	return host
}

// Pause lets time pass. It pauses only in simulated time, and panics in any other test.
func Pause(t testing.TB, d time.Duration) {
	if SimulatedHost(t) == nil {
		panic(t.Name() + " runs in real time, so it must wait for a condition instead of pausing")
	}
	time.Sleep(d)
}

// ThinkTime pauses a client for a random time with the given mean. Without it a client would make a thousand requests
// in each simulated second that the test waits for something else.
func ThinkTime(t testing.TB, mean time.Duration) { Pause(t, 1+rand.N(2*mean)) }
