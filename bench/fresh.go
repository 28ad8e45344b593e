package bench

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/url"
	"time"

	"github.com/tidwall/gjson"
	"golang.org/x/sync/errgroup"

	"vertebra/bench/call"
	"vertebra/bench/meter"
	"vertebra/bench/outcome"
	"vertebra/bench/people"
)

// freshWay is one way to search for a person renamed a moment ago.
type freshWay struct {
	name, says string
	trace      func(people.Person, *rand.Rand) (url.Values, bool)
}

// freshWays go through all that has to be current: the postings of names and of
// sounds, those that wildcards scan, and the index with the queue of what it does not
// have yet.
func freshWays() []freshWay {
	return []freshWay{
		{"fresh-exact", "the new family name, given, gender, birth date", traceExact},
		{"fresh-sound", "fuzzy: a family name that sounds like the new one", traceSound},
		{"fresh-typo", "fuzzy: the new family name with its first letters exchanged, year of birth", traceFalseStart},
		{"fresh-wildcard", "Sm*t* of the new family name, birth date", traceWildcardDay},
	}
}

// freshWrite is the name of the writes' own result.
const freshWrite = "fresh-write"

// traceFalseStart mistypes the first two letters: nothing that begins alike or sounds
// alike is the name, so that only a given name beside it leads there, and, with no more than a year of
// birth, only the index does.
func traceFalseStart(p people.Person, _ *rand.Rand) (url.Values, bool) {
	query := fuzzy(exchanged(p.Family, 0), p.Given[0], p.BirthDate)
	query["birthdate"] = birthYear(p.BirthDate)
	return query, true
}

func traceWildcardDay(p people.Person, random *rand.Rand) (url.Values, bool) {
	pattern, ok := middlePattern(p.Family, random)
	return url.Values{"family": {pattern}, "birthdate": {"eq" + p.BirthDate}}, ok
}

