package system

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"
	"golang.org/x/sync/errgroup"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/bench/people"
)

// killAuditor compares a node's data with the responses that its clients received.
type killAuditor struct {
	t        *testing.T
	client   *killClient
	ledger   *killLedger
	faults   atomic.Int64
	searches atomic.Int64
}

// killCounts holds the totals of an audit.
type killCounts struct {
	// Each row counts the requests acknowledged before the kill, those with an unknown outcome, and how many of the
	// latter took effect.
	people, openPeople, peopleThere int
	writes, openWrites, writesThere int
	searches, faults                int64
}

func (c killCounts) plus(d killCounts) killCounts {
	return killCounts{
		c.people + d.people, c.openPeople + d.openPeople, c.peopleThere + d.peopleThere,
		c.writes + d.writes, c.openWrites + d.openWrites, c.writesThere + d.writesThere,
		c.searches + d.searches, c.faults + d.faults,
	}
}

// String implements fmt.Stringer.
func (c killCounts) String() string {
	return fmt.Sprintf("%d people acknowledged, %d open of whom %d were there; %d writes acknowledged, %d open of which %d were there; %d searches; %d faults",
		c.people, c.openPeople, c.peopleThere, c.writes, c.openWrites, c.writesThere, c.searches, c.faults)
}

func newKillAuditor(t *testing.T, p *process, ledger *killLedger) *killAuditor {
	t.Helper()
	return &killAuditor{t: t, client: newKillClient(t, p), ledger: ledger}
}

// maxKillFaults limits the failures reported per audit, because later ones rarely add information.
const maxKillFaults = 10

func (a *killAuditor) fault(format string, arguments ...any) {
	if a.faults.Add(1) <= maxKillFaults {
		a.t.Errorf(format, arguments...)
		return
	}
	a.t.Fail()
}

// killAuditors is the number of concurrent requests in an audit.
const killAuditors = 4

func forEach[T any](list []T, look func(T)) {
	var workers errgroup.Group
	workers.SetLimit(killAuditors)
	for _, one := range list {
		workers.Go(func() error { look(one); return nil })
	}
	_ = workers.Wait() // look reports its own failures
}

// audit checks every request of a round. It checks acknowledged writes first, so that its own retries cannot hide a
// lost one.
func (a *killAuditor) audit(round int) (c killCounts) {
	sent := a.ledger.people[round:]
	acked, open := partition(sent, func(p *killPerson) bool { return p.acked })
	responded, pending := partition(a.ledger.writes, func(w *killWrite) bool { return w.resp != nil })
	settled, unsettled := partition(acked, func(p *killPerson) bool {
		return !slices.ContainsFunc(pending, func(w *killWrite) bool { return w.person == p })
	})
	a.contents(slices.DeleteFunc(slices.Clone(settled), a.isMerged))
	forEach(settled, a.traced)
	forEach(responded, a.born)
	c.people, c.openPeople, c.writes, c.openWrites = len(acked), len(open), len(responded), len(pending)
	c.writesThere, c.peopleThere = a.settleWrites(pending), a.settlePeople(open)
	forEach(unsettled, a.traced)
	forEach(a.ledger.writes, a.retried)
	a.contents(sent)
	forEach(a.ledger.writes, a.born)
	c.searches, c.faults = a.searches.Load(), a.faults.Load()
	return c
}

// partition partitions a list by a predicate.
func partition[T any](list []T, is func(T) bool) (are, others []T) {
	for _, one := range list {
		if is(one) {
			are = append(are, one)
		} else {
			others = append(others, one)
		}
	}
	return are, others
}

// isMerged reports whether a patient is merged into another, whose load may still have an unknown outcome.
func (a *killAuditor) isMerged(p *killPerson) bool {
	return gjson.GetBytes(a.ledger.made.Person(p.index).PDS, "supersededBy").Exists()
}

// settleWrites checks that each write with an unknown outcome was atomic, and retries it.
func (a *killAuditor) settleWrites(open []*killWrite) (there int) {
	for _, w := range open {
		happened := a.hadEffect(w)
		if happened {
			there++
		}
		resp, err := a.send(w)
		if err != nil || resp.status != w.wanted() {
			a.fault("an open %s, sent again (it had happened: %v): %v %+v", w.method, happened, err, resp)
			continue
		}
		a.ledger.acknowledge(w, resp)
	}
	return there
}

func (a *killAuditor) hadEffect(w *killWrite) bool {
	if w.person == nil {
		ids := a.trace(url.Values{"family": {w.family}, "birthdate": {w.birthDate}})
		if len(ids) > 1 {
			a.fault("an open POST made %d people", len(ids))
		}
		return len(ids) == 1
	}
	renamed := *w.person
	renamed.family, renamed.version = w.family, w.person.version+1
	before, _ := a.expected(w.person)
	after, _ := a.expected(&renamed)
	got := a.read(string(a.ledger.made.Person(w.person.index).Number))
	if !reflect.DeepEqual(got, before) && !reflect.DeepEqual(got, after) {
		a.fault("person %d is neither as before an open PATCH nor as after it: %v", w.person.index, got)
	}
	return reflect.DeepEqual(got, after)
}

