package e2e

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/api/framework/matching"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/server/apitest"
	"vertebra/api/services/demographics"
	"vertebra/cluster/clustertest"
	"vertebra/index"
	"vertebra/storage/record"
)

// nearMistakes has the changes of a field that make a near match of winifred, and no ordinary one.
var nearMistakes = [][]string{
	{"birth", "1938-09-04"}, {"birth", "1938-04-19"}, {"birth", "1938-05-09"}, {"birth", "1983-04-09"},
	{"gender", "male"}, {"family", "Holroyd"}, {"given", "Baby"},
}

// candidates returns the NHS number and the grade of each candidate of a $match, or its error code.
func (s *spine) candidates(as, body string) string {
	w := s.ask(as, "POST", pds+"/Patient/$match", body)
	response := s.expect(w, w.Code)
	got := response.Get("issue.0.details.coding.0.code").Str
	for _, entry := range response.Get("entry").Array() {
		got += " " + entry.Get("resource.id").Str + " " + entry.Get("search.extension.0.valueCode").Str
	}
	return strings.TrimSpace(got)
}

// duplicatesOf returns the other numbers that the back office sees with a patient, in order.
func (s *spine) duplicatesOf(number string) (others []string) {
	issues := s.expect(s.ask(backOffice, "GET", qualityPath+"/Patient/"+number, ""), 200)
	for _, other := range issues.Get(`issues.#(code=="possible-duplicate").duplicates`).Array() {
		others = append(others, other.Str)
	}
	return slices.Sorted(slices.Values(others))
}

// runChecks runs the duplicate checks of all changes and loads so far, and those that follow from them.
func (s *spine) runChecks() {
	for range 3 {
		s.pass(20 * time.Second)
		clustertest.Pause(s.t, time.Second)
	}
}

// expectDuplicates checks a patient's possible duplicates.
func (s *spine) expectDuplicates(number string, want ...string) {
	s.t.Helper()
	if got := s.duplicatesOf(number); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		s.t.Errorf("the duplicates of %s are %q, want %q", number, got, want)
	}
}

// runBackfill applies a backfill to the records of some patients.
func (s *spine) runBackfill(name string, numbers ...string) {
	b := backfills(name)[0]
	for _, n := range numbers {
		key := record.Key{Subject: record.Subject(n), Table: b.Table}
		err := s.env().Store.View(s.t.Context(), key.Subject, func(r record.Reader) error {
			rec, _, err := r.Get(key)
			if update, needed := b.TxnFor(rec); needed {
				s.change(n, update.Rule)
			}
			return err
		})
		if err != nil {
			s.t.Fatal(err)
		}
	}
}

func TestNearMatchesAreOfferedAndFlagged(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newIdentitySpine(t)
		const worker = "user:clinician"
		s.load(winifred.plain())
		var seconds []string
		var lines []string
		for i, mistake := range nearMistakes {
			second := winifred.with(mistake...).with("number", nth(20+i))
			if got := s.candidates(worker, matchBody(unnumbered(second))); got != winifred.number+" possible" {
				t.Errorf("%s: the candidates are %q", mistake, got)
			}
			seconds, lines = append(seconds, second.number), append(lines, second.plain())
		}
		s.load(lines...)
		s.runChecks()
		s.expectDuplicates(winifred.number, seconds...)
		s.expectDuplicates(seconds[4], winifred.number)
		want := winifred.number + " certain " + strings.Join(seconds, " possible ") + " possible"
		if got := s.candidates(worker, matchBody(unnumbered(winifred))); got != want {
			t.Errorf("the candidates are %q, want %q", got, want)
		}

		// A move, a restriction, a merge and a decision each end a pair.
		s.load(winifred.with("number", seconds[0], "birth", "1938-09-04", "postcode", "M1 1AA").plain())
		s.expect(s.office("restrict", numberArg("patient", seconds[1]), codeArg("confidentiality", "R")), 200)
		s.expect(s.office("merge", mergeArgs(seconds[2], winifred.number)), 200)
		s.expect(s.office("not-duplicate", numberArg("patient", seconds[3]), numberArg("other-patient", winifred.number)), 200)
		s.runChecks()
		s.expectDuplicates(winifred.number, seconds[4:]...)

		// A temporary address counts as current, and birth orders distinguish twins.
		visitor := harold.with("number", nth(40), "birth", "1944-03-16", "postcode", "M1 1AA")
		s.load(harold.line("U", `,"multipleBirthInteger":1`, ""),
			harold.with("number", nth(41), "gender", "female").line("U", `,"multipleBirthInteger":2`, ""),
			strings.Replace(visitor.plain(), `"address":[`, `"address":[{"use":"temp","postalCode":"OL14 5QG"},`, 1))
		s.runChecks()
		s.expectDuplicates(harold.number, visitor.number)
		secondBorn := strings.Replace(matchBody(unnumbered(harold).with("birth", "1945-03-15")), `"gender"`, `"multipleBirthInteger":2,"gender"`, 1)
		if got := s.candidates(worker, secondBorn); got != "" {
			t.Errorf("a twin's candidates are %q", got)
		}

		s.serve(notFinalised{s})
		if got := s.candidates(worker, matchBody(unnumbered(winifred))); got != winifred.number+" certain" {
			t.Errorf("beside an older node, the candidates are %q", got)
		}
	})
}

