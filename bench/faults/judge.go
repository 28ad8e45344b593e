package faults

import (
	"fmt"
	"time"
)

// Finding is something that must not be.
type Finding struct {
	// Kind is a stable word: "not linearizable", "bound exceeded" and so on.
	Kind string `json:"kind"`
	// Subject is the ordinal of the person, -1 when the finding is about none.
	Subject int    `json:"subject"`
	Detail  string `json:"detail"`
}

// String describes a finding in a line.
func (f Finding) String() string {
	if f.Subject < 0 {
		return f.Kind + ": " + f.Detail
	}
	return fmt.Sprintf("%s: subject %d: %s", f.Kind, f.Subject, f.Detail)
}

// The kinds of findings that a history shows.
const (
	notLinearizable  = "not linearizable"
	boundExceeded    = "bound exceeded"
	positionMissed   = "position missed"
	neverWritten     = "never written"
	wentBack         = "went back"
	acknowledgedLost = "acknowledged write lost"
	wrongAnswer      = "wrong answer"
	answeredAnew     = "retry answered anew"
	notFound         = "searched and not found"
	requestsFailed   = "requests failed"
	hitMisfits       = "hit does not fit"
	replicasDiffer   = "replicas differ"
	nodeEnded        = "node ended"
	notHealed        = "not healed"
)

// judgeValues looks at what porcupine does not: every value seen, at any freshness, is
// one that was written as that version, and by a write that had begun.
func judgeValues(s *subject) (found []Finding) {
	history := s.history()
	acknowledged := map[uint64]string{1: s.first}
	begun := map[register]time.Duration{{1, s.first}: 0}
	for _, o := range history {
		if o.Kind != kindWrite && o.Kind != kindCompare || o.Outcome == mismatched {
			continue
		}
		written := register{o.Expect + 1, o.Value}
		if first, sent := begun[written]; !sent || o.Call < first { // one without an answer may be sent again
			begun[written] = o.Call
		}
		if o.Outcome == succeeded {
			if other, ok := acknowledged[written.version]; ok {
				found = append(found, Finding{wrongAnswer, s.ordinal, fmt.Sprintf("version %d was acknowledged for %s and for %s", written.version, other, o.Value)})
			}
			acknowledged[written.version] = o.Value
		}
	}
	for _, o := range history {
		if o.Version == 0 || o.Kind == kindWrite || o.Kind == kindCompare {
			continue
		}
		if o.Kind == kindSearch && !fits(o.Got, o.Value) {
			found = append(found, Finding{hitMisfits, s.ordinal, o.String()})
		}
		seen := register{o.Version, o.Got}
		if value, ok := acknowledged[o.Version]; ok && value != o.Got {
			found = append(found, Finding{neverWritten, s.ordinal, fmt.Sprintf("%v, where %s was acknowledged", o, value)})
		} else if call, ok := begun[seen]; !ok || call > o.Return {
			found = append(found, Finding{neverWritten, s.ordinal, o.String()})
		}
	}
	return found
}

// judgeFreshness looks at bounded and positioned reads: a bounded one sees at least
// what anybody was shown before its bound began, a positioned one at least its version.
// And what any of them was shown, every linearizable read after it sees too.
func judgeFreshness(s *subject) (found []Finding) {
	// What answers showed, and from when on: first that the subject is there.
	shown := showing{{s.born, 1}}
	for _, o := range byReturn(s.history()) {
		version := o.Version
		if o.Kind == kindWrite || o.Kind == kindCompare {
			version = o.Expect + 1
		}
		if o.Outcome == succeeded && version > shown[len(shown)-1].version {
			shown = append(shown, shownFrom{o.Return, version})
		}
	}
	for _, o := range s.history() {
		switch {
		case o.Kind == kindBounded:
			if floor := shown.before(o.Call - o.MaxAge); o.Version < floor {
				found = append(found, Finding{boundExceeded, s.ordinal, fmt.Sprintf("%v, where %d was shown before", o, floor)})
			}
		case o.Kind == kindPositioned && o.Version < o.AtLeast:
			found = append(found, Finding{positionMissed, s.ordinal, o.String()})
		case o.Kind == kindRead:
			if floor := shown.before(o.Call); o.Version < floor {
				found = append(found, Finding{wentBack, s.ordinal, fmt.Sprintf("%v, where %d was shown before", o, floor)})
			}
		}
	}
	return found
}

// shownFrom is the least version that reads after a time must show.
type shownFrom struct {
	at      time.Duration
	version uint64
}

// showing is in the order of time, versions rising.
type showing []shownFrom

// before returns the highest version that was shown before a time.
func (s showing) before(at time.Duration) (version uint64) {
	for _, one := range s {
		if one.at >= at {
			break
		}
		version = one.version
	}
	return version
}
