package e2e

import (
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/cluster/clustertest"
	"vertebra/storage/record"
)

const dayOfDeath = "2024-05-02"

// doubtCodes returns the codes of an entry's doubts, separated by spaces.
func doubtCodes(entry gjson.Result) string {
	var codes []string
	for _, code := range entry.Get("doubts.#.code").Array() {
		codes = append(codes, code.Str)
	}
	return strings.Join(codes, " ")
}

// expectDoubts registers a death and checks that it is recorded for the person, or else held back with these doubts
// about the person, whose record stays unchanged. It then cancels the registration.
func (s *spine) expectDoubts(name string, n int, died string, sent, person details, doubts string) {
	s.t.Helper()
	before := s.version(person.number, record.Demographics)
	receipt := s.expect(s.register(n, "", died, sent), 201, "doubts", "")
	entry, changed := s.registration(n), s.version(person.number, record.Demographics) != before
	if doubts == "" && (receipt.Get("status").Str != "matched" || entry.Get("nhsNumber").Str != person.number || !changed) {
		s.t.Errorf("%s: not recorded: %s", name, entry)
	}
	if doubts != "" && (receipt.Get("reason").Str != "doubtful" || doubtCodes(entry) != doubts || changed || entry.Get("doubts.0.text").Str == "" ||
		entry.Get("doubtedNhsNumber").Str != person.number || !entry.Get(`candidates.#(nhsNumber=="`+person.number+`")`).Exists()) {
		s.t.Errorf("%s: want the doubts %q, and no change (%t): %s", name, doubts, changed, entry)
	}
	s.expect(s.register(n, "cancelled", died, sent), 200)
}

func informallyDead(d details, day string) string {
	return d.line("U", `,"deceasedDateTime":"`+day+`T10:00:00+00:00","extension":[`+notification("1")+`]`, "")
}