// settlePeople checks that each patient with an unknown outcome is either complete and searchable or absent, and loads
// the patient again.
func (a *killAuditor) settlePeople(open []*killPerson) (there int) {
	for batch := range slices.Chunk(open, killBatch) {
		var found []*killPerson
		for i, r := range a.getMany(batch) {
			if made := a.ledger.made.Person(batch[i].index); made.Live && codeOf(r) != "RESOURCE_NOT_FOUND" {
				batch[i].version = gjson.GetBytes(made.Resource, "meta.versionId").Uint()
				found = append(found, batch[i])
			}
		}
		there += len(found)
		a.contents(found)
		forEach(found, a.traced)
		a.loadAgain(batch)
	}
	return there
}

// loadAgain repeats a load, which is idempotent.
func (a *killAuditor) loadAgain(batch []*killPerson) {
	results := a.finalResults("load again", func() ([]*vertebrav1.Result, error) {
		stream, err := a.client.locator.Stream(a.client.ctx)
		if err != nil {
			return nil, err
		}
		if err := errors.Join(stream.Send(a.ledger.putAll(1, batch)), stream.CloseSend()); err != nil {
			return nil, err
		}
		response, err := stream.Recv()
		return response.GetResults(), err
	})
	for i, r := range results {
		made := gjson.GetBytes(a.ledger.made.Person(batch[i].index).Resource, "meta.versionId").Uint()
		if r.GetError() != nil || len(r.GetHeld().GetRecords()) != 1 || r.GetHeld().GetRecords()[0].GetVersion() != made {
			a.fault("person %d of version %d, loaded again: %v", batch[i].index, made, r)
			continue
		}
		batch[i].acked, batch[i].version = true, made
	}
}

// expected returns the Patient or the error code that a read of p must return.
func (a *killAuditor) expected(p *killPerson) (patient map[string]any, code string) {
	made := a.ledger.made.Person(p.index)
	switch {
	case gjson.GetBytes(made.PDS, "invalidated").Bool():
		return nil, "INVALIDATED_RESOURCE"
	case !made.Live: // merged into the one before
		return a.expected(a.ledger.people[p.index-1])
	}
	if err := json.Unmarshal(made.Resource, &patient); err != nil {
		a.fault("person %d: %v", p.index, err)
	}
	if p.family != "" {
		patient["name"].([]any)[0].(map[string]any)["family"] = p.family
		patient["meta"].(map[string]any)["versionId"] = strconv.FormatUint(p.version, 10)
	}
	return shown(patient), ""
}

// shown removes the fields that are redacted for restricted and very restricted patients.
func shown(patient map[string]any) map[string]any {
	hidden := []string{"address", "telecom", "contact", "generalPractitioner", "extension"}
	switch patient["meta"].(map[string]any)["security"].([]any)[0].(map[string]any)["code"] {
	case "U":
		return patient
	case "V":
		hidden = append(hidden, "name", "gender", "birthDate", "deceasedDateTime", "multipleBirthInteger")
	}
	for _, name := range hidden {
		delete(patient, name)
	}
	return patient
}

// contents compares each stored patient with the expected one.
func (a *killAuditor) contents(list []*killPerson) {
	forEach(slices.Collect(slices.Chunk(list, killBatch)), func(batch []*killPerson) {
		for i, r := range a.getMany(batch) {
			a.content(batch[i], r)
		}
	})
}

func (a *killAuditor) content(p *killPerson, r *vertebrav1.Result) {
	want, code := a.expected(p)
	if e := r.GetError(); e != nil {
		if codeOf(r) != code {
			a.fault("person %d: %s", p.index, e.GetOutcome())
		}
		return
	}
	records := r.GetHeld().GetRecords()
	if code != "" || len(records) != 1 {
		a.fault("person %d: %d records, want %q", p.index, len(records), code)
		return
	}
	if a.ledger.made.Person(p.index).Live && records[0].GetVersion() != p.version {
		a.fault("person %d: version %d, acknowledged %d", p.index, records[0].GetVersion(), p.version)
	}
	if got := a.patient(records[0].GetJson()); !reflect.DeepEqual(got, want) {
		a.fault("person %d:\n%v\nwant\n%v", p.index, got, want)
	}
}

func (a *killAuditor) getMany(batch []*killPerson) []*vertebrav1.Result {
	request := &vertebrav1.GetManyRequest{}
	for _, p := range batch {
		request.Selections = append(request.Selections, &vertebrav1.Selection{
			NhsNumber: string(a.ledger.made.Number(p.index)), Kinds: []vertebrav1.Kind{vertebrav1.Kind_KIND_PATIENT}})
	}
	return a.finalResults("GetMany", func() ([]*vertebrav1.Result, error) {
		response, err := a.client.locator.GetMany(a.client.ctx, request)
		return response.GetResults(), err
	})
}

// send repeats a request that times out, because a slow disk is not a lost write.
func (a *killAuditor) send(w *killWrite) (*killResponse, error) {
	return a.client.send(w, http.StatusServiceUnavailable)
}

