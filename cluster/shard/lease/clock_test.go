package lease

import (
	"testing"
	"time"
)

func TestElapsedCountsPauses(t *testing.T) {
	const epoch, ms = time.Hour, time.Millisecond
	from := Instant{Own: at(0), Outside: epoch}
	for name, test := range map[string]struct {
		from, to Instant
		want     time.Duration
	}{
		"no outside clock":            {instant(0), instant(100), 100 * ms},
		"the outside one is not read": {from, instant(100), 100 * ms},
		"all agree":                   {from, Instant{at(100), epoch + 100*ms, 0}, 100 * ms},
		"a pause":                     {from, Instant{at(100), epoch + 2100*ms, 0}, 2100 * ms},
		"the outside one is slow":     {from, Instant{at(300), epoch + 200*ms, 0}, 300 * ms},
		"a step to before the start":  {from, Instant{at(1), epoch - ms, 0}, Forever},
		"a shorter step":              {from, Instant{at(300), epoch + 100*ms, 0}, Forever},
		"another series":              {from, Instant{at(100), epoch + 100*ms, 1}, Forever},
		"an error now":                {from, Instant{at(100), Unreadable, 0}, Forever},
		"an error at the start":       {Instant{at(0), Unreadable, 0}, Instant{at(100), epoch, 0}, Forever},
		"no reading at the start":     {instant(0), Instant{at(100), epoch, 0}, Forever},
	} {
		if got := Elapsed(test.from, test.to); got != test.want {
			t.Errorf("%s: got %v, want %v", name, got, test.want)
		}
	}
}

func TestTimingOfAMachine(t *testing.T) {
	for _, test := range []struct {
		virtual, hasOutsideClock, countsPauses bool
		want                                   Timing
	}{
		{false, false, false, OwnClocks},
		{false, true, false, OutsideClock},
		{true, true, false, OutsideClock},
		{true, true, true, OutsideClock},
		{true, false, true, OwnClocks},
		{true, false, false, SameKernel},
	} {
		if got := ChooseTiming(test.virtual, test.hasOutsideClock, test.countsPauses); got != test.want {
			t.Errorf("%+v: got %v", test, got)
		}
	}
}

func TestMajorityOnAKernel(t *testing.T) {
	for _, test := range []struct {
		voters, others string // besides the server a
		want           bool
	}{
		{"a", "", true}, {"abc", "", false}, {"abc", "c", true}, {"abc", "d", false}, {"abcd", "b", false},
		{"bcd", "b", false}, {"bcd", "bc", true}, {"", "b", false},
	} {
		if (Members{Voters: ids(test.voters)}).HasMajority("a", ids(test.others)) != test.want {
			t.Errorf("%+v", test)
		}
	}
}

// A lease lasts as long as the newest promises that make a majority, in whichever order they arrived.
func TestLeaseBeginsWithItsOldestNeededPromise(t *testing.T) {
	held := Held{}.With(Promise{"c", instant(200), 1}).With(Promise{"b", instant(0), 1}).With(Promise{"d", instant(100), 1})
	for voters, want := range map[string]int{"abc": 200, "abde": 0, "abcde": 100} {
		since, enough := held.Since("a", logOf(voters, 10))
		if !enough || *since != instant(want) {
			t.Errorf("%s: got %v, %v", voters, since, enough)
		}
	}
}
