package faults

import (
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
)

// at returns a time in a history.
func at(ms int) time.Duration { return time.Duration(ms) * time.Millisecond }

func wrote(from, to int, expect uint64, value string) operation {
	return operation{Kind: kindWrite, Call: at(from), Return: at(to), Expect: expect, Value: value}
}

func left(from int, expect uint64, value string) operation {
	return operation{Kind: kindWrite, Outcome: ambiguous, Call: at(from), Expect: expect, Value: value}
}

func refusedAt(from, to int, expect uint64, value string) operation {
	return operation{Kind: kindCompare, Outcome: mismatched, Call: at(from), Return: at(to), Expect: expect, Value: value}
}

func read(from, to int, version uint64, got string) operation {
	return operation{Kind: KindRead, Call: at(from), Return: at(to), Version: version, Got: got}
}

func bounded(from, to, age int, version uint64, got string) operation {
	return operation{Kind: kindBounded, Call: at(from), Return: at(to), MaxAge: at(age), Version: version, Got: got}
}

func positioned(from, to int, atLeast, version uint64, got string) operation {
	return operation{Kind: kindPositioned, Call: at(from), Return: at(to), AtLeast: atLeast, Version: version, Got: got}
}

func searched(from, to int, wanted string, version uint64, got string) operation {
	return operation{Kind: kindSearch, Call: at(from), Return: at(to), Value: wanted, Version: version, Got: got}
}

// TestCheckers runs the checkers on valid histories, and on one with each kind of violation.
func TestCheckers(t *testing.T) {
	for _, test := range []struct {
		name    string
		history []operation
		// found is the kind of finding, "" for none.
		found string
	}{
		{"in order", []operation{wrote(10, 20, 1, "Bad"), read(21, 22, 2, "Bad"), wrote(30, 40, 2, "Cad"), searched(41, 42, "Cad", 3, "Cad"), searched(43, 44, "Bad", 0, "")}, ""},
		{"beside each other", []operation{wrote(10, 30, 1, "Bad"), read(11, 29, 1, "Aaa"), read(12, 28, 2, "Bad")}, ""},
		{"stale read", []operation{wrote(10, 20, 1, "Bad"), read(21, 22, 1, "Aaa")}, notLinearizable},
		{"lost update", []operation{wrote(10, 20, 1, "Bad"), wrote(21, 30, 1, "Cad")}, notLinearizable},
		{"lost write", []operation{wrote(10, 20, 1, "Bad"), read(30, 40, 1, "Aaa")}, wentBack},
		{"gone", []operation{read(30, 40, 0, "")}, notLinearizable},
		{"compared rightly", []operation{wrote(10, 20, 1, "Bad"), refusedAt(21, 22, 1, "Cad")}, ""},
		{"compared wrongly", []operation{wrote(10, 20, 1, "Bad"), refusedAt(21, 22, 2, "Cad")}, notLinearizable},
		{"open and done late", []operation{left(10, 1, "Bad"), read(20, 30, 1, "Aaa"), read(40, 50, 2, "Bad")}, ""},
		{"open, found, and sent again", []operation{left(10, 1, "Bad"), searched(20, 30, "Bad", 2, "Bad"), left(40, 1, "Bad")}, ""},
		{"open and never done", []operation{left(10, 1, "Bad"), wrote(20, 30, 1, "Cad"), read(40, 50, 2, "Cad")}, ""},
		{"open and done too late", []operation{left(10, 1, "Bad"), wrote(20, 30, 1, "Cad"), read(40, 50, 2, "Bad")}, notLinearizable},
		{"searched and not found", []operation{wrote(10, 20, 1, "Bad"), searched(21, 22, "Bad", 0, "")}, notLinearizable},
		{"found by a name that is gone", []operation{wrote(10, 20, 1, "Bad"), searched(21, 22, "Aaa", 1, "Aaa")}, notLinearizable},
		{"found with a name that came later", []operation{wrote(10, 20, 1, "Bad"), searched(8, 22, "Aaa", 2, "Bad")}, hitMismatch},
		{"found by a part", []operation{wrote(10, 20, 1, "Bad"), searched(21, 22, "B*d", 2, "Bad")}, ""},
		{"not found by a part", []operation{wrote(10, 20, 1, "Bad"), searched(21, 22, "B*d", 0, "")}, notLinearizable},
		{"found by another's part", []operation{searched(21, 22, "B*d", 1, "Aaa")}, hitMismatch},
		{"old within the bound", []operation{wrote(10, 20, 1, "Bad"), bounded(50, 60, 40, 1, "Aaa")}, ""},
		{"older than the bound", []operation{wrote(10, 20, 1, "Bad"), bounded(50, 60, 20, 1, "Aaa")}, boundExceeded},
		{"older than what was shown", []operation{left(10, 1, "Bad"), read(15, 20, 2, "Bad"), bounded(50, 60, 20, 1, "Aaa")}, boundExceeded},
		{"not there when it was not made yet", []operation{bounded(3, 4, 5, 0, "")}, ""},
		{"not there when it was made", []operation{bounded(30, 40, 5, 0, "")}, boundExceeded},
		{"at the position", []operation{wrote(10, 20, 1, "Bad"), positioned(21, 22, 2, 2, "Bad")}, ""},
		{"behind the position", []operation{wrote(10, 20, 1, "Bad"), positioned(21, 22, 2, 1, "Aaa")}, positionMissed},
		{"shown and taken back", []operation{left(1, 1, "Bad"), bounded(10, 20, 5, 2, "Bad"), read(21, 22, 1, "Aaa")}, wentBack},
		{"never written", []operation{bounded(10, 20, 5, 2, "Bad")}, neverWritten},
		{"before it was written", []operation{bounded(10, 20, 5, 2, "Bad"), wrote(21, 30, 1, "Bad")}, neverWritten},
		{"what was refused", []operation{refusedAt(1, 5, 1, "Bad"), positioned(10, 20, 1, 2, "Bad")}, neverWritten},
		{"one version, two values", []operation{wrote(10, 20, 1, "Bad"), bounded(30, 40, 5, 2, "Cad")}, neverWritten},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := &Subject{FirstValue: "Aaa", born: at(1)}
			for _, o := range test.history {
				s.record(o)
			}
			found := kindsOf(s)
			if test.found == "" && len(found) > 0 || test.found != "" && !found[test.found] {
				t.Errorf("found %v, want %q", found, test.found)
			}
		})
	}
}

