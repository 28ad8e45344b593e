package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard/outside"
	"vertebra/storage/record"
)

// hypervisor is the host of a node's virtual machine.
type hypervisor struct {
	ahead, readings atomic.Int64
	fails           atomic.Bool
}

func (h *hypervisor) machine() cluster.Machine {
	return cluster.Machine{Virtual: true, Outside: outside.Device(func() (time.Time, error) {
		h.readings.Add(1)
		if h.fails.Load() {
			return time.Time{}, errors.New("no clock")
		}
		return time.Now().Add(time.Duration(h.ahead.Load())), nil
	})}
}

// kernel gives each machine a range of marks.
type kernel struct{ machine, node uint64 }

func (k kernel) Mark() uint64          { return 10*k.machine + k.node }
func (k kernel) Runs(mark uint64) bool { return mark/10 == k.machine }

// onMachines puts the nodes on virtual machines without a host clock. machines has a digit for each node.
func onMachines(machines string) func(*cluster.Config) {
	return func(c *cluster.Config) {
		node := c.NodeID[1] - '1'
		c.Machine = cluster.Machine{Virtual: true, Kernel: kernel{uint64(machines[node] - '0'), uint64(node)}}
	}
}

func onThird(m cluster.Machine) func(*cluster.Config) {
	return func(c *cluster.Config) {
		if c.NodeID == "n3" {
			c.Machine = m
		}
	}
}

// expectNoStaleRead reads a changed subject at n3 in every way. The node is cut off, so it must fail.
func (c *cutHolder) expectNoStaleRead(subject record.Subject) {
	c.t.Helper()
	query, err := ParseQuery(fmt.Appendf(nil, "10 %d old", FieldName))
	NoError(c.t, err)
	for _, f := range []base.Freshness{{}, {Level: base.Bounded, MaxAge: 2 * time.Second}} {
		ctx, cancel := context.WithTimeout(c.t.Context(), time.Millisecond)
		if view, err := c.nodes[2].View(ctx, subject, f); err == nil {
			view.Close()
			c.t.Errorf("%+v: a read is served from before the pause", f)
		}
		cancel()
		ctx, cancel = context.WithTimeout(c.t.Context(), time.Millisecond)
		if _, err := c.nodes[2].Search(ctx, query, f); err == nil {
			c.t.Errorf("%+v: a search is served from before the pause", f)
		}
		cancel()
	}
}

func TestNoReadIsStaleAfterAPause(t *testing.T) {
	for name, meanwhile := range map[string]func(*hypervisor){
		"a host clock":          func(*hypervisor) {},
		"a host that is behind": func(h *hypervisor) { h.ahead.Store(int64(-time.Minute)) },
		"a host clock fails":    func(h *hypervisor) { h.fails.Store(true) },
		"no host clock":         nil,
	} {
		RunSimulated(t, name, func(t *testing.T) {
			var host hypervisor
			machines := onThird(host.machine())
			if meanwhile == nil {
				machines = onMachines("112")
			}
			c := startCutHolder(t, 3, machines)
			for range 2 { // the first read asks for leases
				Find(t, c.nodes[2], FieldName, "nobody", 1)
				Pause(t, time.Second)
			}
			if leased := c.replica(2).Lease.IsValid(); leased != (meanwhile != nil) {
				t.Fatalf("n3 has a lease: %v", leased)
			}
			t.Cleanup(c.Isolate(2))
			resume := c.clocks[2].Stop()
			Update(t, c.nodes[0], c.subjects[0], record.RequestID{}, Put(c.subjects[0], "new", "york"))
			Pause(t, 3*time.Second)
			if meanwhile != nil {
				meanwhile(&host)
			}
			resume()
			c.expectNoStaleRead(c.subjects[0])
			if meanwhile == nil { // the node's own look-ups do not depend on a leader
				Get(t, c.nodes[2], c.subjects[1], base.Recent(2*time.Second))
			}
		})
	}
}

func TestARequestReadsTheHostClockOnce(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		var host hypervisor
		c := startCutHolder(t, 3, onThird(host.machine()))
		c.renew(2)
		bounded := base.Freshness{Level: base.Bounded, MaxAge: time.Minute}
		for name, read := range map[string]func(){
			"a read":                 func() { Get(t, c.nodes[2], c.subjects[0], base.Freshness{}) },
			"a bounded read":         func() { Get(t, c.nodes[2], c.subjects[0], bounded) },
			"a search of all shards": func() { Find(t, c.nodes[2], FieldName, "old", 10) },
		} {
			before, began := host.readings.Load(), time.Now()
			read()
			if readings := host.readings.Load() - before; readings != 1 || time.Since(began) > 0 {
				t.Errorf("%s read the host's clock %d times, and took %v", name, readings, time.Since(began))
			}
		}
	})
}

