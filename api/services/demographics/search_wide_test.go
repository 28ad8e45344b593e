package demographics_test

import (
	"flag"
	"fmt"
	"maps"
	"net/url"
	"strings"
	"syscall"
	"testing"
	"time"

	"vertebra/api/framework/access"
	"vertebra/api/services/demographics"
	"vertebra/bench/people"
	"vertebra/index"
	"vertebra/index/engine"
)

// crowd is the number of patients in TestADefaultDate. Raise it to measure the cost of a search.
var crowd = flag.Int("crowd", 1000, "people born on one day")

// TestADefaultDate checks that narrow conjunctions and a full scan give the same results and scores when all patients
// share a birth date.
func TestADefaultDate(t *testing.T) {
	documents := documentsOf(t, *crowd)
	terms, err := engine.Open(engine.Options{Dir: t.TempDir(), Profiles: []*index.Profile{demographics.Profile()}})
	if err != nil {
		t.Fatal(err)
	}
	defer terms.Close()
	byID := map[string]index.Document{}
	for i, d := range documents {
		id := fmt.Sprint(i)
		byID[id] = bornAtDefault(d)
		if err := terms.Append([]engine.Update{{ID: id, Profile: demographics.Profile().Number, Document: byID[id]}}, engine.Position{}); err != nil {
			t.Fatal(err)
		}
	}
	if err := terms.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	reading, err := terms.Begin()
	if err != nil {
		t.Fatal(err)
	}
	defer reading.Close()
	g := people.New(11)
	var walked, looked time.Duration
	searches, candidates, found := 0, 0, 0
	for i := range 60 {
		p := g.Person(i)
		for _, names := range [][2]string{{p.Family, p.Given[0]}, {p.Given[0], p.Family}, {exchanged(p.Family, 1), p.Given[0]}, {p.Family, exchanged(p.Given[0], 1)}, {p.Family, p.Given[0][:1]}} {
			asked := url.Values{"family": {names[0]}, "given": {names[1]}, "birthdate": {"1900-01-01"}, "_fuzzy-match": {fmt.Sprint(i%6 > 0)}}
			search, err := demographics.ParseSearch(asked, access.Caller{Mode: access.HealthcareWorker})
			if err != nil {
				t.Fatal(diagnostics(err))
			}
			q := search.Query()
			matcher := q.Matcher()
			consider := func(into map[string]float64, d index.Document) {
				if matcher.Matches(d) {
					if m, ok := q.Check(d); ok {
						into[strings.Clone(m.Subject)] = max(into[m.Subject], m.Score)
					}
				}
			}
			from := cpuTime(t)
			want, got := map[string]float64{}, map[string]float64{}
			for _, d := range byID {
				consider(want, d)
			}
			walked += cpuTime(t) - from
			from = cpuTime(t)
			if q.Narrow == nil { // An exact search by family name and day is not narrowed by the given name.
				q.Narrow = q.Any
			}
			err = reading.Candidates(t.Context(), &index.Query{Profile: q.Profile, Any: q.Narrow}, func(c engine.Candidate) bool {
				candidates++
				consider(got, byID[c.ID])
				return true
			})
			looked += cpuTime(t) - from
			if err != nil || !maps.Equal(want, got) {
				t.Errorf("%v finds %v, %v; a walk through all finds %v", asked, got, err, want)
			}
			searches++
			found += len(want)
		}
	}
	t.Logf("%d people: a search takes %v of CPU to walk, %v to look up %d candidates, and finds %d", len(byID), walked/time.Duration(searches),
		looked/time.Duration(searches), candidates/searches, found/searches)
	if found == 0 {
		t.Error("nobody was found")
	}
}

// cpuTime returns the CPU time of the process, which other load affects less than elapsed time.
func cpuTime(t *testing.T) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		t.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// bornAtDefault returns a document with a placeholder birth date in field 2.
func bornAtDefault(d index.Document) (at index.Document) {
	for f, v := range d.All() {
		if f == 2 {
			v = "19000101"
		}
		at = at.With(f, v)
	}
	return at
}
