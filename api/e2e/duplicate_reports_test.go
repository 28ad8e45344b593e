package e2e

import (
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"vertebra/api/fhir/calendar"
	"vertebra/api/server/audit"
	"vertebra/storage/record"
)

const allDuplicatesPath = qualityPath + "/issues?code=possible-duplicate"

func (s *spine) reportDuplicate(number, other string) *httptest.ResponseRecorder {
	body := fmt.Sprintf(`{"nhsNumber":%q,"reason":"Case 31"}`, other)
	return s.ask("user:clinician", "POST", qualityPath+"/Patient/"+number+"/duplicates", body)
}

// expectListed reads the back office's list of all duplicates in small pages, and checks it.
func (s *spine) expectListed(want ...string) {
	s.t.Helper()
	var got []string
	for after := ""; ; {
		page := s.expect(s.ask(backOffice, "GET", allDuplicatesPath+"&limit=3&after="+after, ""), 200, "partial", "")
		for _, number := range page.Get("people.#.nhsNumber").Array() {
			got = append(got, number.Str)
		}
		if after = page.Get("next").Str; after == "" {
			break
		}
	}
	slices.Sort(want)
	if !slices.Equal(got, want) {
		s.t.Errorf("the list has %q, want %q", got, want)
	}
}

func TestDuplicateReports(t *testing.T) {
	t.Parallel()
	var s *spine
	a, b, c := winifred.number, george.number, harold.number
	run := func(name string, story func(t *testing.T)) {
		runStory(t, name, func(t *testing.T) {
			s = newIdentitySpine(t)
			s.load(winifred.plain(), george.line("V", "", ""), harold.plain())
			s.expect(s.reportDuplicate(a, b), 204)
			story(t)
		})
	}
	const reports = `issues.#(code=="possible-duplicate").reports`

	run("only the back office sees it, and checks keep it", func(t *testing.T) {
		audited := func(e audit.Entry) bool {
			return e.Reason == "Case 31" && slices.Contains(e.Subjects, record.Subject(a)) &&
				slices.Contains(e.Subjects, record.Subject(b))
		}
		if !slices.ContainsFunc(s.accesses, audited) {
			t.Error("the reason is not audited under both patients")
		}
		s.expectListed(a, b)
		s.expect(s.reportDuplicate(b, a), 204)
		s.expect(s.reportDuplicate(a, a), 204)
		want := fmt.Sprintf(`[{"nhsNumber":%q,"organisation":"A83008","reason":"Case 31","date":"%s"}]`, b, calendar.DayOf(s.Now()))
		s.rename(winifred, "Holroyd")
		s.runChecks()
		s.expect(s.ask(backOffice, "GET", qualityPath+"/Patient/"+a, ""), 200, reports, want)
		s.expectDuplicates(b, a)
		if seen := s.issues(winifred).Raw; !s.isDuplicate(winifred) || strings.Contains(seen, b) || strings.Contains(seen, "Case") {
			t.Errorf("a clinician sees %s", seen)
		}
		for _, as := range []string{"user:clinician", "app"} {
			s.expect(s.ask(as, "GET", allDuplicatesPath, ""), 403)
		}
		s.expect(s.register(1, "", "2024-05-01", winifred), 201, "status", "matched")
		s.runChecks()
		s.expectListed(a, b)
	})
	run("a decision ends it", func(t *testing.T) {
		s.expect(s.office("not-duplicate", numberArg("patient", b), numberArg("other-patient", a)), 200)
		s.expectListed()
		s.expect(s.reportDuplicate(a, b), 409)
		s.runChecks()
		s.expectListed()
	})
	run("a merge ends it", func(t *testing.T) {
		s.expect(s.office("merge", mergeArgs(a, b)), 200)
		s.expect(s.reportDuplicate(a, b), 204)
		s.runChecks()
		s.expectListed()
	})
	run("an invalidation ends it", func(t *testing.T) {
		s.expect(s.office("invalidate", numberArg("patient", a)), 200)
		s.runChecks()
		s.expectListed()
		s.expect(s.reportDuplicate(a, c), 404)
		s.expect(s.reportDuplicate(c, a), 404)
		s.expect(s.reportDuplicate(c, nth(99)), 404)
	})
	run("it follows a merge with a third patient, and the unmerge", func(t *testing.T) {
		s.expect(s.office("merge", mergeArgs(a, c)), 200)
		s.runChecks()
		s.expectDuplicates(b, c)
		s.expectListed(b, c)
		s.expect(s.office("unmerge", numberArg("patient", a)), 200)
		s.runChecks()
		s.expectDuplicates(b, a)
		s.expectListed(a, b)
	})
	run("an interrupted report is completed", func(t *testing.T) {
		s.runChecks()
		s.failUpdates(record.Subject(c))
		s.expect(s.reportDuplicate(a, c), 503)
		s.intercept(nil)
		s.runChecks()
		s.expectDuplicates(c, a)
	})
	run("ten reports, beside ten found duplicates", func(t *testing.T) {
		for i := range 10 {
			s.load(someoneAt(100+i).plain(), harold.with("number", nth(200+i)).plain())
			s.expect(s.reportDuplicate(nth(200+i), a), map[bool]int{true: 204, false: 422}[i < 9])
		}
		s.expect(s.reportDuplicate(a, c), 422)
		s.expect(s.reportDuplicate(a, b), 204)
		s.runChecks()
		if got := s.duplicatesOf(a); len(got) != 20 {
			t.Errorf("the duplicates are %q", got)
		}
	})
	run("invalid reports, and an unfinished upgrade", func(t *testing.T) {
		for body, field := range map[string]string{
			`{"nhsNumber":"C"}`: "reason", `{"nhsNumber":"C","reason":"a\nb"}`: "reason", `{"reason":"x"}`: "nhsNumber",
			`{"nhsNumber":"C","reason":"` + strings.Repeat("é", 201) + `"}`: "reason",
			`{"nhsNumber":"C","reason":"x","urgent":true}`:                  "body", `[]`: "body",
		} {
			w := s.ask("app", "POST", qualityPath+"/Patient/"+a+"/duplicates", strings.Replace(body, "C", c, 1))
			s.expect(w, 400, "errors.0.field", field)
		}
		s.backfilling.Store(true)
		s.expect(s.ask(backOffice, "GET", allDuplicatesPath, ""), 200, "partial", "true")
		s.serve(notFinalised{s})
		s.expect(s.reportDuplicate(a, c), 503)
		s.expect(s.ask(backOffice, "GET", allDuplicatesPath, ""), 503)
	})
}
