package e2e

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/api/framework/txn"
	"vertebra/api/services/pointers"
	"vertebra/api/services/prescriptions"
	"vertebra/api/services/prescriptions/message"
	"vertebra/api/services/prescriptions/operations"
	"vertebra/cluster/clustertest"
	"vertebra/storage/record"
)

const (
	recallPath       = "/recall/v1"
	recordSearchPath = "/record-search/v1/Patient/"
	// The person and the first medicine of the prescription's messages.
	prescribed, amoxicillin = "9995000008", "39732311000001104"
	vaccineA, vaccineB      = "39114911000001105", "39115611000001103"
)

func snomedConcept(code, display string) string {
	return fmt.Sprintf(`{"coding":[{"system":"http://snomed.info/sct","code":%q,"display":%q}]}`, code, display)
}

// vaccinate creates a vaccination and returns its URL and body.
func (s *spine) vaccinate(number, lot, code, day string) (at, body string) {
	s.t.Helper()
	body = dose(s.t, number, uuid.NewString(), "lotNumber", strconv.Quote(lot), "vaccineCode", snomedConcept(code, "Fluenz"), "occurrenceDateTime", `"`+day+`T10:20:00+00:00"`)
	w := s.ask("app:imms", "POST", imms, body)
	s.expect(w, 201)
	return imms + "/" + path.Base(w.Header().Get("Location")), body
}

func (s *spine) change(subject string, rule func(record.Reader) (record.Mutation, error)) {
	s.t.Helper()
	if _, err := s.Update(s.t.Context(), record.Subject(subject), record.RequestID{}, rule); err != nil {
		s.t.Fatal(err)
	}
}

// storeActivity stores a Procedure as a submission does.
func (s *spine) storeActivity(number, members string) {
	s.change(number, func(record.Reader) (record.Mutation, error) {
		key := record.Key{Subject: record.Subject(number), Table: record.Activities, Rest: uuid.NewString()}
		return record.Mutation{Subject: key.Subject, Writes: []record.Write{{Key: key, Version: 1, Attributes: []byte("Procedure\x00RR8"),
			Body: []byte(`{"resourceType":"Procedure",` + members + `}`)}}}, nil
	})
}

// prescribe sends one of the prescription's messages, dated now.
func (s *spine) prescribe(as, at, name string, edits ...string) gjson.Result {
	s.t.Helper()
	now := s.Now().UTC()
	body := strings.NewReplacer("2026-11-20T11:00:00Z", now.Format(time.RFC3339), "2027-09-01", now.AddDate(0, 9, 0).Format(time.DateOnly),
		"2026-11-20", now.Format(time.DateOnly)).Replace(prescriptionMessage(s.t, name))
	return s.expect(s.ask(as, "POST", prescriptionBase+at, withJSON(body, edits...), "Content-Type", "application/fhir+json"), 200)
}

func (s *spine) recall(query string, values ...string) gjson.Result {
	s.t.Helper()
	return s.expect(s.ask("app:recall", "GET", recallPath+"?"+query, ""), 200, values...)
}

// lastAccessed returns the patients of the newest audit entry.
func (s *spine) lastAccessed() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return fmt.Sprint(len(s.accesses[len(s.accesses)-1].Subjects), " ", s.accesses[len(s.accesses)-1].Operation)
}

func someoneNumbered(n int) details {
	return details{nth(n), "Family" + string(rune('a'+n%26)), "Ann", "female", fmt.Sprint(1900+n, "-01-02"), "HX1 2AB"}
}

func mergedInto(d details, retained string) string {
	return d.line("U", "", `"supersededBy":"`+retained+`"`)
}

