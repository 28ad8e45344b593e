package workloads

import (
	"net/http"
	"testing"

	"vertebra/bench/call"
)

func TestChecks(t *testing.T) {
	arrive := func(arrivals ...Arrival) bool { return CheckArrivals(map[string]int{"a": 2, "b": 0}, arrivals) == nil }
	first, second := Arrival{"a", 1}, Arrival{"a", 2}
	respond := func(body string) Sender {
		return func(call.Request) call.Response { return call.Response{Status: http.StatusOK, Body: []byte(body)} }
	}
	export := func(file string) bool {
		return ReadExport(respond(file), []byte(`{"output":[{"count":2}]}`), func([]byte) {}) == nil
	}
	collect := func(code string) bool {
		outcome := `{"resourceType":"OperationOutcome","issue":[{"details":{"coding":[{"code":"` + code + `"}]}}]}`
		_, err := ReleaseNominated(respond(outcome), "VQ000")
		return err == nil
	}
	counts := ParseCounts([]byte(`{"stored":2,"refused":1}`))
	for name, test := range map[string]struct{ passed, want bool }{
		"one winner":            {CheckOneWinner([]int{409, 200}) == nil, true},
		"two winners":           {CheckOneWinner([]int{200, 200}) == nil, false},
		"no winner":             {CheckOneWinner([]int{409, 409}) == nil, false},
		"a loser's error":       {CheckOneWinner([]int{200, 400}) == nil, false},
		"released once":         {CheckReleasedOnce("p", true, []string{"a"}) == nil, true},
		"never released":        {CheckReleasedOnce("p", true, nil) == nil, false},
		"perhaps never ordered": {CheckReleasedOnce("p", false, nil) == nil, true},
		"released twice":        {CheckReleasedOnce("p", false, []string{"a", "b"}) == nil, false},
		"nothing to release":    {collect("NO_MORE_PRESCRIPTIONS"), true},
		"rejected release":      {collect("INVALID_VALUE"), false},
		"events in order":       {arrive(first, second), true},
		"reordered events":      {arrive(second, first), false},
		"repeated event":        {arrive(first, second, second), false},
		"lost event":            {arrive(first), false},
		"unexpected event":      {arrive(first, second, Arrival{"c", 1}), false},
		"whole file":            {export("{}\n{}\n"), true},
		"short file":            {export("{}\n{"), false},
		"equal counts":          {counts.Check(Counts{"stored": 2, "refused": 1, "deleted": 0}) == nil, true},
		"unexpected count":      {counts.Check(Counts{"stored": 2}) == nil, false},
	} {
		if test.passed != test.want {
			t.Errorf("%s: passed is %t, want %t", name, test.passed, test.want)
		}
	}
}
