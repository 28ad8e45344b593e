package e2e

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
	"vertebra/api/framework/fact"
	"vertebra/cluster/base"
	"vertebra/cluster/clustertest"
	"vertebra/storage/record"
)

const (
	qualityPath  = "/data-quality/v1"
	withPractice = `,"generalPractitioner":[{"id":"g1","identifier":{"value":"A83008"}}]`
	mobileOnly   = withPractice + `,"telecom":[{"id":"t1","system":"phone","use":"mobile","value":"07700900101"}]`
	reachable    = withPractice + `,"telecom":[{"id":"t1","system":"phone","use":"mobile","value":"07700900101"},{"id":"t2","system":"email","use":"home","value":"a@mail.example"}]`
)

func (s *spine) issues(d details, values ...string) gjson.Result {
	s.t.Helper()
	return s.expect(s.ask("user:clinician", "GET", qualityPath+"/Patient/"+d.number, ""), 200, values...)
}

func (s *spine) isDuplicate(d details) bool {
	return s.issues(d).Get(`issues.#(code=="possible-duplicate")`).Exists()
}

func (s *spine) rename(d details, family string) {
	s.t.Helper()
	s.expect(s.patch(d, `{"op":"replace","path":"/name/0/id","value":"n1"},{"op":"replace","path":"/name/0/family","value":"`+family+`"}`), 200)
}