// expectLocal checks which nodes hold leases, serve bounded reads alone, and are named by the status.
func (c *cutHolder) expectLocal(local string) {
	c.t.Helper()
	for range 2 {
		for _, n := range c.nodes {
			Find(c.t, n, FieldName, "nobody", 1)
		}
		Pause(c.t, time.Second)
	}
	status, err := c.nodes[0].Status(c.t.Context())
	NoError(c.t, err)
	if !status.Healthy {
		c.t.Errorf("the cluster is not healthy:\n%s", status.Text())
	}
	holders := 0
	for i, n := range c.nodes {
		id := n.Config().NodeID
		want := strings.Contains(local, id)
		named := false
		for _, p := range status.Problems {
			named = named || p.Kind == placement.KindReadsNotLocal && p.Node == id
		}
		if leased := c.replica(i).Lease.IsValid(); leased != want || named == want {
			c.t.Errorf("%s has a lease: %v\n%s", id, leased, status.Text())
		}
		view, err := n.View(c.t.Context(), c.subjects[0], base.Freshness{Level: base.Bounded, MaxAge: time.Minute})
		NoError(c.t, err)
		if confirmed := view.Age() == 0; confirmed == want {
			c.t.Errorf("a bounded read at %s has the age %v", id, view.Age())
		}
		view.Close()
		if want && i > 0 {
			holders++
		}
	}
	if got := c.replica(0).AsLeader.Gate.Count(); got != holders {
		c.t.Errorf("writes wait for %d holders, want %d", got, holders)
	}
}

func TestReadsAreLocalWhereAPauseWouldBeNoticed(t *testing.T) {
	for name, test := range map[string]struct {
		machines func(*cluster.Config)
		local    string
	}{
		"one machine":    {onMachines("111"), "n1 n2 n3"},
		"two machines":   {onMachines("112"), "n1 n2"},
		"three machines": {onMachines("123"), ""},
		// The others do not say which kernel they run on.
		"unknown machines":  {onThird(cluster.Machine{Virtual: true, Kernel: kernel{0, 1}}), "n1 n2"},
		"clocks that count": {onThird(cluster.Machine{Virtual: true, CountsPauses: true}), "n1 n2 n3"},
	} {
		RunSimulated(t, name, func(t *testing.T) { startCutHolder(t, 3, test.machines).expectLocal(test.local) })
	}
}

func TestReadsAreNotLocalWhileTheHostClockFails(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		var host hypervisor
		c := startCutHolder(t, 3, onThird(host.machine()))
		host.fails.Store(true)
		c.expectLocal("n1 n2")
		host.fails.Store(false)
		c.expectLocal("n1 n2 n3")
	})
}

func TestANodeDistrustsItsLookUpsAfterAPause(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		var host hypervisor
		c := startCutHolder(t, 3, onThird(host.machine()))
		n := c.nodes[2]
		expect := func(when string, mark base.PauseMark, want bool) {
			t.Helper()
			if got := n.PausedSince(t.Context(), mark); got != want {
				t.Errorf("%s: paused = %v", when, got)
			}
		}
		Pause(t, 3*time.Second)
		expect("without a pause", n.MarkPauses(), false)

		// A pause leaves the machine's clocks behind the host's.
		heal := c.Isolate(2)
		host.ahead.Add(int64(10 * time.Second))
		expect("as the machine resumes", n.MarkPauses(), true)
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if view, err := n.View(ctx, record.ControlPrefix, base.Recent(time.Second)); err == nil {
			view.Close()
			t.Error("a look-up is served from before the pause")
		}
		heal()
		Pause(t, 1900*time.Millisecond)
		expect("while caches may be older than the pause", n.MarkPauses(), true)
		Pause(t, 200*time.Millisecond)
		expect("once they have expired", n.MarkPauses(), false)

		for range 8 {
			host.ahead.Add(int64(60 * time.Millisecond))
			Pause(t, 125*time.Millisecond)
		}
		expect("after many short pauses", n.MarkPauses(), true)
		Pause(t, 3*time.Second)
		host.fails.Store(true)
		expect("without the host's clock", n.MarkPauses(), true)
	})
}

func TestANodeWithoutAnOutsideClockSuspectsAPause(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		c := startCutHolder(t, 3, onMachines("112"))
		Pause(t, time.Second)
		for i, want := range []bool{false, false, true} { // the control group cannot continue without the first machine
			if mark := c.nodes[i].MarkPauses(); mark.Suspected != want || mark.Watched || (mark.Index != 0) != want {
				t.Errorf("n%d has the mark %+v", i+1, mark)
			}
		}
	})
}

func TestAViewCanDoWithoutALeader(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		c := startCutHolder(t, 3, nil)
		view := func() (age, took time.Duration) {
			began := time.Now()
			v, err := c.nodes[2].View(t.Context(), record.ControlPrefix, base.Freshness{UnlessLeaderless: true})
			NoError(t, err)
			defer v.Close()
			return v.Age(), time.Since(began)
		}
		heal := c.Isolate(2)
		Pause(t, time.Second)
		if age, _ := view(); age != base.AgeUnknown {
			t.Errorf("without a leader, the view has the age %v", age)
		}
		Pause(t, 3*time.Second)
		if _, took := view(); took > 0 {
			t.Errorf("a later view took %v", took)
		}
		heal()
		Pause(t, 5*time.Second)
		if age, _ := view(); age != 0 {
			t.Errorf("with a leader, the view has the age %v", age)
		}
	})
}