// kindsOf returns the kinds of findings that the checkers report for a history.
func kindsOf(s *Subject) map[string]bool {
	found := map[string]bool{}
	for _, f := range append(checkValues(s), checkFreshness(s)...) {
		found[f.Kind] = true
	}
	if s.linearizable() != porcupine.Ok {
		found[notLinearizable] = true
	}
	return found
}

// The first impossible response is identified, even if a write in flight may already have taken effect.
func TestFirstViolation(t *testing.T) {
	s := &Subject{FirstValue: "Aaa"}
	for _, o := range []operation{
		wrote(10, 50, 1, "Bad"), read(20, 25, 2, "Bad"), wrote(30, 35, 2, "Cad"), read(40, 45, 2, "Bad"), read(60, 65, 1, "Aaa"), read(70, 75, 3, "Cad"),
	} {
		s.record(o)
	}
	if got := s.firstViolation(); got.Call != at(40) {
		t.Errorf("%v", got)
	}
}

// Gaps are measured from the start of the interval, between acknowledged writes, and up to its end.
func TestGaps(t *testing.T) {
	history := []operation{wrote(10, 100, 1, "Bad"), left(110, 2, "Cad"), wrote(150, 400, 2, "Dad"), wrote(410, 500, 3, "Fad")}
	for _, test := range []struct{ from, to, want int }{{50, 500, 300}, {150, 450, 250}, {450, 900, 400}, {0, 90, 90}} {
		if got := gapOf(history, span{at(test.from), at(test.to)}, span.length); got != at(test.want) {
			t.Errorf("from %d to %d: %v, want %v", test.from, test.to, got, at(test.want))
		}
	}
}