func TestQuality(t *testing.T) {
	t.Parallel()
	var s *spine
	run := func(name string, story func(t *testing.T)) {
		runStory(t, name, func(t *testing.T) {
			s = newSpine(t)
			s.pass(calendar.DayOf(s.Now()).AddDays(1).At(6 * time.Hour).Sub(s.Now())) // far from midnight
			story(t)
		})
	}
	today := func() string { return calendar.DayOf(s.Now()).String() }
	list := func(as, query string, status int, values ...string) gjson.Result {
		s.t.Helper()
		return s.expect(s.ask(as, "GET", qualityPath+query, ""), status, values...)
	}
	expectTold := func(d details, want int) {
		s.t.Helper()
		if n := s.countEvents(fact.QualityChange, d.number); n != want {
			s.t.Errorf("told %d times of %s, want %d", n, d.given, want)
		}
	}
	baby := details{nth(20), "Holdsworth", "Baby", "male", "2024-10-30", "HX1 2AB"}

	run("an issue goes with the correction, and keeps its day until then", func(t *testing.T) {
		s.load(baby.line("U", mobileOnly, ""))
		first := today()
		s.issues(baby, "@this", `{"nhsNumber":"`+baby.number+`","practice":"A83008","confirmed":null,"issues":[{"code":"no-email","severity":"minor","since":"`+first+`"},`+
			`{"code":"placeholder-name","severity":"serious","since":"`+first+`"}]}`)
		expectTold(baby, 0)
		s.pass(3 * aDay)
		s.expect(s.patch(baby, `{"op":"replace","path":"/name/0/id","value":"n1"},{"op":"replace","path":"/name/0/given/0","value":"Tom"}`), 200)
		s.issues(baby, "issues.#.code", `["no-email"]`, "issues.0.since", first)
		list("user:clinician", "/issues?practice=A83008&severity=serious", 200, "people", "[]")
		expectTold(baby, 1)
		s.rename(baby, "Unknown")
		s.issues(baby, "issues.1.code", "placeholder-name", "issues.1.since", today())
		s.rename(baby, "Test")
		expectTold(baby, 2)
		s.expect(s.register(1, "", "2024-11-01", baby), 201, "status", "matched")
		s.issues(baby, "issues", "[]")
		expectTold(baby, 3)
		s.expect(s.register(1, "cancelled", "2024-11-01", baby), 200)
		s.issues(baby, "issues.#", "2")
	})
	run("what comes with time", func(t *testing.T) {
		loaded := calendar.Local(s.Now())
		old := details{nth(21), "Oldfield", "Ada", "female", loaded.AddDate(-115, 0, 10).Format(time.DateOnly), "HX1 2AB"}
		s.load(old.line("U", reachable, ""), winifred.line("U", reachable, ""), harold.line("U", reachable, ""))
		s.pass(8 * aDay)
		s.issues(old, "issues", "[]")
		s.pass(700 * aDay)
		s.issues(old, "issues.#.code", `["implausible-age"]`)
		s.await("the age to be told", func() bool { return s.countEvents(fact.QualityChange, old.number) == 1 })
		s.expect(s.ask("patient-access:"+winifred.number, "POST", qualityPath+"/Patient/"+winifred.number+"/confirmation", ""), 204)
		confirmed := today()
		s.pass(400 * aDay)
		s.issues(harold, "issues.#.code", `["unconfirmed"]`, "issues.0.since", loaded.AddDate(3, 0, 0).Format(time.DateOnly))
		s.issues(winifred, "issues", "[]", "confirmed", confirmed)
		list("user:clinician", "/issues?practice=A83008&code=unconfirmed", 200, "people.#.issues", `[["unconfirmed"],["implausible-age","unconfirmed"]]`)
		s.expect(s.ask("user:clinician", "POST", qualityPath+"/Patient/"+harold.number+"/confirmation", ""), 204)
		s.rename(old, "Oldfeld")
		list("user:clinician", "/issues?practice=A83008", 200, "people.#.issues", `[["implausible-age"]]`)
	})
	run("lists and counts", func(t *testing.T) {
		paul := details{nth(8), "Sutcliffe", "Paul", "male", "1968-09-12", "HD2 1AB"}
		s.load(winifred.line("U", reachable, ""), george.line("U", mobileOnly, ""), harold.line("U", withPractice, ""), baby.line("U", reachable, ""), paul.line("R", withPractice, ""),
			details{nth(22), "Other", "Olive", "female", "1933-03-03", "HX6 2RS"}.line("U", strings.Replace(withPractice, "A83008", "A830081", 1), ""),
			details{nth(23), "Gone", "Gina", "female", "1933-03-04", "HX6 2RS"}.line("U", withPractice+`,"deceasedDateTime":"2020-01-01T00:00:00+00:00"`, ""))
		page := list("user:clinician", "/issues?practice=a83008&limit=2", 200, "practice", "A83008",
			"people", `[{"nhsNumber":"`+george.number+`","issues":["no-email"]},{"nhsNumber":"`+harold.number+`","issues":["no-email","no-mobile"]}]`)
		list("user:clinician", "/issues?practice=A83008&limit=2&after="+page.Get("next").Str, 200, "people.#.nhsNumber", `["`+baby.number+`"]`, "next", "")
		list(backOffice, "/issues?practice=A83008&code=no-mobile&severity=minor", 200, "people.#.nhsNumber", `["`+harold.number+`"]`)
		list(backOffice, "/issues?practice=A83008&code=no-mobile&severity=serious", 200, "people", "[]")
		list("user:clinician", "/summary?practice=A83008", 200, "people", "4", "issues.no-email", "2", "issues.placeholder-name", "1", "issues.bad-phone", "0",
			"complete", `{"email":0.5,"mobile":0.75}`, "partial", "")
		s.issues(paul, "practice", "", "issues.#", "2")
		asOf := list(backOffice, "/summary", 200, "people", "6", "issues.no-email", "4", "practice", "", "partial", "").Get("asOf").Str
		s.load(harold.line("R", reachable, ""))
		list("user:clinician", "/summary?practice=A83008", 200, "people", "3")
		s.pass(23 * time.Hour)
		list(backOffice, "/summary", 200, "issues.no-email", "4", "asOf", asOf)
		s.pass(2 * time.Hour)
		s.await("the next count", func() bool { return list(backOffice, "/summary", 200).Get("issues.no-email").Int() == 3 })
	})
	run("refusals", func(t *testing.T) {
		s.load(winifred.plain(), harold.line("U", "", `"invalidated":true`))
		for query, field := range map[string]string{"/issues": "practice", "/issues?practice=A|B": "practice", "/summary?practice=": "practice", "/issues?practice=A83008&code=x": "code",
			"/issues?practice=A83008&severity=x": "severity", "/issues?practice=A83008&limit=501": "limit", "/issues?practice=A83008&after=9000000009": "after", "/Patient/9000000008": "nhsNumber"} {
			list("user:clinician", query, 400, "errors.0.field", field)
		}
		for _, c := range [][2]string{{"user:clinician", "/issues?practice=Y12345"}, {"user:clinician", "/summary?practice=Y12345"}, {"user:clinician", "/summary"},
			{"app", "/issues?practice=A83008"}, {"patient-access", "/Patient/" + winifred.number}} {
			list(c[0], c[1], 403, "errors.#", "1")
		}
		for _, number := range []string{harold.number, nth(99)} {
			list("app", "/Patient/"+number, 404, "errors.#", "1")
			s.expect(s.ask("user:clinician", "POST", qualityPath+"/Patient/"+number+"/confirmation", ""), 404)
		}
	})
	run("duplicates come and go for both", func(t *testing.T) {
		both := func(a, b details, are bool) {
			t.Helper()
			s.pass(10 * time.Second)
			s.await(fmt.Sprint("duplicates: ", are), func() bool { return s.isDuplicate(a) == are && s.isDuplicate(b) == are })
		}
		second := winifred.but(func(d *details) { d.number, d.family, d.given = nth(20), "Arkright", "Winifred" })
		twin := winifred.but(func(d *details) { d.number, d.given = nth(21), "Doris" })
		other := harold.but(func(d *details) { d.number, d.birth = nth(22), "1944-04-16" })
		s.load(winifred.line("U", reachable, ""), second.line("U", reachable, ""), twin.line("U", reachable, ""), harold.line("U", reachable, ""), other.line("U", reachable, ""))
		s.pass(time.Minute)
		both(winifred, second, true)
		both(twin, harold, false)
		list("user:clinician", "/issues?practice=A83008&code=possible-duplicate", 200, "people.#", "2")
		for i, born := range []string{harold.birth, other.birth} { // no need to advance the clock, because only loads are delayed
			s.expect(s.patch(other, `{"op":"replace","path":"/birthDate","value":"`+born+`"}`), 200)
			both(harold, other, i == 0)
		}
		s.await("both to be told", func() bool {
			return s.countEvents(fact.QualityChange, harold.number) == 2 && s.countEvents(fact.QualityChange, other.number) == 2
		})
		s.load(second.line("U", reachable, `"supersededBy":"`+winifred.number+`"`))
		s.pass(time.Minute)
		both(winifred, second, false)
		s.issues(second, "nhsNumber", winifred.number)
		s.await("the queues to close", func() bool {
			s.pass(time.Minute)
			return s.stored(record.QualityQueues, winifred, second, harold) == 0
		})
	})
	run("duplicates are right once changes that crossed have ended", func(t *testing.T) {
		var all []details
		for i := range 6 {
			all = append(all, harold.but(func(d *details) { d.number = nth(30 + i) }))
			s.load(all[i].plain())
		}
		var clients sync.WaitGroup
		for i := range all {
			clients.Go(func() {
				dice := rand.New(rand.NewPCG(29, uint64(i)))
				for range 12 {
					all[i].birth = fmt.Sprintf("194%[1]d-03-1%[1]d", dice.IntN(5)) // no two are near
					if w := s.patch(all[i], `{"op":"replace","path":"/birthDate","value":"`+all[i].birth+`"}`); w.Code != 200 {
						t.Error(w.Code, w.Body)
					}
				}
			})
		}
		clients.Wait()
		s.pass(10 * time.Second)
		s.await("the checks to agree with the records", func() bool {
			return !slices.ContainsFunc(all, func(d details) bool {
				return s.isDuplicate(d) != slices.ContainsFunc(all, func(o details) bool { return o.number != d.number && o.birth == d.birth })
			})
		})
	})
	run("a slot's queue is worked off in turns", func(t *testing.T) {
		var pairs []details
		for i := 0; len(pairs) < 10; i++ {
			if n, ok := fhir.NumberFor(fmt.Sprint(999_000_000 + i)); ok && record.Subject(n).Slot() == 7 {
				pairs = append(pairs, harold.but(func(d *details) { d.number, d.birth = string(n), fmt.Sprintf("194%[1]d-03-1%[1]d", len(pairs)/2) }))
				s.load(pairs[len(pairs)-1].plain())
			}
		}
		s.await("the queue to close", func() bool {
			s.pass(time.Minute)
			return s.stored(record.QualityQueues, pairs[0]) == 0
		})
		s.await("all duplicates", func() bool {
			return !slices.ContainsFunc(pairs, func(d details) bool { return !s.isDuplicate(d) })
		})
	})
	run("people of an earlier build", func(t *testing.T) {
		s.beforeQuality.Store(true)
		s.load(george.line("U", mobileOnly, ""), georgeII.line("U", reachable, ""))
		s.beforeQuality.Store(false)
		loaded := today()
		s.pass(10 * aDay)
		s.issues(george, "issues.#.code", `["no-email"]`, "issues.0.since", loaded)
		list("user:clinician", "/issues?practice=A83008", 200, "people", "[]")
		backfill := backfills("quality")[0]
		for _, d := range []details{george, georgeII, george} {
			ask, _ := backfill.TxnFor(record.Record{Key: record.Key{Subject: record.Subject(d.number)}})
			if _, err := s.Update(t.Context(), ask.Subject, record.RequestID{}, ask.Rule); err != nil {
				t.Fatal(err)
			}
		}
		s.await("the duplicates", func() bool { return s.isDuplicate(george) && s.isDuplicate(georgeII) })
		list("user:clinician", "/issues?practice=A83008", 200, "people.#.issues", `[["no-email","possible-duplicate"],["possible-duplicate"]]`)
		s.issues(george, "issues.0.since", loaded)
	})
}