func TestDoubtfulDeaths(t *testing.T) {
	t.Parallel()
	var s *spine
	run := func(name string, story func(t *testing.T)) {
		runStory(t, name, func(t *testing.T) {
			s = newSpine(t)
			s.loadRelatives()
			story(t)
		})
	}
	const elsewhere = "N1 1AA"
	w, bare := winifred, unnumbered(winifred)

	run("identity", func(t *testing.T) {
		secret := details{nth(41), "Crabtree", "Vera", "female", "1950-10-11", "HD3 3AB"}
		unsexed := details{nth(42), "Lowe", "Sam", "unknown", "1951-10-11", "HD3 3AB"}
		s.load(secret.line("V", "", ""), unsexed.plain())
		for i, c := range []struct {
			name         string
			sent, person details
			doubts       string
		}{
			{"everything agrees", w, w, ""},
			{"another sex", w.with("gender", "male"), w, "sex"},
			{"an indeterminate sex", w.with("gender", ""), w, ""},
			{"a record without a gender", unsexed.with("gender", "male"), unsexed, ""},
			{"another middle name", fatherJohn.with("given", "John Peter"), fatherJohn, "further-given-names"},
			{"another middle name and no number", unnumbered(fatherJohn).with("given", "John Peter"), fatherJohn, "further-given-names"},
			{"a middle initial", fatherJohn.with("given", "John P"), fatherJohn, ""},
			{"a middle name that sounds alike", w.with("given", "Winifred Mae"), w, ""},
			{"a middle name that the record lacks", sonJohn.with("given", "John Peter"), sonJohn, ""},

			{"a superseded number", w.with("number", oldWinifred.number), w, ""},
			{"a twin's number", twinOlive.with("number", twinIris.number), twinOlive, "nhs-number"},
			{"the widow's number", husbandFrank.with("number", wifeFrances.number), husbandFrank, "nhs-number"},
			{"an unknown number", w.with("number", nth(99)), w, "nhs-number"},
			{"a typo in the given name", w.with("given", "Binifred"), w, ""},
			{"a middle name as the first", w.with("given", "May"), w, "given-name"},
			{"a nickname", harold.with("given", "Harry"), harold, "given-name"},
			{"no given name", w.with("given", ""), w, "given-name"},
			{"a typo in the family name, elsewhere", w.with("family", "Arkwrigt", "postcode", elsewhere), w, ""},
			{"a new family name at a known postcode", w.with("family", "Remarried", "postcode", "YO1 7HH"), w, ""},
			{"a new family name, elsewhere", w.with("family", "Remarried", "postcode", elsewhere), w, "family-name"},
			{"a restricted person", hiddenMabel, hiddenMabel, ""},
			{"a restricted person with a new family name", hiddenMabel.with("family", "Remarried"), hiddenMabel, "family-name"},
			{"a twin with a similar name and her own number", twinMya, twinMya, ""},
			{"a twin with a similar name and the other's number", twinMya.with("number", twinMia.number), twinMya, "nhs-number"},
			{"the same in a care home", twinMya.with("number", twinMia.number, "postcode", elsewhere), twinMia, "other-person"},
			{"the same without a sex", twinMya.with("number", twinMia.number, "gender", ""), twinMia, "other-person"},
			{"a father with his son's number", fatherJohn.with("number", sonJohn.number), fatherJohn, "nhs-number"},
			{"a mistyped birth date", w.with("birth", "1938-04-19"), w, ""},
			{"a namesake's number", georgeII.with("number", george.number), george, "other-person"},
			{"the own number in a care home, with a namesake elsewhere", george.with("postcode", elsewhere), george, ""},

			{"no number", bare, w, ""},
			{"no number, former names and postcode", bare.with("family", "Thwaite", "given", "Wendy", "postcode", "YO1 7HH"), w, ""},
			{"no number, a typo in the family name", bare.with("family", "Arkright"), w, ""},
			{"no number, another postcode", bare.with("postcode", elsewhere), w, "postcode"},
			{"no number, no postcode", bare.with("postcode", ""), w, "postcode"},
			{"no number, a given name that sounds alike", bare.with("given", "Winnifred"), w, "given-name"},
			{"no number, no given name", bare.with("given", ""), w, "given-name"},
			{"no number, no family name", bare.with("family", "-"), w, "family-name"},
			{"no number, restricted", unnumbered(hiddenMabel), hiddenMabel, "restricted"},
			{"no number, very restricted", unnumbered(secret), secret, "withheld"},
		} {
			s.expectDoubts(c.name, i+1, dayOfDeath, c.sent, c.person, c.doubts)
		}
	})
	run("signs of life", func(t *testing.T) {
		s.vaccinate(harold.number, "L1", "34680411000001107", "2024-05-05")
		s.expectDoubts("vaccinated 3 days later", 1, dayOfDeath, harold, harold, "")
		at, _ := s.vaccinate(harold.number, "L1", "34680411000001107", "2024-05-06")
		s.expectDoubts("vaccinated 4 days later", 2, dayOfDeath, harold, harold, "sign-of-life")
		s.expect(s.ask("app:imms", "DELETE", at, ""), 204)
		s.expectDoubts("the vaccination was deleted", 3, dayOfDeath, harold, harold, "")

		s.openSubmissions()
		visit := func(d details, status, start string) string {
			return fmt.Sprintf(`{"resourceType":"Encounter","identifier":[{"value":%q}],"status":%q,"class":{"code":"AMB"},`+
				`"subject":{"identifier":{"value":%q}},"period":{"start":%q,"end":"2024-07-01"}}`+"\n", d.number+status, status, d.number, start)
		}
		duplicate := twinIris.with("number", nth(43), "postcode", elsewhere)
		s.load(duplicate.plain())
		s.submit("CLINIC", "l1", visit(w, "finished", "2024-04-01")+visit(w, "planned", "2024-06-01")+visit(w, "cancelled", "2024-06-01")+
			visit(george, "finished", "2024-06-01")+visit(duplicate, "finished", "2024-06-01"))
		s.submissionReport("l1")
		s.load(mergedInto(duplicate, twinIris.number))
		s.expectDoubts("encounters that began earlier, or never", 4, dayOfDeath, w, w, "")
		s.expectDoubts("a later encounter", 5, dayOfDeath, george, george, "sign-of-life")
		s.expectDoubts("a later encounter under a superseded number", 6, dayOfDeath, twinIris, twinIris, "sign-of-life")
	})
	run("a date of death from another source", func(t *testing.T) {
		s.load(informallyDead(harold, "2024-04-01"), informallyDead(george, "2024-03-31"))
		s.expectDoubts("32 days away", 1, dayOfDeath, george, george, "date-of-death")
		s.expect(s.register(2, "", dayOfDeath, harold), 201, "status", "matched")
		s.expect(s.register(3, "", dayOfDeath, w), 201, "status", "matched")
		for _, day := range []string{"2024-01-02", "2024-01-02", "2023-01-02"} { // the date to be replaced is the registration's own
			s.expect(s.register(2, "formal_correction", day, harold), 200, "status", "matched")
			s.expect(s.register(3, "formal_correction", day, w), 200, "status", "matched")
		}
	})
	run("other reasons come first", func(t *testing.T) {
		moved := bare.with("postcode", elsewhere)
		s.expect(s.register(1, "", "2024-05", moved), 201, "reason", "partial-date")
		s.expect(s.register(2, "", dayOfDeath, w), 201, "status", "matched")
		s.expect(s.register(3, "", dayOfDeath, moved), 201, "reason", "already-registered")
	})
	run("corrections", func(t *testing.T) {
		s.expect(s.register(1, "", dayOfDeath, bare), 201, "status", "matched")
		s.expect(s.register(1, "formal_correction", "2024-05-03", bare.with("postcode", elsewhere)), 200, "status", "unresolved", "reason", "doubtful")
		s.expectDeath(w, dayOfDeath, "2", "2")
		s.expect(s.ask(backOffice, "GET", deathsPath+"?reason=doubtful", ""), 200, "total", "1", "registrations.0.doubts.0.code", "postcode")
		s.expect(s.register(1, "formal_correction", "2024-05-03", bare), 200, "status", "matched")
		s.expectDeath(w, "2024-05-03", "2", "3")
		s.registration(1, "doubts", "", "doubtedNhsNumber", "")
	})
	run("the back office overrules doubts, but has not seen a corrected date", func(t *testing.T) {
		s.vaccinate(harold.number, "L1", "34680411000001107", "2024-05-20")
		s.expect(s.register(1, "", dayOfDeath, harold), 201, "reason", "doubtful")
		s.expect(s.resolve(1, `{"nhsNumber":"`+harold.number+`"}`), 200, "status", "matched")
		s.expect(s.register(1, "typographical", dayOfDeath, harold), 200, "status", "matched")
		s.expect(s.register(1, "typographical", "2023-05-02", harold), 200, "reason", "doubtful")
		s.expectDeath(harold, dayOfDeath, "2", "2")
	})
	run("the daily matching", func(t *testing.T) {
		late := details{nth(44), "Tardy", "Tom", "male", "1932-02-02", "XX1 1XX"}
		s.expect(s.register(1, "", dayOfDeath, late.with("number", "", "postcode", elsewhere)), 201, "reason", "none")
		s.load(late.plain())
		s.pass(aDay + aDay/24)
		s.await("the daily matching", func() bool { return s.registration(1).Get("reason").Str != "none" })
		s.registration(1, "reason", "doubtful")
		s.expectDeath(late, "", "", "1")
	})
}

