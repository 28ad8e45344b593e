package health

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestMajority(t *testing.T) {
	type round struct {
		own     ControlContact
		reports map[string]witnessReport
		busy    bool
	}
	rounds := map[rune]round{
		'.': {own: ControlContact{Follows: true, Current: true}},
		'd': {reports: map[string]witnessReport{"a": {true, promptWithin}}},                                    // a detour
		'l': {own: ControlContact{Follows: true}, reports: map[string]witnessReport{"a": {true, time.Second}}}, // lossy
		'b': {own: ControlContact{Follows: true}, reports: map[string]witnessReport{"a": {true, time.Second}}, busy: true},
		's': {own: ControlContact{Follows: true}, busy: true},     // saturated, and no peer responds
		'e': {reports: map[string]witnessReport{"a": {false, 0}}}, // no peer has a leader either
		'x': {},                                                   // cut off
	}
	// Each script has a round for each second, and below it whether the node then passes the check.
	for name, script := range map[string][2]string{
		"one cut link":          {"..dddddddddd..", "yyyyyyyyyyyyyy"},
		"saturated cores":       {"..bbbbbbbbbb..", "yyyyyyyyyyyyyy"},
		"saturated and lossy":   {"..ssbsssssss", "yyyyyynnnnnn"},
		"a short outage":        {"..xxx.......", "yyyyyyyyyyyy"},
		"no majority":           {"..eeeeeeee..", "yyyyyynnnnyy"},
		"cut off":               {"..xxxxxx........", "yyyyynnnnnnnnnyy"},
		"a leader now and then": {"l.ll.ll..l.lll.l........", "yyyyynnnnnnnnnnnnnnnnyyy"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var m majority
			got := ""
			for _, letter := range script[0] {
				r := rounds[letter]
				m.noteRound(time.Now(), r.own, r.reports, r.busy)
				time.Sleep(time.Second)
				got += map[bool]string{true: "y", false: "n"}[m.check(r.own.Follows) == nil]
			}
			if got != script[1] {
				t.Errorf("%s: got %s, want %s", name, got, script[1])
			}
		})
	}
}