// finalResults repeats a batch while any of its results asks for a retry.
func (a *killAuditor) finalResults(name string, send func() ([]*vertebrav1.Result, error)) (results []*vertebrav1.Result) {
	repeatWhile(func() bool {
		var err error
		if results, err = send(); err != nil {
			a.fault("%s: %v", name, err)
		}
		return slices.ContainsFunc(results, func(r *vertebrav1.Result) bool { return r.GetError().GetRetryAfter() != nil })
	})
	return results
}

// codeOf returns the error code of a result, or "" on success.
func codeOf(r *vertebrav1.Result) string {
	return gjson.GetBytes(r.GetError().GetOutcome(), "issue.0.details.coding.0.code").String()
}

// read reads a Patient over HTTP.
func (a *killAuditor) read(number string) map[string]any {
	resp, err := a.send(&killWrite{method: http.MethodGet, path: "/Patient/" + number, id: uuid.NewString()})
	if err != nil || resp.status != http.StatusOK {
		a.fault("read: %v %+v", err, resp)
		return nil
	}
	return a.patient([]byte(resp.body))
}

func (a *killAuditor) patient(text []byte) (patient map[string]any) {
	if err := json.Unmarshal(text, &patient); err != nil {
		a.fault("%v: %s", err, text)
		return nil
	}
	return shown(patient)
}

// traced checks that exact, wildcard and fuzzy searches find a patient by the last acknowledged name, and not by a
// replaced one. The node may use postings or the search index; the final check verifies both.
func (a *killAuditor) traced(p *killPerson) {
	made := a.ledger.made.Person(p.index)
	if !made.Live {
		return
	}
	number, before := string(made.Number), made.Family
	if p.family != "" {
		made.Family = p.family
	}
	guarded := gjson.GetBytes(made.Resource, "meta.security.0.code").String() == "V"
	for way, query := range killTraces(made) {
		if guarded && way != "exact" {
			continue // only an exact search finds a very restricted patient
		}
		if !slices.Contains(a.trace(query), number) {
			a.fault("person %d, renamed %v, is not found: %s", p.index, p.family != "", way)
		}
	}
	if p.family == "" {
		return
	}
	made.Family = before
	if slices.Contains(a.trace(killTraces(made)["exact"]), number) {
		a.fault("person %d is found by a name that was taken away", p.index)
	}
}

func killTraces(p people.Person) map[string]url.Values {
	traces := map[string]url.Values{
		"exact": {"family": {p.Family}, "given": {p.Given[0]}, "gender": {p.Gender}, "birthdate": {p.BirthDate}},
		"fuzzy": {"family": {p.Family}, "given": {p.Given[0]}, "birthdate": {p.BirthDate}, "_fuzzy-match": {"true"}},
	}
	if letters := []rune(p.Family); len(letters) > 3 {
		pattern := string(letters[:2]) + "*" + string(letters[3]) + "*"
		year := p.BirthDate[:len("2006")]
		// Without the given name, a large data set would have too many matches.
		traces["wildcard"] = url.Values{
			"family": {pattern}, "given": {p.Given[0]}, "gender": {p.Gender},
			"birthdate": {"ge" + year + "-01-01", "le" + year + "-12-31"},
		}
	}
	return traces
}

// trace returns the numbers that a search finds.
func (a *killAuditor) trace(query url.Values) (numbers []string) {
	a.searches.Add(1)
	resp, err := a.send(&killWrite{method: http.MethodGet, path: "/Patient?" + query.Encode(), id: uuid.NewString()})
	if err != nil || resp.status != http.StatusOK || gjson.Get(resp.body, "resourceType").String() != "Bundle" {
		a.fault("search: %v %+v", err, resp)
		return nil
	}
	for _, id := range gjson.Get(resp.body, "entry.#.resource.id").Array() {
		numbers = append(numbers, id.String())
	}
	return numbers
}

// retried checks that repeating a write returns the original response.
func (a *killAuditor) retried(w *killWrite) {
	if w.resp == nil {
		return // settleWrites has reported the failure
	}
	again, err := a.send(w)
	if err != nil || *again != *w.resp {
		a.fault("%s again: %v %+v, first %+v", w.method, err, again, w.resp)
	}
}

// born checks that an acknowledged POST created exactly one patient, matching its response.
func (a *killAuditor) born(w *killWrite) {
	if w.person != nil || w.resp == nil {
		return
	}
	number := gjson.Get(w.resp.body, "id").String()
	for way, query := range killTraces(people.Person{Family: w.family, Given: []string{"Nova"}, Gender: "female", BirthDate: w.birthDate}) {
		if ids := a.trace(query); !slices.Contains(ids, number) || way == "exact" && len(ids) != 1 {
			a.fault("a POST made one person, and %d are found: %s", len(ids), way)
		}
	}
	if got, want := a.read(number), a.patient([]byte(w.resp.body)); !reflect.DeepEqual(got, want) {
		a.fault("a POST made\n%v\nbut answered\n%v", got, want)
	}
}