// recordUnconfirmed records a death for a person without confirming the match, as earlier releases did.
func (s *spine) recordUnconfirmed(n int, sent, person details) {
	s.t.Helper()
	s.expect(s.register(n, "", dayOfDeath, sent), 201, "status", "unresolved")
	s.expect(s.resolve(n, `{"nhsNumber":"`+person.number+`"}`), 200)
	key := record.Key{Subject: record.Subject(fmt.Sprint("death/", n)), Table: record.DeathRegistrations}
	s.change(string(key.Subject), func(r record.Reader) (record.Mutation, error) {
		rec, _, err := r.Get(key)
		body := strings.Replace(string(rec.Body), `"way":"by-hand"`, `"way":"at-once"`, 1)
		return record.Mutation{Subject: key.Subject, Writes: []record.Write{{Key: key, Version: rec.Version + 1, Body: []byte(body), SameDocument: rec.Index}}}, err
	})
}

func TestReviewOfRecordedDeaths(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newSpine(t)
		s.loadRelatives()
		s.load(informallyDead(harold, "2020-01-01"))
		s.expect(s.register(1, "", dayOfDeath, winifred), 201, "status", "matched")
		s.recordUnconfirmed(2, twinOlive.with("number", twinIris.number), twinIris)
		s.expect(s.register(3, "", dayOfDeath, unnumbered(hiddenMabel)), 201, "reason", "doubtful")
		s.expect(s.resolve(3, `{"nhsNumber":"`+hiddenMabel.number+`"}`), 200)
		s.expect(s.register(4, "", dayOfDeath, sonJohn.with("gender", "female")), 201, "reason", "doubtful")
		s.recordUnconfirmed(5, harold, harold)
		s.expect(s.register(6, "", dayOfDeath, george), 201, "status", "matched")
		s.vaccinate(george.number, "L1", "34680411000001107", "2024-10-01")

		review := func(query string) *httptest.ResponseRecorder {
			return sendAdmin(s.edge, "GET", "/admin/v1/deaths/review"+query, "")
		}
		versions := func() (all []uint64) {
			for n, d := range []details{winifred, twinIris, hiddenMabel, sonJohn, harold, george} {
				all = append(all, s.version(d.number, record.Demographics), s.version(fmt.Sprint("death/", n+1), record.DeathRegistrations))
			}
			return all
		}
		before := versions()
		var listed []string
		for after, pages := "", 0; pages == 0 || after != ""; pages++ {
			page := s.expect(review("?limit=2&after="+after), 200, "examined", []string{"2", "2", "1"}[pages])
			for _, death := range page.Get("deaths").Array() {
				listed = append(listed, fmt.Sprint(death.Get("registration"), " ", death.Get("nhsNumber"), " ", doubtCodes(death)))
			}
			after = page.Get("next").Str
		}
		want := []string{"2 " + twinIris.number + " no-match given-name other-person", "5 " + harold.number + " date-of-death", "6 " + george.number + " sign-of-life"}
		if !slices.Equal(listed, want) {
			t.Errorf("listed %q, want %q", listed, want)
		}
		if !slices.Equal(before, versions()) {
			t.Error("the review changed a record")
		}
		s.expect(review(""), 200, "examined", "5", "deaths.#", "3", "next", "")
		s.mu.Lock()
		entry := s.accesses[len(s.accesses)-1]
		s.mu.Unlock()
		for _, d := range []details{twinIris, harold, george} {
			if entry.Service != "operator" || !slices.Contains(entry.Subjects, record.Subject(d.number)) {
				t.Errorf("the audit entry of %s does not name %s", entry.Service, d.given)
			}
		}
		for _, query := range []string{"?limit=1001", "?limit=0", "?after=x", "?other=1"} {
			s.expect(review(query), 400)
		}
	})
}