// A patient checked by an earlier release has a state but no queue entry.
func TestStoredPatientsAreCheckedForNearMatches(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newSpine(t)
		second := winifred.with("number", nth(20), "birth", "1938-09-04")
		for _, d := range []details{winifred, second} {
			seed, err := demographics.ParseSeedAt([]byte(d.plain()), s.Now())
			if err != nil {
				t.Fatal(err)
			}
			s.change(d.number, func(r record.Reader) (record.Mutation, error) {
				m, err := s.edge.Rule(seed.Subject(), seed.Put)(r)
				apitest.Without(record.QualityQueues)(&m)
				m.Appends = nil
				return m, err
			})
		}
		s.runChecks()
		s.expectDuplicates(winifred.number)
		s.runBackfill("near-matches", winifred.number, second.number)
		s.runChecks()
		s.expectDuplicates(winifred.number, second.number)

		// An earlier release also wrote a state without the posting of the list.
		s.change(second.number, txn.Rule(record.Subject(second.number), func(tx *txn.Tx) error {
			state, _, err := tx.Get(record.Key{Subject: tx.Subject(), Table: record.Quality})
			tx.Put(record.Write{Key: state.Key, Body: slices.Clone(state.Body)})
			return err
		}))
		s.expectListed(winifred.number)
		s.runBackfill("duplicate-list", winifred.number, second.number)
		s.expectListed(winifred.number, second.number)
	})
}

func TestACrowdedPostcodeHasNoNearMatches(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newSpine(t)
		resident := func(i int) string {
			return fmt.Sprintf(`{"resourceType":"Patient","id":%q,"address":[{"use":"home","postalCode":"HX1 5ER"}]}`, nth(100+i))
		}
		var residents []service.Update
		for i := 1; i < matching.MaxResidents; i++ {
			seed, err := demographics.ParseSeedAt([]byte(resident(i)), s.Now())
			if err != nil {
				t.Fatal(err)
			}
			residents = append(residents, service.Update{Subject: seed.Subject(), Func: seed.Put})
		}
		store := s.env().Store
		if err := store.UpdateMany(t.Context(), residents); err != nil {
			t.Fatal(err)
		}
		s.load(winifred.plain())
		swapped := unnumbered(winifred).with("birth", "1938-09-04")
		person := matching.Details{
			Names:  []matching.Name{{Family: swapped.family, Given: "Winifred"}},
			Gender: swapped.gender, Birth: swapped.birth, Postcode: swapped.postcode,
		}.Resident()
		// In a large cluster, no single node has all the residents.
		spread := matching.NearSearch{Index: demographics.Index{}, Now: s.Now()}
		spread.Search = func(ctx context.Context, q *index.Query) (service.SearchResult, error) {
			q.MaxPostings = 0
			found, err := store.SearchWithin(ctx, 0, q)
			found.Remote = true
			return found, err
		}
		for _, want := range []int{1, 0} {
			offered := s.candidates("user:clinician", matchBody(swapped))
			found, err := spread.Find(t.Context(), person, nil, 10)
			if err != nil || len(found) != want || strings.Count(offered, "possible") != want {
				t.Errorf("offered %q and found %d, want %d: %v", offered, len(found), want, err)
			}
			s.load(resident(0))
		}
	})
}

