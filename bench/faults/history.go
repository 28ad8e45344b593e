package faults

import (
	"fmt"
	"math"
	"sync"
	"time"
)

// kind is what an operation is.
type kind uint8

// The kinds of operations. Create makes a subject and is not part of its history.
const (
	kindRead kind = iota
	kindWrite
	// kindCompare is a write for a version that is known to be gone: it must be refused.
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

// byName sets a value to the one below end that has a name.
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
	// succeeded: the answer is the service's.
	succeeded outcome = iota
	// mismatched: a write was refused because of its version. That is an answer too.
	mismatched
	// refused: nothing was done, or nothing was read.
	refused
	// ambiguous: it is not known whether a write was carried out, or will be.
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

// forever is when an ambiguous write ends.
const forever = time.Duration(math.MaxInt64)

// operation is one operation on one subject: what was asked, when, and what the answer
// was. Times are since the beginning of the run.
type operation struct {
	Client  int           `json:"client"`
	Node    string        `json:"node"`
	Kind    kind          `json:"kind"`
	Outcome outcome       `json:"outcome"`
	Call    time.Duration `json:"call"`
	Return  time.Duration `json:"return"`
	// Expect and Value are a write's; Value is also the name that a search looks for.
	Expect uint64 `json:"expect,omitempty"`
	Value  string `json:"value,omitempty"`
	// MaxAge is a bounded read's bound, or the Age that was answered when that is less.
	MaxAge time.Duration `json:"maxAge,omitempty"`
	// AtLeast is the version that a positioned read's position stood for.
	AtLeast uint64 `json:"atLeast,omitempty"`
	// Version and Got are what was seen. A search without a match has version 0.
	Version uint64 `json:"version,omitempty"`
	Got     string `json:"got,omitempty"`
}

// linearizable reports whether an operation is judged by the register.
func (o operation) linearizable() bool { return o.Kind <= kindSearch }

// subject is a person who is read and written. Numbers stay in here: a report names a
// subject by its ordinal.
type subject struct {
	ordinal                   int
	number, nameID, birthDate string
	// first is the value of version 1.
	first string
	// asked and made are when its creation was sent and acknowledged.
	asked, made time.Time

	mu         sync.Mutex
	known      knowledge
	open       int
	born, last time.Duration // last: when it was taken out of use; 0: in use
	operations []operation
}

// knowledge is the newest of a subject that any client was told.
type knowledge struct {
	version  uint64
	value    string
	position string
}

// learn keeps what is newer than what is known.
func (s *subject) learn(k knowledge) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if k.version > s.known.version {
		s.known = k
	}
}

func (s *subject) newest() knowledge {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.known
}

// record adds an operation to the history. A refused one saw and did nothing.
func (s *subject) record(o operation) {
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

// history is what was recorded so far. The slice must not be changed.
func (s *subject) history() []operation {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.operations
}