// Fresh renames so many people by PATCH and traces each at once, in every way that
// must find it. The first result is of the writes, then one of each way: its
// operations are the people found in the version just written, its faults the people
// not found in it. Each person gets the old name back, even when ctx ends. The clients
// rename different people at the same time.
func Fresh(ctx context.Context, t Target, s Settings, count int) (results []Result, err error) {
	rows := []Workload{{Name: freshWrite, Says: "PATCH of the usual family name", Protocol: HTTP, Batch: 1}}
	for _, way := range freshWays() {
		rows = append(rows, Workload{Name: way.name, Says: way.says, Protocol: HTTP, Batch: 1})
	}
	began := time.Now()
	recorder := outcome.NewRecorder(began)
	counters := make([]*outcome.Counter, len(rows))
	for i, row := range rows {
		counters[i] = recorder.Counter(row.Name, outcome.KindRead, "")
	}
	clients := min(s.Clients, count)
	group, ctx := errgroup.WithContext(ctx)
	for i := range clients {
		group.Go(func() error {
			w := writer{
				session: newHTTPSession(t), people: newPopulation(s).of(i, clients), counters: counters,
				choice: randomOf(s.Seed, freshWrite, i), names: randomOf(s.Nonce, freshWrite, i),
			}
			defer w.session.close()
			for range (count - i + clients - 1) / clients {
				person, err := w.people.any(w.choice)
				if err != nil {
					return err
				}
				if err := w.renameOne(ctx, person); err != nil {
					return err
				}
			}
			return ctx.Err()
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	elapsed := time.Since(began)
	for i, seen := range recorder.End() {
		r, err := newResult(rows[i], clients, seen, elapsed, meter.Usage{}, meter.Usage{})
		if err != nil {
			return nil, err
		}
		results = append(results, r)
	}
	return results, nil
}

// writer is one client that renames people, those of its own part.
type writer struct {
	session *httpSession
	people  population
	// choice draws the people to rename, names their new names.
	choice, names *rand.Rand
	// counters are of the writes, then of each way.
	counters []*outcome.Counter
}

// renameOne gives a person a new name for each way, traces, and gives the old one back.
func (w *writer) renameOne(ctx context.Context, person people.Person) error {
	name, err := w.usualName(ctx, string(person.Number))
	if errors.Is(err, errNotRenamed) {
		w.counters[0].Wrong(time.Now(), faultOther, 1)
		return nil
	}
	if err != nil {
		return err
	}
	old := person.Family
	for i, way := range freshWays() {
		person.Family = coined(w.names)
		if !w.rename(ctx, &name, person.Family) {
			break
		}
		w.find(ctx, way, w.counters[i+1], person, name.version)
	}
	w.rename(context.WithoutCancel(ctx), &name, old)
	return ctx.Err()
}

// storedName is where a person's usual name stands in the record, and its version.
type storedName struct {
	number, version, id string
	at                  int
}

// errNotRenamed: the record has no usual name that could be changed.
var errNotRenamed = errors.New("bench: no usual name")

func (w *writer) usualName(ctx context.Context, number string) (storedName, error) {
	answers, err := w.session.ask(ctx, question{numbers: []string{number}})
	if err != nil {
		return storedName{}, err
	}
	n := storedName{number: number, version: gjson.GetBytes(answers[0].body, "meta.versionId").Str, at: -1}
	for i, name := range gjson.GetBytes(answers[0].body, "name").Array() {
		if name.Get("use").Str == "usual" {
			n.at, n.id = i, name.Get("id").Str
		}
	}
	if n.at < 0 || gjson.GetBytes(answers[0].body, "id").Str != number {
		return storedName{}, errNotRenamed
	}
	return n, nil
}

// rename writes the family name and moves n to the version that this made.
func (w *writer) rename(ctx context.Context, n *storedName, family string) bool {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	// A field of an item changes only beside a test of the item's id (contract 1.9.2).
	body := fmt.Appendf(nil, `{"patches":[{"op":"test","path":"/name/%d/id","value":%q},{"op":"replace","path":"/name/%d/family","value":%q}]}`,
		n.at, n.id, n.at, family)
	began := time.Now()
	a, err := w.session.send(ctx, call.Patch(n.number, n.version, body))
	took := time.Since(began)
	if err != nil {
		a.fault = faultOf(err)
	}
	if a.fault != "" {
		w.counters[0].Wrong(time.Now(), a.fault, 1)
		return false
	}
	n.version = gjson.GetBytes(a.body, "meta.versionId").Str
	w.counters[0].Right(time.Now(), took, 1)
	return true
}

// find traces the person once: what is not found now was not found at once.
func (w *writer) find(ctx context.Context, way freshWay, c *outcome.Counter, person people.Person, version string) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	query, ok := way.trace(person, w.names)
	if !ok {
		return // a coined name suits every way
	}
	began := time.Now()
	answers, err := w.session.ask(ctx, question{numbers: []string{string(person.Number)}, query: query})
	took := time.Since(began)
	if err != nil {
		c.Wrong(time.Now(), faultOf(err), 1)
		return
	}
	fault := answers[0].fault
	if fault == "" {
		switch found, ok := call.Found(answers[0].body, string(person.Number)); {
		case !ok:
			fault = faultMissing
		case found.Get("meta.versionId").Str != version:
			fault = faultStale
		}
	}
	if fault != "" {
		c.Wrong(time.Now(), fault, 1)
		return
	}
	c.Right(time.Now(), took, 1)
}

// coined makes a new family name of eight letters: long enough for a
// fuzzy search to allow it two mistakes, and never two vowels or consonants together, so
// that its first two letters are not the same.
func coined(random *rand.Rand) string {
	const consonants, vowels = "bdfgklmnprstvz", "aeiou"
	name := make([]byte, 0, 8)
	for range 4 {
		name = append(name, consonants[random.IntN(len(consonants))], vowels[random.IntN(len(vowels))])
	}
	name[0] -= 'a' - 'A'
	return string(name)
}
