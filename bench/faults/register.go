package faults

import (
	"fmt"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

// register is the model's state of one patient.
type register struct {
	version uint64
	value   string
}

// step reports whether the register could have produced an operation's result, and returns the next state. An ambiguous
// write that never took effect is linearized after its version has passed, or at the very end.
func (r register) step(o operation) (bool, register) {
	switch o.Kind {
	case KindRead:
		return r == register{o.Version, o.Got}, r
	case kindSearch:
		if o.Version == 0 {
			return !nameMatches(r.value, o.Value), r
		}
		return r == register{o.Version, o.Got}, r // checkValues checks that the name matches
	}
	written := register{r.version + 1, o.Value}
	switch {
	case o.Outcome == mismatched:
		return r.version != o.Expect, r
	case o.Outcome == succeeded:
		return r.version == o.Expect, written
	case r.version == o.Expect:
		return true, written
	}
	return true, r
}

// nameMatches reports whether a name matches a search term, which may contain one wildcard.
func nameMatches(name, wanted string) bool {
	front, back, wild := strings.Cut(wanted, "*")
	if !wild {
		return name == wanted
	}
	return len(name) >= len(front)+len(back) && strings.HasPrefix(name, front) && strings.HasSuffix(name, back)
}

// model returns the Porcupine model of a register with the given initial state.
func model(first register) porcupine.Model {
	return porcupine.Model{
		Init: func() any { return first },
		Step: func(state, input, _ any) (bool, any) { return state.(register).step(input.(operation)) },
		DescribeOperation: func(input, _ any) string {
			return input.(operation).String()
		},
		DescribeState: func(state any) string {
			r := state.(register)
			return fmt.Sprintf("%d %s", r.version, r.value)
		},
	}
}

// String describes the operation for findings and visualisations.
func (o operation) String() string {
	switch o.Kind {
	case KindRead:
		return fmt.Sprintf("%s: read -> %d %s", o.Node, o.Version, o.Got)
	case kindSearch:
		if o.Version == 0 {
			return fmt.Sprintf("%s: search %s -> no match", o.Node, o.Value)
		}
		return fmt.Sprintf("%s: search %s -> %d %s", o.Node, o.Value, o.Version, o.Got)
	case kindBounded:
		return fmt.Sprintf("%s: read of %v -> %d %s", o.Node, o.MaxAge, o.Version, o.Got)
	case kindPositioned:
		return fmt.Sprintf("%s: read from %d -> %d %s", o.Node, o.AtLeast, o.Version, o.Got)
	}
	return fmt.Sprintf("%s: write %s at %d -> %v", o.Node, o.Value, o.Expect, o.Outcome)
}

// linearizabilityTimeout bounds Porcupine's check of one history.
const linearizabilityTimeout = 20 * time.Second

// linearizable checks the patient's history with Porcupine.
func (s *Subject) linearizable() porcupine.CheckResult {
	return porcupine.CheckOperationsTimeout(model(register{1, s.FirstValue}), s.porcupine(), linearizabilityTimeout)
}

// firstViolation returns the first operation whose response made the history non-linearizable.
func (s *Subject) firstViolation() operation {
	responded := slices.DeleteFunc(byReturn(s.history()), func(o operation) bool { return !o.linearizable() })
	m := model(register{1, s.FirstValue})
	at := sort.Search(len(responded)-1, func(last int) bool {
		return porcupine.CheckOperationsTimeout(m, porcupineOf(until(responded, last)), linearizabilityTimeout) == porcupine.Illegal
	})
	return responded[at]
}

// until returns the history as it was known when answered[last] returned. Writes still in flight become ambiguous.
func until(responded []operation, last int) (known []operation) {
	for i, o := range responded {
		switch {
		case i <= last:
		case o.Kind == KindRead || o.Kind == kindSearch || o.Call > responded[last].Return:
			continue
		default:
			o.Outcome, o.Return = ambiguous, forever
		}
		known = append(known, o)
	}
	return known
}

func (s *Subject) porcupine() []porcupine.Operation { return porcupineOf(s.history()) }

func porcupineOf(history []operation) (operations []porcupine.Operation) {
	for _, o := range history {
		if o.linearizable() {
			operations = append(operations, porcupine.Operation{ClientId: o.Client, Input: o, Call: int64(o.Call), Return: int64(o.Return)})
		}
	}
	return operations
}
