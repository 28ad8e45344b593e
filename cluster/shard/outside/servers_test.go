package outside

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/lab/simntp"
)

const (
	ms       = time.Millisecond
	patience = 20 * ms
)

// rig has the servers a and b, which are a millisecond away.
type rig struct {
	*Servers
	t    *testing.T
	a, b simntp.Server
}

func simulate(t *testing.T, name string, test func(*rig)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			r := &rig{t: t}
			servers := map[string]*simntp.Server{"a:123": &r.a, "b:123": &r.b}
			dial := func(_ context.Context, _, address string) (net.Conn, error) {
				return servers[address].Dial(address), nil
			}
			r.Servers = NewServers([]string{"a:123", "b:123"}, dial, time.Now)
			r.a.SetFaults(simntp.Faults{Delay: ms})
			r.b.SetFaults(simntp.Faults{Delay: ms})
			test(r)
			synctest.Sleep(time.Second) // the last query ends
		})
	})
}

// read returns a reading, which must have been taken from the server during the call.
func (r *rig) read(from *simntp.Server) Reading {
	r.t.Helper()
	before := from.Now()
	reading, err := r.Read(r.t.Context(), patience)
	if err != nil {
		r.t.Error(err)
		return reading
	}
	if at := time.Unix(0, int64(reading.Time)); at.Before(before.Add(-time.Microsecond)) || at.After(from.Now()) {
		r.t.Errorf("a read from %v to %v returned %v", before, from.Now(), at)
	}
	return reading
}

// readFor reads every millisecond, and returns how many reads failed, and the longest that one took.
func (r *rig) readFor(d time.Duration) (failed int, longest time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); synctest.Sleep(ms) {
		began := time.Now()
		if _, err := r.Read(r.t.Context(), patience); err != nil {
			failed++
		}
		longest = max(longest, time.Since(began))
	}
	return failed, longest
}

func TestReadersShareOnlyAQueryThatHasNotBeenSent(t *testing.T) {
	simulate(t, "one server", func(r *rig) {
		var readers sync.WaitGroup
		readers.Go(func() { r.read(&r.a) })
		synctest.Sleep(ms / 2)
		for range 100 {
			readers.Go(func() { r.read(&r.a) })
		}
		readers.Wait()
		if got := r.a.Queries(); got != 2 {
			r.t.Errorf("%d queries, want 2", got)
		}
	})
}

func TestAnEarlierResponseIsNeverUsed(t *testing.T) {
	simulate(t, "duplicated", func(r *rig) {
		r.a.SetFaults(simntp.Faults{Delay: ms, Duplicates: true})
		for range 5 {
			r.read(&r.a)
			synctest.Sleep(time.Second)
		}
	})
	simulate(t, "late", func(r *rig) {
		r.a.SetFaults(simntp.Faults{Delay: 300 * ms})
		r.readFor(ms)
		r.a.SetFaults(simntp.Faults{Delay: ms})
		synctest.Sleep(time.Second)
		r.readFor(5 * ms)
		if floor, err := r.Floor(); err != nil || r.a.Now().Sub(time.Unix(0, int64(floor.Time))) > 5*ms {
			r.t.Errorf("the floor is %v, %v", floor, err)
		}
		r.read(&r.a)
	})
	simulate(t, "delayed through a pause", func(r *rig) {
		stopped := time.Now()
		r.now = func() time.Time { return stopped }
		release := r.a.Hold()
		r.readFor(ms)
		synctest.Sleep(10 * time.Second)
		time.AfterFunc(ms, release)
		r.read(&r.a)
	})
}

func TestAFailingServerIsReplaced(t *testing.T) {
	for name, faults := range map[string]simntp.Faults{
		"silent":         {Silent: true},
		"slow":           {Delay: 50 * ms},
		"drops":          {Delay: ms, MinInterval: time.Second},
		"rejects":        {Delay: ms, MinInterval: time.Second, Kisses: true},
		"unsynchronised": {Delay: ms, Unsynchronised: true},
	} {
		simulate(t, name, func(r *rig) {
			var logged strings.Builder
			r.Log = slog.New(slog.NewTextHandler(&logged, nil))
			first := r.read(&r.a)
			r.a.SetFaults(faults)
			r.b.Step(time.Hour)
			if failed, longest := r.readFor(time.Second); failed == 0 || longest > patience {
				r.t.Errorf("%d reads failed, and one took %v", failed, longest)
			}
			if queries := r.a.Queries(); queries > 1+maxStrikes {
				r.t.Errorf("the server got %d queries", queries)
			}
			if r.read(&r.b).Series == first.Series {
				r.t.Error("the readings of two servers can be compared")
			}
			synctest.Wait()
			if strings.Count(logged.String(), "another clock server") != 1 {
				r.t.Errorf("the log is %q", &logged)
			}
		})
	}
}

func TestALostQueryEndsNoSeries(t *testing.T) {
	simulate(t, "one server", func(r *rig) {
		first := r.read(&r.a)
		r.a.SetFaults(simntp.Faults{Silent: true})
		r.readFor(ms)
		r.a.SetFaults(simntp.Faults{Delay: ms})
		r.readFor(200 * ms)
		if r.read(&r.a).Series != first.Series {
			r.t.Error("the series has changed")
		}
	})
}

func TestFailingServersAreSpared(t *testing.T) {
	simulate(t, "silent", func(r *rig) {
		r.a.SetFaults(simntp.Faults{Silent: true})
		r.b.SetFaults(simntp.Faults{Silent: true})
		r.readFor(200 * ms)
		before := r.a.Queries() + r.b.Queries()
		if _, longest := r.readFor(time.Second); longest > 0 {
			r.t.Errorf("a read waited %v", longest)
		}
		if queries := r.a.Queries() + r.b.Queries() - before; queries > 10 {
			r.t.Errorf("%d queries in a second", queries)
		}
	})
	simulate(t, "rejecting", func(r *rig) {
		r.a.SetFaults(simntp.Faults{MinInterval: time.Hour, Kisses: true})
		r.b.SetFaults(simntp.Faults{MinInterval: time.Hour, Kisses: true})
		r.readFor(rejectionRest - time.Second)
		if r.a.Queries() != 2 || r.b.Queries() != 2 {
			r.t.Errorf("%d and %d queries", r.a.Queries(), r.b.Queries())
		}
		if _, err := r.Floor(); !errors.Is(err, errRejected) || !strings.Contains(err.Error(), ":123: ") {
			r.t.Errorf("the failure is %v", err)
		}
		r.a.SetFaults(simntp.Faults{})
		r.readFor(2 * time.Second)
		r.read(&r.a)
	})
}

func TestAStepBackwardsBeginsASeries(t *testing.T) {
	simulate(t, "one server", func(r *rig) {
		first := r.read(&r.a)
		synctest.Sleep(125 * ms)
		r.a.Step(-100 * ms)
		if r.read(&r.a).Series == first.Series {
			r.t.Error("the step was not noticed")
		}
	})
}

func TestTheFloorIsNeverAheadOfTheServer(t *testing.T) {
	simulate(t, "one server", func(r *rig) {
		began := time.Now()
		r.now = func() time.Time { return began.Add(time.Since(began) * 3 / 2) }
		if _, err := r.Floor(); err == nil {
			r.t.Error("there is a floor before the first response")
		}
		r.read(&r.a)
		synctest.Sleep(time.Minute)
		floor, err := r.Floor()
		if behind := r.a.Now().Sub(time.Unix(0, int64(floor.Time))); err != nil || behind < 0 || behind > 2*ms {
			r.t.Errorf("the floor is %v behind, %v", behind, err)
		}
	})
}
