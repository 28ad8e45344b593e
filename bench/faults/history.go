package faults

import (
	"fmt"
	"math"
	"sync"
	"time"
)

// kind is the type of an operation.
type kind uint8

// The kinds of operations. A create is not part of the patient's history.
const (
	KindRead kind = iota
	kindWrite
	// kindCompare is a write for a version known to be outdated. It must be rejected.
	kindCompare
	kindSearch
	kindBounded
	kindPositioned
	kindCreate
	kindRetry
	kinds
)

// String is the kind's name in reports.
func (k kind) String() string {
	return [kinds]string{"read", "write", "compare-and-set", "search", "bounded read", "positioned read", "create", "retry"}[k]
}

// MarshalText implements encoding.TextMarshaler.
func (k kind) MarshalText() ([]byte, error) { return []byte(k.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (k *kind) UnmarshalText(text []byte) error { return byName(k, kinds, text) }

// byName sets *value to the constant below end that has the given name.
func byName[T interface {
	~uint8
	fmt.Stringer
}](value *T, end T, name []byte) error {
	for *value = 0; *value < end; *value++ {
		if (*value).String() == string(name) {
			return nil
		}
	}
	return fmt.Errorf("faults: %q is no %T", name, end)
}

// outcome is how an operation ended.
type outcome uint8

const (
	// succeeded means that the service performed the operation.
	succeeded outcome = iota
	// mismatched means that a write was rejected for its version, which is also an observation.
	mismatched
	// refused means that nothing was written or read.
	refused
	// ambiguous means that a write may have taken effect, or may still do so.
	ambiguous
	outcomes
)

// String is the outcome's name in reports.
func (o outcome) String() string {
	return [outcomes]string{"ok", "mismatched", "refused", "ambiguous"}[o]
}

// MarshalText implements encoding.TextMarshaler.
func (o outcome) MarshalText() ([]byte, error) { return []byte(o.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (o *outcome) UnmarshalText(text []byte) error { return byName(o, outcomes, text) }

// forever is the return time of an ambiguous write.
const forever = time.Duration(math.MaxInt64)

// operation is a request for one patient and its response. Times are relative to the start of the run.
type operation struct {
	Client  int           `json:"client"`
	Node    string        `json:"node"`
	Kind    kind          `json:"kind"`
	Outcome outcome       `json:"outcome"`
	Call    time.Duration `json:"call"`
	Return  time.Duration `json:"return"`
	// Expect is a write's expected version. Value is the name that is written or searched for.
	Expect uint64 `json:"expect,omitempty"`
	Value  string `json:"value,omitempty"`
	// MaxAge is a bounded read's bound, or the Age of the response if that is smaller.
	MaxAge time.Duration `json:"maxAge,omitempty"`
	// AtLeast is the version that corresponds to a positioned read's position.
	AtLeast uint64 `json:"atLeast,omitempty"`
	// Version and Got are the observed version and name. A search without a match has version 0.
	Version uint64 `json:"version,omitempty"`
	Got     string `json:"got,omitempty"`
}

// linearizable reports whether the operation is checked against the register model.
func (o operation) linearizable() bool { return o.Kind <= kindSearch }

// Subject is a patient that clients read and write. Reports identify it by ordinal, never by NHS number.
type Subject struct {
	ordinal                   int
	Number, nameID, birthDate string
	// FirstValue is the value of version 1.
	FirstValue string
	// These are the times at which the create was sent and acknowledged.
	createSent, createAcked time.Time

	mu         sync.Mutex
	known      State
	open       int
	born, last time.Duration // last is when it was retired, or 0
	operations []operation
}

// State is the newest state of a patient that any client has observed.
type State struct {
	Version  uint64
	value    string
	Position string
}

// Observe records k if it is newer than the known state.
func (s *Subject) Observe(k State) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if k.Version > s.known.Version {
		s.known = k
	}
}

// Newest returns the newest state that any client has observed.
func (s *Subject) Newest() State {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.known
}

// record adds an operation to the history, unless it was rejected and so had no effect.
func (s *Subject) record(o operation) {
	if o.Outcome == refused {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if o.Outcome == ambiguous {
		o.Return = forever
		s.open++
	}
	s.operations = append(s.operations, o)
}

// history returns the operations so far. The caller must not modify the slice.
func (s *Subject) history() []operation {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.operations
}
