package faults

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/lab/wan"
)

func TestParseFaultSpec(t *testing.T) {
	b, err := ParseFaultSpec("cut:dc3:40s:15s")
	if want := (FaultSpec{"cut", "dc3", 40 * time.Second, 15 * time.Second}); err != nil || b != want {
		t.Errorf("%+v, %v", b, err)
	}
	if again, err := ParseFaultSpec(b.String()); err != nil || again != b {
		t.Errorf("%q is read as %+v, %v", b, again, err)
	}
	for _, text := range []string{"", "kill", "kill:leader", "kill:leader:1s", "melt:leader:1s:1s", "kill::1s:1s", "kill:leader:-1s:1s", "kill:leader:1s:0s", "kill:leader:1:1", "kill:leader:1s:1s:1s"} {
		if _, err := ParseFaultSpec(text); !errors.Is(err, ErrFaultSpec) {
			t.Errorf("%q is read: %v", text, err)
		}
	}
}

// The target of a fault is a node, except that a fault of links may name data centres.
func TestFaultSpecTarget(t *testing.T) {
	l := &Lab{Nodes: []*Node{{ID: "n1", DataCentre: "dc1"}, {ID: "n2", DataCentre: "dc2"}}}
	for text, want := range map[string]string{
		"kill:leader:0s:1s": "kill leader", "pause:n2:0s:1s": "pause any", "slow-disk:follower:0s:1s": "slow disk follower",
		"cut:dc2:0s:1s": "cut off dc2", "cut:n2:0s:1s": "cut both ways stall any",
		"flap:dc1-dc2:0s:1s": "flap dc1-dc2", "lossy:leader:0s:1s": "lossy leader", "stutter:n1:0s:1s": "stutter any",
	} {
		b, err := ParseFaultSpec(text)
		if err != nil {
			t.Fatal(err)
		}
		if f := b.fault(l); f.String() != want {
			t.Errorf("%s is %q, want %q", text, f, want)
		}
	}
	if cuts := CutsOf("dc2", l.centres()); len(cuts) != 1 || cuts[0].To != "dc1" || !cuts[0].BothWays {
		t.Errorf("cutting dc2 off is %v", cuts)
	}
}

func TestDetourAddsToTheUsualDelay(t *testing.T) {
	file, _ := wan.Preset("uk", []string{"dc1", "dc2", "dc3"})
	file.Nodes = map[string]wan.Place{"n1": {DataCentre: "dc1"}, "n2": {DataCentre: "dc2"}, "n3": {DataCentre: "dc3"}}
	detour := wan.LinkRule{From: "n1", To: wan.Any, Delay: wan.Duration(detourDelay), BothWays: true}
	file = withDegraded(file, []*wan.File{{Links: []wan.LinkRule{detour}}})
	for ends, want := range map[[2]string]int64{{"n1", "n2"}: 110, {"n3", "n1"}: 120, {"n2", "n3"}: 35} {
		if got := file.Conditions(ends[0], ends[1]).Delay; got.Milliseconds() != want {
			t.Errorf("%v: got %v, want %d ms", ends, got, want)
		}
	}
}

func TestRepeatedFaultIsHealedWhenStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var total time.Duration
		stop := repeat(flapLasts, flapEvery, func() (func() error, error) {
			began := time.Now()
			return func() error {
				total += time.Since(began)
				return nil
			}, nil
		})
		time.Sleep(2*flapEvery + time.Second)
		if err := stop(); err != nil || total != 2*flapLasts+time.Second {
			t.Errorf("the fault lasted %v: %v", total, err)
		}
	})
}

func TestParseLink(t *testing.T) {
	both, err := ParseLink("dc1:dc2:10ms:1500us:0.01")
	if err != nil || len(both) != 2 || both[0].Delay != 10 || both[0].Jitter != 1.5 || both[0].Loss != 0.01 || both[1].From != "dc2" || both[1].To != "dc1" || both[1].Delay != 10 {
		t.Errorf("%+v, %v", both, err)
	}
	if both, err := ParseLink("dc1:dc2:10ms"); err != nil || both[0].Jitter != 0 {
		t.Errorf("%+v, %v", both, err)
	}
	for _, text := range []string{"", "dc1:dc2", "dc1::1ms", "dc1:dc2:1", "dc1:dc2:-1ms", "dc1:dc2:1ms:x", "dc1:dc2:1ms:1ms:1", "dc1:dc2:1ms:1ms:NaN", "a:b:1ms:1ms:0:0"} {
		if _, err := ParseLink(text); !errors.Is(err, ErrLink) {
			t.Errorf("%q is read: %v", text, err)
		}
	}
}
