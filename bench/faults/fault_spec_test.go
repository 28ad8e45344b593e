package faults

import (
	"errors"
	"testing"
	"time"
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

// The target of a fault is a node, except that a cut may name a data centre.
func TestFaultSpecTarget(t *testing.T) {
	l := &Lab{Nodes: []*Node{{ID: "n1", DataCentre: "dc1"}, {ID: "n2", DataCentre: "dc2"}}}
	for text, want := range map[string]string{
		"kill:leader:0s:1s": "kill leader", "pause:n2:0s:1s": "pause any", "slow-disk:follower:0s:1s": "slow disk follower",
		"cut:dc2:0s:1s": "cut off dc2", "cut:n2:0s:1s": "cut both ways stall any",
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