// stored counts a table's records in the queue subjects for the given patients' slots.
func (s *spine) stored(table record.Table, of ...details) (n int) {
	for _, d := range of {
		i := 0
		for record.Subject(fmt.Sprint("quality/", i)).Slot() != record.Subject(d.number).Slot() {
			i++
		}
		subject := record.Subject(fmt.Sprint("quality/", i))
		view, err := s.View(s.t.Context(), subject, base.Freshness{})
		if err != nil {
			s.t.Fatal(err)
		}
		for range view.Scan(subject, table) {
			n++
		}
		view.Close()
	}
	return n
}

func TestQualityIsPartialUntilTheBackfillIsDone(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newSpine(t)
		if done, err := s.Backfilled(t.Context(), "never begun"); done || err != nil {
			t.Error(done, err)
		}
		s.backfilling.Store(true)
		partial := func(query string) bool {
			return s.expect(s.ask(backOffice, "GET", qualityPath+"/summary"+query, ""), 200).Get("partial").Bool()
		}
		if !partial("") || !partial("?practice=A83008") {
			t.Error("a summary is taken for whole")
		}
		s.backfilling.Store(false)
		s.pass(11 * time.Minute)
		s.await("whole summaries", func() bool { return !partial("") && !partial("?practice=A83008") })
	})
}
