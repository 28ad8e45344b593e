package lease

import (
	"fmt"
	"testing"
)

func TestFloors(t *testing.T) {
	p := Promises{Started: at(0)}
	for _, step := range []struct {
		name               string
		ms                 int
		last, erased, want uint64
	}{
		{"the first promise after a start", 100, 10, 0, 10},
		{"an unbroken series", 579, 20, 0, 10},
		{"a new series", 1059, 30, 0, 30},
		{"a truncated log", 1100, 25, 0, 25},
		{"an erased replica", 1200, 3, 40, 25},
		{"a new series of an erased replica", 2000, 3, 40, 40},
	} {
		log := logOf("abc", step.last)
		log.Erased = step.erased
		if floor, ok := p.Make("b", log, at(step.ms)); !ok || floor != step.want {
			t.Errorf("%s: the floor is %d (%v), want %d", step.name, floor, ok, step.want)
		}
	}
}

func TestHolders(t *testing.T) {
	p := Promises{Started: at(0)}
	for i, server := range ids("bcx") {
		if _, ok := p.Make(server, logOf("abc", 10), at(100*(i+1))); ok == (server == "x") {
			t.Errorf("%s gets a promise: %v", server, ok)
		}
	}
	for ms, want := range map[int]string{
		479: "{true [b c]}", 480: "{false [b c]}", 579: "{false [b c]}", 580: "{false [c]}", 680: "{false []}",
	} {
		if got := fmt.Sprint(p.Holders(at(ms))); got != want {
			t.Errorf("at %d ms the holders are %s, want %s", ms, got, want)
		}
	}
}