func TestBirthsThatAreNotifiedTwice(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newIdentitySpine(t)
		mother, motherBefore, stranger := winifred.number, george.number, harold.number
		s.load(winifred.line("R", "", ""), george.plain(), harold.plain())
		notify := func(mother, family string, daysAgo, order int) string {
			body := birthNotification(mother, family, s.Now().AddDate(0, 0, -daysAgo).Format(time.DateOnly))
			body = strings.Replace(body, `"gender"`, fmt.Sprintf(`"multipleBirthInteger":%d,"gender"`, order), 1)
			body = strings.NewReplacer(`"Jane"`, `"Baby"`, "2001-02-03", s.Now().AddDate(0, 0, -1).Format(time.DateOnly)).Replace(body)
			return s.expect(s.ask("user:clinician", "POST", pds+"/Patient/$process-birth-details", body), 201).Get("id").Str
		}
		first, again := notify(mother, "Haigh", 3, 1), notify(mother, "Stansfield", 2, 1)
		twin, older := notify(mother, "Illing", 3, 2), notify(mother, "Jagger", 5, 1)
		underOldNumber, unrelated := notify(motherBefore, "Kitson", 3, 2), notify(stranger, "Lumb", 3, 1)
		s.runChecks()
		s.expectDuplicates(first, again)
		s.expectDuplicates(again, first)
		for _, n := range []string{twin, older, underOldNumber, unrelated} {
			s.expectDuplicates(n)
		}
		s.expectListed(first, again)

		s.expect(s.office("merge", mergeArgs(motherBefore, mother)), 200)
		s.expect(s.office("unlink", numberArg("patient", again), numberArg("other-patient", mother)), 200)
		s.runChecks()
		s.expectDuplicates(twin, underOldNumber)
		s.expectListed(twin, underOldNumber)
	})
}

// Whatever runs unattended has the same results with and without near matches in the store. So has a user's $match if
// they are restricted.
func TestNothingActsOnANearMatch(t *testing.T) {
	t.Parallel()
	var results [2][]string
	for world, name := range []string{"without", "with"} {
		runStory(t, name, func(t *testing.T) {
			s, rng := newSpine(t), rand.New(rand.NewPCG(165, 0))
			s.openMailboxes()
			note := func(result ...any) { results[world] = append(results[world], fmt.Sprint(result...)) }
			var rows []string
			for i := range 4 * len(nearMistakes) {
				// The people share nothing with each other, and about half of them have a record.
				d := winifred.with("number", nth(100+i), "postcode", fmt.Sprintf("HX%d 5ER", i+1))
				near := d.with(nearMistakes[i%len(nearMistakes)]...).with("number", nth(200+i))
				for _, p := range []*details{&d, &near} {
					p.birth = strings.NewReplacer("1938", fmt.Sprint(1920+i), "1983", fmt.Sprint(1960+i)).Replace(p.birth)
				}
				if rng.IntN(2) == 0 {
					s.load(d.plain())
				}
				security := []string{"U", "U", "R", "V"}[rng.IntN(4)]
				if security == "V" && near.birth == d.birth { // a family name and birth date find such a patient by design
					security = "R"
				}
				if world == 1 {
					s.load(near.line(security, "", ""))
				}
				d = unnumbered(d)

				offered := s.candidates("user:clinician", matchBody(d))
				if strings.Contains(offered, near.number) != (world == 1 && security == "U") {
					t.Errorf("%v, beside %s %v: a user is offered %q", d, security, near, offered)
				}
				note(s.candidates("app", matchBody(d)))
				note(s.candidates("user:clinician", matchBody(d, `{"name":"onlyCertainMatches","valueBoolean":true}`)))
				search := fmt.Sprintf("%s/Patient?family=%s&given=Winifred&gender=female&birthdate=eq%s&address-postalcode=%s",
					pds, d.family, d.birth, strings.ReplaceAll(d.postcode, " ", ""))
				for _, fuzzy := range []string{"", "&_fuzzy-match=true"} {
					note(s.expect(s.ask("user:clinician", "GET", search+fuzzy, ""), 200).Get("entry.#.[search,resource.id]"))
				}
				rows = append(rows, fmt.Sprintf("r%d,,%s,Winifred,May,2,%s,,,,,,,,%s", i, d.family,
					strings.ReplaceAll(d.birth, "-", ""), d.postcode))
				if i%2 == 0 {
					note(s.expect(s.register(i+1, "", "2024-05-01", d), 201).Get("status"))
					note(strings.Contains(s.readPatient(near.number).Body.String(), "deceased"))
					continue
				}
				s.sendTrace(traceFile(rows...))
				reply, _ := s.traceReply()
				note(reply)
				rows = nil
				create := strings.NewReplacer("Jane", "Winifred", "1984-03-02", d.birth).Replace(createPatientBody(d.family, d.postcode))
				w := s.ask("user:clinician", "POST", pds+"/Patient", create)
				note(w.Code, s.expect(w, w.Code).Get("issue.0.diagnostics"))
			}
		})
	}
	for i, without := range results[0] {
		if with := results[1][i]; with != without {
			t.Errorf("result %d is %q with near matches, and %q without", i, with, without)
		}
	}
	for _, outcome := range []string{"certain", "201", "found for supplied", " matched ", ",00,", ",98,"} {
		if !strings.Contains(strings.Join(results[0], " "), outcome) {
			t.Errorf("no result has %s: %q", outcome, results[0])
		}
	}
}
