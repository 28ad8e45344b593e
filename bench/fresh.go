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

// freshSearch is one kind of search for a patient who has just been renamed.
type freshSearch struct {
	name, says string
	trace      func(people.Person, *rand.Rand) (url.Values, bool)
}

// freshSearches returns searches that cover every structure that must be current: name and phonetic postings, wildcard
// scans, and the search index with its queue of pending changes.
func freshSearches() []freshSearch {
	return []freshSearch{
		{"fresh-exact", "the new family name, given, gender, birth date", traceExact},
		{"fresh-sound", "fuzzy: a family name that sounds like the new one", traceSound},
		{"fresh-typo", "fuzzy: the new family name with its first letters exchanged, year of birth", traceFalseStart},
		{"fresh-wildcard", "Sm*t* of the new family name, birth date", traceWildcardDay},
	}
}

// freshWrite names the result for the writes.
const freshWrite = "fresh-write"

// traceFalseStart swaps the first two letters of the family name, which defeats prefix and phonetic lookups. With just
// the given name and year of birth left, only the search index can find the patient.
func traceFalseStart(p people.Person, _ *rand.Rand) (url.Values, bool) {
	query := fuzzy(exchanged(p.Family, 0), p.Given[0], p.BirthDate)
	query["birthdate"] = birthYear(p.BirthDate)
	return query, true
}

func traceWildcardDay(p people.Person, random *rand.Rand) (url.Values, bool) {
	pattern, ok := middlePattern(p.Family, random)
	return url.Values{"family": {pattern}, "birthdate": {"eq" + p.BirthDate}}, ok
}

// Fresh renames count patients by PATCH and immediately searches for each in several ways. It returns one result for
// the writes, then one for each kind of search. A search succeeds only if it finds the version just written. Clients
// work concurrently on disjoint patients, and restore the original names even if ctx is cancelled.
func Fresh(ctx context.Context, t Target, s Settings, count int) (results []Result, err error) {
	rows := []Workload{{Name: freshWrite, Description: "PATCH of the usual family name", Protocol: HTTP, Batch: 1}}
	for _, way := range freshSearches() {
		rows = append(rows, Workload{Name: way.name, Description: way.says, Protocol: HTTP, Batch: 1})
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

// writer is a client that renames the patients of one partition.
type writer struct {
	session *httpSession
	people  population
	// choice picks the patients, and names generates their new names.
	choice, names *rand.Rand
	// counters has one entry for the writes, then one for each kind of search.
	counters []*outcome.Counter
}

// renameOne renames and looks up a patient once for each kind of search, then restores the name.
func (w *writer) renameOne(ctx context.Context, person people.Person) error {
	name, err := w.usualName(ctx, string(person.Number))
	if errors.Is(err, errNotRenamed) {
		w.counters[0].Failure(time.Now(), faultOther, 1)
		return nil
	}
	if err != nil {
		return err
	}
	old := person.Family
	for i, way := range freshSearches() {
		person.Family = randomFamilyName(w.names)
		if !w.rename(ctx, &name, person.Family) {
			break
		}
		w.find(ctx, way, w.counters[i+1], person, name.version)
	}
	w.rename(context.WithoutCancel(ctx), &name, old)
	return ctx.Err()
}

// storedName locates the usual name in one version of a record.
type storedName struct {
	number, version, id string
	at                  int
}

var errNotRenamed = errors.New("bench: no usual name")

func (w *writer) usualName(ctx context.Context, number string) (storedName, error) {
	responses, err := w.session.read(ctx, readRequest{numbers: []string{number}})
	if err != nil {
		return storedName{}, err
	}
	n := storedName{number: number, version: gjson.GetBytes(responses[0].body, "meta.versionId").Str, at: -1}
	for i, name := range gjson.GetBytes(responses[0].body, "name").Array() {
		if name.Get("use").Str == "usual" {
			n.at, n.id = i, name.Get("id").Str
		}
	}
	if n.at < 0 || gjson.GetBytes(responses[0].body, "id").Str != number {
		return storedName{}, errNotRenamed
	}
	return n, nil
}

// rename updates the family name and stores the new version in n. It reports whether it succeeded.
func (w *writer) rename(ctx context.Context, n *storedName, family string) bool {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	// A patch that changes a list item must also test the item's id.
	body := fmt.Appendf(nil, `{"patches":[{"op":"test","path":"/name/%d/id","value":%q},{"op":"replace","path":"/name/%d/family","value":%q}]}`,
		n.at, n.id, n.at, family)
	began := time.Now()
	a, err := w.session.send(ctx, call.Patch(n.number, n.version, body))
	took := time.Since(began)
	if err != nil {
		a.fault = faultOf(err)
	}
	if a.fault != "" {
		w.counters[0].Failure(time.Now(), a.fault, 1)
		return false
	}
	n.version = gjson.GetBytes(a.body, "meta.versionId").Str
	w.counters[0].Success(time.Now(), took, 1)
	return true
}

// find searches without retrying, because the write must be visible immediately.
func (w *writer) find(ctx context.Context, way freshSearch, c *outcome.Counter, person people.Person, version string) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	query, ok := way.trace(person, w.names)
	if !ok {
		return // unreachable for generated names
	}
	began := time.Now()
	responses, err := w.session.read(ctx, readRequest{numbers: []string{string(person.Number)}, query: query})
	took := time.Since(began)
	if err != nil {
		c.Failure(time.Now(), faultOf(err), 1)
		return
	}
	fault := responses[0].fault
	if fault == "" {
		switch found, ok := call.FindResource(responses[0].body, string(person.Number)); {
		case !ok:
			fault = faultMissing
		case found.Get("meta.versionId").Str != version:
			fault = faultStale
		}
	}
	if fault != "" {
		c.Failure(time.Now(), fault, 1)
		return
	}
	c.Success(time.Now(), took, 1)
}

// randomFamilyName generates a family name of eight letters, enough for a fuzzy search to allow two edits. Consonants and vowels
// alternate, so the first two letters differ.
func randomFamilyName(random *rand.Rand) string {
	const consonants, vowels = "bdfgklmnprstvz", "aeiou"
	name := make([]byte, 0, 8)
	for range 4 {
		name = append(name, consonants[random.IntN(len(consonants))], vowels[random.IntN(len(vowels))])
	}
	name[0] -= 'a' - 'A'
	return string(name)
}