// Healing, such as replacing a node, may finish long after the clients stop. That time is not a write gap.
func TestAGapEndsWithTheClients(t *testing.T) {
	c := Default("")
	c.Duration = time.Second
	l := NewWorkload(&Lab{}, c)
	l.Began = time.Now().Add(-time.Minute)
	s := &Subject{FirstValue: "Aaa"}
	s.record(wrote(600, 700, 1, "Bad"))
	l.subjects.add(s, 1, 0)
	r := l.result([]Fault{{Kind: "replace", From: at(500), To: at(50_000)}})
	r.finish(l)
	if got := r.Faults[0].LongestGap; got != at(300) {
		t.Errorf("a gap of %v, want 300ms", got)
	}
}

// ServedGap excludes the time in which two of three voters had faults, so it may come from a different gap.
func TestAGapWithoutAMajority(t *testing.T) {
	c := Default("")
	c.Duration = at(1000)
	l := NewWorkload(&Lab{}, c)
	a, b := &Node{}, &Node{}
	count := func(ms int, change func(...*Node) bool, n *Node) {
		change(n)
		counts := l.Lab.victims.counts
		counts[len(counts)-1].from = l.Began.Add(at(ms))
	}
	release := func(nodes ...*Node) bool { l.Lab.victims.release(nodes...); return true }
	count(100, l.Lab.victims.take, a)
	count(200, l.Lab.victims.take, b)
	count(500, release, a)
	count(900, release, b)
	s := &Subject{FirstValue: "Aaa"}
	for _, write := range []operation{wrote(90, 150, 1, "Bad"), wrote(560, 600, 2, "Cad"), wrote(700, 850, 3, "Dad"), wrote(900, 1000, 4, "Fad")} {
		s.record(write)
	}
	l.subjects.add(s, 1, 0)
	r := l.result(nil)
	r.finish(l)
	if r.LongestGap != at(450) || r.ServedGap != at(250) {
		t.Errorf("gap %v, served %v, want 450ms and 250ms", r.LongestGap, r.ServedGap)
	}
}

// Many findings of one kind must not displace another kind, such as a lost write.
func TestFindingsAreBoundedByKind(t *testing.T) {
	l := NewWorkload(nil, Config{})
	for range 2 * maxFindings {
		l.AddFinding(WrongResponse, nil, "status 400")
	}
	l.AddFinding(acknowledgedLost, nil, "a write")
	if last := l.Findings[len(l.Findings)-1]; len(l.Findings) != maxFindings+1 || last.Kind != acknowledgedLost {
		t.Errorf("%d findings, the last %v", len(l.Findings), last)
	}
}

func TestCheckAt(t *testing.T) {
	const s = time.Second
	began := time.Now()
	person := &Subject{FirstValue: "a", createSent: began.Add(1 * s), createAcked: began.Add(3 * s), operations: []operation{
		{Kind: kindWrite, Call: 5 * s, Return: 7 * s, Expect: 1, Value: "b"},
		{Kind: kindWrite, Call: 5 * s, Return: 7 * s, Expect: 1, Value: "refused", Outcome: mismatched},
		{Kind: kindWrite, Call: 9 * s, Return: forever, Expect: 2, Value: "c", Outcome: ambiguous},
		{Kind: KindRead, Call: 11 * s, Return: 11 * s, Version: 3, Got: "c"},
	}}
	for _, c := range []struct {
		at      time.Duration
		version uint64
		value   string
		right   bool
	}{
		{0, 0, "", true}, {0, 1, "a", false}, {2 * s, 0, "", true}, {2 * s, 1, "a", true}, {4 * s, 0, "", false}, {4 * s, 2, "b", false},
		{6 * s, 1, "a", true}, {6 * s, 2, "b", true}, {6 * s, 2, "refused", false}, {8 * s, 1, "a", false},
		{10 * s, 2, "b", true}, {10 * s, 3, "c", true}, {12 * s, 2, "b", false},
	} {
		if wrong := person.CheckAt(began.Add(c.at), began, c.version, c.value); (wrong == "") != c.right {
			t.Errorf("%+v: %q", c, wrong)
		}
	}
}
