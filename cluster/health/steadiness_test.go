package health

import (
	"fmt"
	"testing"
	"time"

	"vertebra/cluster/placement"
	"vertebra/cluster/shard/leasepolicy"
	"vertebra/consensus/transport"
)

// observer is a node in data centre a. Each of its peers is named after its own.
type observer struct {
	*Steadiness
	second int
}

// fault changes the observation of a healthy peer in a given second.
type fault func(second int, o *Observation)

type faults = map[string]fault

// watch runs some rounds, and returns the last verdicts.
func (w *observer) watch(seconds int, sick faults) string {
	verdicts := map[string]placement.Symptom{}
	for range seconds {
		w.second++
		var observed []Observation
		for _, name := range []string{"a", "b", "c"} {
			o := Observation{
				Server: placement.Server{Node: name}, DataCentre: name, RoundTrip: 40 * time.Millisecond,
				Link: transport.LinkCounts{Pings: 4, Writes: 10}, Acks: leasepolicy.Acks{Timed: 10},
			}
			if change := sick[name]; change != nil {
				change(w.second, &o)
			}
			observed = append(observed, o)
		}
		clear(verdicts)
		for server, symptom := range w.Judge(time.Unix(int64(w.second), 0), observed) {
			verdicts[server.Node] = symptom
		}
	}
	return fmt.Sprint(verdicts)[len("map"):]
}

// every returns a fault that makes the changes once in each period.
func every(period int, changes ...func(*Observation)) fault {
	return func(second int, o *Observation) {
		for _, change := range changes {
			if second%period == 0 {
				change(o)
			}
		}
	}
}

func reconnects(o *Observation) { o.Link.Connections = 1 }

func TestOnlyTheCulpritIsUnsteady(t *testing.T) {
	pauses := func(o *Observation) { o.Link.Silences = 1 }
	latePing := func(o *Observation) { o.Link.LatePings = 1 }
	lateAcks := func(o *Observation) { o.Acks.Late = 6 }
	overdueAck := func(o *Observation) { o.Acks.Overdue = 1 }
	slowDisk := func(o *Observation) { o.SlowDisk = true }
	busy := func(o *Observation) { o.Busy = true }
	starting := func(o *Observation) { o.Starting = true }
	down := func(o *Observation) { o.RoundTrip = 0 }
	heavyTraffic := func(o *Observation) { o.Link.Bytes = 2 << 20 }
	restarts := func(second int, o *Observation) {
		o.Started = time.Unix(int64(second/15), 0)
		every(15, reconnects)(second, o)
	}
	for name, c := range map[string]struct {
		sick faults
		want string
	}{
		"flapping":                   {faults{"b": every(15, reconnects)}, "[b:intermittent]"},
		"flapping under load":        {faults{"b": every(15, reconnects, busy)}, "[b:intermittent]"},
		"the observer's own backlog": {faults{"b": every(5, reconnects, starting)}, "[]"},
		"one outage":                 {faults{"b": every(50, reconnects)}, "[]"},
		"restarts":                   {faults{"b": restarts}, "[]"},
		"pauses":                     {faults{"b": every(5, pauses, latePing)}, "[b:pausing]"},
		"a neighbour pauses":         {faults{"a": every(5, pauses)}, "[a:pausing]"},
		"rare pauses":                {faults{"b": every(20, pauses)}, "[]"},
		"loss":                       {faults{"b": every(1, latePing)}, "[b:lossy]"},
		"slight loss":                {faults{"b": every(8, latePing)}, "[]"},
		"slight loss on a busy link": {faults{"b": every(1, latePing, heavyTraffic)}, "[]"},
		"jitter beside a busy link":  {faults{"b": every(1, latePing), "c": every(1, latePing, heavyTraffic)}, "[]"},
		"jitter that shows unevenly": {faults{"b": every(1, latePing), "c": every(4, latePing)}, "[]"},
		"loss beside slight loss":    {faults{"b": every(1, latePing), "c": every(8, latePing)}, "[b:lossy]"},
		"late acknowledgements":      {faults{"b": every(1, lateAcks)}, "[b:slow]"},
		"a stalling disk":            {faults{"b": every(3, overdueAck)}, "[b:slow]"},
		"a quarantined disk":         {faults{"b": every(1, slowDisk)}, "[b:slow]"},
		"all disks are slow":         {faults{"b": every(1, slowDisk), "c": every(1, slowDisk)}, "[]"},
		"busy cores":                 {faults{"b": every(1, pauses, lateAcks, busy)}, "[]"},
		"loss beside busy cores":     {faults{"b": every(1, latePing, busy)}, "[]"},
		"the observer's own uplink":  {faults{"b": every(3, pauses), "c": every(5, pauses)}, "[]"},
		"likewise, with a busy peer": {faults{"b": every(3, pauses), "c": every(3, pauses, busy)}, "[]"},
		"no peer to compare with":    {faults{"b": every(3, pauses), "c": every(1, down)}, "[]"},
		"pauses beside slight loss":  {faults{"b": every(3, pauses), "c": every(8, latePing)}, "[b:pausing]"},
	} {
		w := observer{Steadiness: NewSteadiness("a")}
		if got := w.watch(60, c.sick); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestSteadyPeriodDoublesWithEachRelapse(t *testing.T) {
	w := observer{Steadiness: NewSteadiness("a")}
	for _, seconds := range []int{30, 60, 120, 240, 480, 600, 600} {
		w.watch(100, faults{"b": every(10, reconnects)})
		if early, late := w.watch(seconds-1, nil), w.watch(1, nil); early == "[]" || late != "[]" {
			t.Fatalf("just before %d s: %s; then: %s", seconds, early, late)
		}
	}
}

func TestEarlierFaultOfAnotherPeerHidesNothing(t *testing.T) {
	w := observer{Steadiness: NewSteadiness("a")}
	w.watch(60, faults{"c": every(15, reconnects)})
	if got := w.watch(30, faults{"b": every(15, reconnects)}); got != "[b:intermittent]" {
		t.Errorf("got %s", got)
	}
}
