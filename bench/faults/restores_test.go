package faults

import (
	"testing"
	"time"
)

func TestAsItWas(t *testing.T) {
	const s = time.Second
	began := time.Now()
	person := &subject{first: "a", asked: began.Add(1 * s), made: began.Add(3 * s), operations: []operation{
		{Kind: kindWrite, Call: 5 * s, Return: 7 * s, Expect: 1, Value: "b"},
		{Kind: kindWrite, Call: 5 * s, Return: 7 * s, Expect: 1, Value: "refused", Outcome: mismatched},
		{Kind: kindWrite, Call: 9 * s, Return: forever, Expect: 2, Value: "c", Outcome: ambiguous},
		{Kind: kindRead, Call: 11 * s, Return: 11 * s, Version: 3, Got: "c"},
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
		if wrong := person.asItWas(began.Add(c.at), began, c.version, c.value); (wrong == "") != c.right {
			t.Errorf("%+v: %q", c, wrong)
		}
	}
}

// TestRestores takes one backup of three real nodes under faults, and restores it twice.
func TestRestores(t *testing.T) {
	t.Parallel()
	c := Default(binary.Path(t))
	c.Shards, c.Dir = 2, t.TempDir()
	r, err := Restores(t.Context(), c, 1)
	if err != nil || len(r.Findings) > 0 || r.Restored != 2 || r.People == 0 {
		t.Errorf("%+v, %v", r, err)
	}
}