func TestRecall(t *testing.T) {
	t.Parallel()
	var s *spine
	run := func(name string, story func(t *testing.T)) {
		runStory(t, name, func(t *testing.T) {
			s = newSpine(t)
			story(t)
		})
	}
	run("who is told of whom", func(t *testing.T) {
		open, restricted, hidden, old, oldHidden, withdrawn := someoneNumbered(1), someoneNumbered(2), someoneNumbered(3), someoneNumbered(4), someoneNumbered(5), someoneNumbered(6)
		s.load(open.line("U", withPractice, ""), restricted.line("R", withPractice, ""), hidden.line("V", withPractice, ""), old.plain(), oldHidden.plain(), someoneNumbered(8).line("V", "", ""))
		for i, d := range []details{open, restricted, hidden, old, oldHidden, withdrawn, someoneNumbered(7), someoneNumbered(8)} {
			s.vaccinate(d.number, "ab-12 3", vaccineA, fmt.Sprint("2025-10-1", i))
		}
		s.vaccinate(open.number, "other", vaccineA, "2025-11-01")
		s.load(mergedInto(old, open.number), mergedInto(oldHidden, hidden.number), withdrawn.line("U", "", `"invalidated":true`))
		before := s.Now().Truncate(time.Millisecond)
		resp := s.recall("lot="+url.QueryEscape(" AB1–23"), "total", "3", "withheld", "3", "next", "", "people",
			`[{"nhsNumber":"`+open.number+`","when":"2025-10-13T10:20:00+00:00","code":"`+vaccineA+`","lot":"ab-12 3","organisation":"FX127","practice":"A83008"},`+
				`{"nhsNumber":"`+restricted.number+`","when":"2025-10-11T10:20:00+00:00","code":"`+vaccineA+`","lot":"ab-12 3"},`+
				`{"nhsNumber":"`+nth(7)+`","when":"2025-10-16T10:20:00+00:00","code":"`+vaccineA+`","lot":"ab-12 3","organisation":"FX127"}]`)
		if asOf := resp.Get("asOf").Time(); asOf.Before(before) || asOf.After(s.Now()) {
			t.Errorf("as of %v, asked at %v", asOf, before)
		}
		if got := s.lastAccessed(); got != "3 FindRecipients" {
			t.Error("in the log:", got)
		}
		s.expect(s.ask("user:backoffice", "GET", recallPath+"?lot=ab123", ""), 200, "total", "6", "withheld", "0", "people.#(withheld==true)#.nhsNumber",
			`["`+hidden.number+`","`+withdrawn.number+`","`+nth(8)+`"]`, "people.2.practice", "", "people.2.organisation", "")
		s.recall("lot=ab123&limit=1", "total", "3", "people.#", "1")
		if got := s.lastAccessed(); got != "1 FindRecipients" {
			t.Error("in the log:", got)
		}
	})
	run("refusals", func(t *testing.T) {
		for query, text := range map[string]string{
			"": "lot or medicine is required", "from=2025-01-01": "lot or medicine", "lot=-&medicine=1": "lot has nothing", "medicine=aspirin": "medicine must",
			"lot=1&from=1.1.2025": "from must", "lot=1&to=2025-02-30": "to must", "lot=1&from=2025-02-02&to=2025-02-01": "not be after", "lot=1&limit=0": "limit must",
			"lot=1&limit=1001": "limit must", "lot=1&after=9995000008": "after must", "lot=1&lot=2": "given once", "lot=1&batch=1": "batch is not",
		} {
			if got := s.expect(s.ask("app:recall", "GET", recallPath+"?"+query, ""), 400, "issue.0.code", "invalid").Get(diagnosis).Str; !strings.Contains(got, text) {
				t.Errorf("%s: %s", query, got)
			}
		}
		for _, as := range []string{"app", "user:clinician", "patient-access"} {
			s.expect(s.ask(as, "GET", recallPath+"?lot=1", ""), 403)
		}
	})
	run("what was dispensed", func(t *testing.T) {
		s.prescribe("user:prescriber", "/$process-message", "order.json")
		release := s.prescribe("user:dispenser", "/Task/$release", "release.json").Get("id").Raw
		s.recall("medicine="+amoxicillin, "total", "0")
		notify := func(id, lot string, edits ...string) {
			s.prescribe("user:dispenser", "/$process-message", "dispense.json", append([]string{"identifier.value", strconv.Quote(id), "entry.0.resource.response.identifier", release,
				"entry.2.resource.type.coding.0.code", `"0004"`, "entry.1.resource.medicationCodeableConcept", "", "entry.1.resource.medicationReference", `{"reference":"#pack"}`,
				"entry.1.resource.contained.-1", `{"resourceType":"Medication","id":"pack","code":` + snomedConcept("222222", "Amoxil") + `,"batch":{"lotNumber":"` + lot + `"}}`}, edits...)...)
		}
		first := uuid.NewString()
		notify(first, "B1")
		s.recall("medicine="+amoxicillin, "people.#.nhsNumber", `["`+prescribed+`"]`, "people.0.lot", "B1", "people.0.organisation", "VNE51")
		s.recall("lot=b1", "people.0.code", "222222")
		s.recall("medicine=322341003", "total", "0") // not dispensed yet
		notify(uuid.NewString(), "B2", "entry.0.resource.extension", `[{"url":"https://fhir.nhs.uk/StructureDefinition/Extension-replacementOf","valueIdentifier":{"value":"`+first+`"}}]`)
		s.recall("lot=b1", "total", "0")
		s.recall("lot=b2&medicine=222222", "total", "1")

		var stored record.Record // in the format of an earlier release
		s.change(prescribed, func(r record.Reader) (m record.Mutation, err error) {
			for stored, err = range r.Scan(prescribed, record.Prescriptions) {
				stored.Attributes, stored.Body = nil, slices.Clone(stored.Body)
				m = record.Mutation{Subject: prescribed, Writes: []record.Write{{Key: stored.Key, Version: stored.Version + 1, Body: stored.Body}}}
			}
			return m, err
		})
		s.recall("lot=b2", "total", "0")
		s.recall("medicine="+amoxicillin, "total", "1")
		// A later release stores the packs, but without a lot that it cannot read.
		s.change(prescribed, txn.Rule(stored.Key.Subject, prescriptions.BackfillPacks(stored, func(body []byte) []prescriptions.NotifiedItem {
			b, _ := message.ReadBundle(bytes.ReplaceAll(body, []byte(`"B2"`), []byte("true")))
			return message.DispensedItems(b)
		})))
		s.recall("lot=b2", "total", "0")
		s.recall("medicine=222222", "total", "1")
		backfill := func() (version uint64) {
			s.change(prescribed, func(r record.Reader) (record.Mutation, error) {
				rec, _, _ := r.Get(stored.Key)
				version = rec.Version
				subject, update := operations.ProductLotBackfill("").Update(rec)
				return txn.Run(r, subject, update)
			})
			return version
		}
		backfill()
		s.recall("lot=b2", "total", "1")
		if first, second := backfill(), backfill(); first != second {
			t.Error("the backfill rewrites a prescription that it does not change")
		}
	})
	run("what was submitted", func(t *testing.T) {
		used := `"contained":[{"resourceType":"Device","lotNumber":"D1","type":` + snomedConcept("333333", "Hip") + `},{"resourceType":"Medication","batch":{"lotNumber":"M1"},"code":` + snomedConcept("444444", "Cement") + `}]`
		s.storeActivity(nth(1), `"status":"completed","performedDateTime":"2025-03-04",`+used)
		s.storeActivity(nth(2), `"status":"not-done","performedDateTime":"2025-03-04",`+used)
		s.storeActivity(nth(3), `"status":"completed","performedDateTime":"2024","usedCode":[`+snomedConcept("444444", "Cement")+`]`)
		s.recall("lot=d1", "people", `[{"nhsNumber":"`+nth(1)+`","when":"2025-03-04","code":"333333","lot":"D1","organisation":"RR8"}]`)
		s.recall("lot=d1&medicine=444444", "total", "0")
		s.recall("medicine=444444&from=2024-05-01&to=2024-05-31", "people.#.nhsNumber", `["`+nth(3)+`"]`)
		s.storeActivity(nth(4), `"performedPeriod":{"start":"2025-02-20","end":"2025-03-10"},`+used)
		s.recall("lot=d/1&from=2025-03-05&to=2025-03-06", "people.#.nhsNumber", `["`+nth(4)+`"]`, "people.0.when", "2025-02-20")
	})
	run("a vaccination counts on its British day", func(t *testing.T) {
		body := dose(t, nth(1), uuid.NewString(), "lotNumber", `"KX/55.03"`, "occurrenceDateTime", `"2025-06-30T23:30:00+00:00"`)
		s.expect(s.ask("app:imms", "POST", imms, body), 201)
		s.recall("lot=kx5503&from=2025-07-01&to=2025-07-01", "total", "1")
		s.recall("lot=kx5503&to=2025-06-30", "total", "0")
	})
	run("a dose without an NHS number is only counted", func(t *testing.T) {
		s.storeActivity("no-number/1", `"contained":[{"resourceType":"Device","lotNumber":"D1"}]`)
		for _, as := range []string{"app:recall", "user:backoffice"} {
			s.expect(s.ask(as, "GET", recallPath+"?lot=D1", ""), 200, "total", "0", "withheld", "1", "people", "[]")
		}
	})
	run("all pages are what a scan finds", func(t *testing.T) {
		type given struct{ number, lot, code, day, at, body string }
		var all []given
		random := rand.New(rand.NewPCG(1, 2))
		pick := func(of ...string) string { return of[random.IntN(len(of))] }
		days := []string{"2023-01-01", "2025-10-01", "2025-10-02", "2025-10-03"}
		for range 80 {
			g := given{number: nth(random.IntN(15)), lot: pick("A", "B", "C"), code: pick(vaccineA, vaccineB), day: pick(days...)}
			switch i := random.IntN(4*len(all) + 1); {
			case i < len(all)/2:
				s.expect(s.ask("app:imms", "DELETE", all[i].at, ""), 204)
				all = slices.Delete(all, i, i+1)
			case i < len(all) && all[i].body != "":
				s.expect(s.ask("app:imms", "PUT", all[i].at, withJSON(all[i].body, "id", strconv.Quote(path.Base(all[i].at)), "lotNumber", strconv.Quote(g.lot)), "E-Tag", "1"), 200)
				all[i].lot, all[i].body = g.lot, ""
			default:
				g.at, g.body = s.vaccinate(g.number, g.lot, g.code, g.day)
				all = append(all, g)
			}
			lot, code, from, to := pick("", "A", "B"), pick("", "", vaccineA), pick("", "", days[0], days[1], days[2]), pick("", "", days[2], days[3])
			if lot == "" {
				code = vaccineB
			}
			var want, got []string
			for _, g := range all {
				if (lot == "" || g.lot == lot) && (code == "" || g.code == code) && g.day >= from && (to == "" || g.day <= to) {
					want = append(want, g.number)
				}
			}
			want = slices.Compact(slices.Sorted(slices.Values(want)))
			query := fmt.Sprintf("lot=%s&medicine=%s&from=%s&to=%s&limit=4&after=", lot, code, from, to)
			for after, more := "", true; more; more = after != "" {
				page := s.recall(query+after, "total", strconv.Itoa(len(want)))
				for _, number := range page.Get("people.#.nhsNumber").Array() {
					got = append(got, number.Str)
				}
				after = page.Get("next").Str
			}
			if !slices.Equal(got, want) {
				t.Fatalf("%s: %v, want %v", query, got, want)
			}
		}
	})
	run("text in a record", func(t *testing.T) {
		search := func(number, query string, status int, values ...string) {
			t.Helper()
			s.expect(s.ask("user:clinician", "GET", recordSearchPath+number+"?"+query, ""), status, values...)
		}
		old := someoneNumbered(1)
		s.load(patientWithLocation(prescribed, "U", "Quincey"), old.plain())
		s.prescribe("user:prescriber", "/$process-message", "order.json")
		s.vaccinate(old.number, "Z9", vaccineA, "2025-10-01")
		s.storeActivity(old.number, `"performedDateTime":"2024-01-01","note":[{"text":"Rash after amoxicillin, at 1 Secret Street"}]`)
		s.expect(s.ask("user:clinician:B85001", "POST", scr+"/Bundle", strings.Replace(summaryOf(prescribed, uuid.NewString()), `"title":"Allergies"`,
			`"title":"Allergies","text":{"status":"generated","div":"<div><p>Amoxicillin: hives</p><p>Lives at 1 Secret Street</p></div>"}`, 1), "Content-Type", "application/fhir+json", "NHSD-Session-URID", "555254240100"), 201)
		s.load(mergedInto(old, prescribed))
		search(old.number, "_content=CILLIN", 200, "nhsNumber", prescribed, "hits.#.section", `["prescriptions","activities","summary"]`, "hits.2.passages", `["Amoxicillin: hives"]`,
			"hits.0.id", "E725A8-A83008-E4287S", "notSearched.#.section", `["pointers","referrals"]`)
		if got := s.lastAccessed(); got != "2 SearchRecord" {
			t.Error("in the log:", got)
		}
		search(prescribed, "_content=fluenz+z9", 200, "hits.#.resourceType", `["Immunization"]`)
		search(prescribed, "_content=fluenz+hives", 200, "hits", "[]")
		search(prescribed, "_content=secret&sections=Summary", 200, "total", "1")
		search(prescribed, "_content=fx127", 200, "total", "1")
		s.load(patientWithLocation(prescribed, "R", "Quincey"))
		search(prescribed, "_content=secret", 200, "total", "0", "notSearched.#.section", `["pointers","referrals","activities"]`)
		search(prescribed, "_content=fx127", 200, "total", "0")
		search(prescribed, "_content=hives", 200, "total", "1")
		s.expect(s.ask("user:clinician", "POST", scr+"/$setPermission", permissionOf(prescribed, "No"), "Content-Type", "application/fhir+json", "NHSD-Session-URID", "555254240100"), 201)
		search(prescribed, "_content=hives&sections=summary", 200, "total", "0", "notSearched.0.section", "summary")
		search(nth(9), "_content=a", 404)
		for _, query := range []string{"", "_content=+-", "_content=a&sections=letters", "_content=a&_text=a", "_content=a+b+c+d+e+f+g+h+i+j+k"} {
			search(prescribed, query, 400)
		}
	})
}

func TestRecallWaitsForOlderRecords(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newSpine(t)
		s.backfilling.Store(true)
		w := s.ask("app:recall", "GET", recallPath+"?lot=1", "")
		s.expect(w, 503)
		if w.Header().Get("Retry-After") == "" {
			t.Error("no Retry-After")
		}
		s.backfilling.Store(false)
		s.recall("lot=1", "people", "[]")
	})
}

func TestRecordSearchFindsReferralsAndTheirPointers(t *testing.T) {
	t.Parallel()
	r := newBarsRig(t)
	r.grant(t, "sandbox", "A83008", pointers.KnownTypes()...)
	r.send(referralMessage(self, msgFocus+"note", `[{"text":"Wheezy since Monday"}]`)).is(200)
	r.call("user:clinician", "GET", recordSearchPath+self+"?_content=wheezy", "").is(200, "hits.#.resourceType", `["ServiceRequest"]`, "notSearched", "[]")
	r.call("user:clinician", "GET", recordSearchPath+self+"?_content=current&sections=pointers", "").is(200, "hits.#.resourceType", `["DocumentReference"]`)
	r.call("user:clinician", "GET", recordSearchPath+someone+"?_content=wheezy", "").is(200, "total", "0")
}
