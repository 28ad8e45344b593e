package faults

import (
	"fmt"
	"time"
)

// Finding is a violation of a guarantee.
type Finding struct {
	// Kind is a stable label, such as "not linearizable" or "bound exceeded".
	Kind string `json:"kind"`
	// Subject is the patient's ordinal, or -1 if the finding concerns no patient.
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

// The kinds of findings.
const (
	notLinearizable  = "not linearizable"
	boundExceeded    = "bound exceeded"
	positionMissed   = "position missed"
	neverWritten     = "never written"
	wentBack         = "went back"
	acknowledgedLost = "acknowledged write lost"
	WrongResponse    = "wrong answer"
	retryDiffers     = "retry answered anew"
	notFound         = "searched and not found"
	requestsFailed   = "requests failed"
	hitMismatch      = "hit does not fit"
	replicasDiffer   = "replicas differ"
	nodeCrashed      = "node ended"
	notHealed        = "not healed"
)

// checkValues checks that every value read, at any freshness, was written as that version by a write that had already
// started. Porcupine sees only linearizable reads.
func checkValues(s *Subject) (found []Finding) {
	history := s.history()
	acknowledged := map[uint64]string{1: s.FirstValue}
	begun := map[register]time.Duration{{1, s.FirstValue}: 0}
	for _, o := range history {
		if o.Kind != kindWrite && o.Kind != kindCompare || o.Outcome == mismatched {
			continue
		}
		written := register{o.Expect + 1, o.Value}
		if first, sent := begun[written]; !sent || o.Call < first { // an unacknowledged write may be repeated
			begun[written] = o.Call
		}
		if o.Outcome == succeeded {
			if other, ok := acknowledged[written.version]; ok {
				found = append(found, Finding{WrongResponse, s.ordinal, fmt.Sprintf("version %d was acknowledged for %s and for %s", written.version, other, o.Value)})
			}
			acknowledged[written.version] = o.Value
		}
	}
	for _, o := range history {
		if o.Version == 0 || o.Kind == kindWrite || o.Kind == kindCompare {
			continue
		}
		if o.Kind == kindSearch && !nameMatches(o.Got, o.Value) {
			found = append(found, Finding{hitMismatch, s.ordinal, o.String()})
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

// checkFreshness checks that reads are not too stale. A bounded read must include every version observed before its
// bound, a positioned read the version of its position, and a linearizable read every version observed before it
// started.
func checkFreshness(s *Subject) (found []Finding) {
	// Record when each version was first observed, starting with the create.
	shown := versionFloors{{s.born, 1}}
	for _, o := range byReturn(s.history()) {
		version := o.Version
		if o.Kind == kindWrite || o.Kind == kindCompare {
			version = o.Expect + 1
		}
		if o.Outcome == succeeded && version > shown[len(shown)-1].version {
			shown = append(shown, versionFloor{o.Return, version})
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
		case o.Kind == KindRead:
			if floor := shown.before(o.Call); o.Version < floor {
				found = append(found, Finding{wentBack, s.ordinal, fmt.Sprintf("%v, where %d was shown before", o, floor)})
			}
		}
	}
	return found
}

// versionFloor is the minimum version that reads must return after a given time.
type versionFloor struct {
	at      time.Duration
	version uint64
}

// versionFloors is sorted by time and by version.
type versionFloors []versionFloor

// before returns the highest version observed before a time.
func (s versionFloors) before(at time.Duration) (version uint64) {
	for _, one := range s {
		if one.at >= at {
			break
		}
		version = one.version
	}
	return version
}

// TimestampSlack allows for a snapshot's time being rounded up to a millisecond.
const TimestampSlack = time.Millisecond

// CheckAt explains why the patient cannot have had a version and value at the given time, or returns "" if it can.
// Version 0 means that the patient does not exist. Times in the history are relative to began.
func (s *Subject) CheckAt(at, began time.Time, version uint64, value string) string {
	least, written := uint64(0), version == 0 || version == 1 && value == s.FirstValue && s.createSent.Before(at)
	if s.createAcked.Before(at.Add(-TimestampSlack)) {
		least = 1
	}
	moment := at.Sub(began)
	for _, o := range s.history() {
		writes := o.Kind == kindWrite || o.Kind == kindCompare
		if writes && o.Outcome != mismatched && o.Expect+1 == version && o.Value == value && o.Call < moment {
			written = true
		}
		if o.Outcome == succeeded && o.Return < moment-TimestampSlack {
			least = max(least, o.Version)
			if writes {
				least = max(least, o.Expect+1)
			}
		}
	}
	switch {
	case version < least:
		return fmt.Sprintf("it has version %d, and %d had been shown", version, least)
	case !written:
		return fmt.Sprintf("it has a version %d that no client had started to write", version)
	}
	return ""
}
