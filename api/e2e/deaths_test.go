package e2e

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/api/fhir/calendar"
	"vertebra/api/framework/fact"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

const (
	deathsPath = "/civil-registration/v1/deaths"
	backOffice = "user:backoffice"
	deathCode  = `extension.0.extension.#(url=="deathNotificationStatus").valueCodeableConcept.coding.0.code`
	aDay       = 24 * time.Hour
)

// eventsSent gives each event a later time than the one before.
var eventsSent atomic.Int64

// deathEvent is a registrar's event; update is empty for deathRegistered.
func deathEvent(registration int, update, died string, d details) string {
	at := time.Date(2024, 6, 1, 0, 0, int(eventsSent.Add(1)), 0, time.UTC).Format(time.RFC3339)
	key, when := "deathRegistered", fmt.Sprintf(`"deathRegistrationTime":%q`, at)
	if update != "" {
		key, when = "deathRegistrationUpdated", fmt.Sprintf(`"recordUpdateTime":%q,"deathRegistrationUpdateReason":%q`, at, update)
	}
	var parts string
	for given := range strings.FieldsSeq(d.given) {
		parts += fmt.Sprintf(`{"type":"GivenName","value":%q},`, strings.ToUpper(given))
	}
	sex := map[string]string{"male": "Male", "female": "Female", "": "Indeterminate"}[d.gender]
	return strings.NewReplacer(`"value":""`, `"value":null`, `,"nhsNumber":""`, "").Replace(fmt.Sprintf(`{"jti":%q,"events":{"https://vocab.account.gov.uk/v1/%s":{`+
		`"deathRegistration":"urn:fdc:gro.gov.uk:2023:death:%d",%s,"deathDate":{"value":%q},"subject":{"name":[{"nameParts":[%s{"type":"FamilyName","value":%q}]}],`+
		`"sex":[%q],"birthDate":[{"value":%q}],"address":[{"postalCode":%q}],"nhsNumber":%q}}}}`,
		uuid.NewString(), key, registration, when, died, parts, strings.ToUpper(d.family), sex, d.birth, d.postcode, d.number))
}

func unnumbered(d details) details { return d.but(func(d *details) { d.number = "" }) }

func (s *spine) register(registration int, update, died string, d details) *httptest.ResponseRecorder {
	return s.ask("app:registrar", "POST", deathsPath, deathEvent(registration, update, died, d))
}

func (s *spine) resolve(registration int, body string) *httptest.ResponseRecorder {
	return s.ask(backOffice, "POST", fmt.Sprint(deathsPath, "/", registration, "/resolution"), body)
}

func (s *spine) registration(number int, values ...string) gjson.Result {
	s.t.Helper()
	return s.expect(s.ask(backOffice, "GET", fmt.Sprint(deathsPath, "/", number), ""), 200, values...)
}

// expectDeath checks a person's day of death, the status of the notification, and the record's version.
func (s *spine) expectDeath(d details, day, code, version string) {
	s.t.Helper()
	if len(day) == 10 {
		day += "T00:00:00+00:00"
	}
	s.expect(s.ask("user:clinician", "GET", pds+"/Patient/"+d.number, ""), 200, "deceasedDateTime", day, deathCode, code, "meta.versionId", version)
}

func (s *spine) patch(d details, patches string) *httptest.ResponseRecorder {
	version := s.ask("user:clinician", "GET", pds+"/Patient/"+d.number, "").Header().Get("Etag")
	return s.ask("user:clinician", "PATCH", pds+"/Patient/"+d.number, `{"patches":[`+patches+`]}`, "If-Match", version, "Content-Type", "application/json-patch+json")
}

func notification(code string) string {
	return `{"url":"https://fhir.hl7.org.uk/StructureDefinition/Extension-UKCore-DeathNotificationStatus","extension":[{"url":"deathNotificationStatus",` +
		`"valueCodeableConcept":{"coding":[{"system":"https://fhir.hl7.org.uk/CodeSystem/UKCore-DeathNotificationStatus","code":"` + code + `"}]}}]}`
}

func TestDeaths(t *testing.T) {
	t.Parallel()
	var s *spine
	const died, corrected = "2024-05-02", "2024-05-03"
	run := func(name string, story func(t *testing.T)) {
		runStory(t, name, func(t *testing.T) {
			s = newSpine(t)
			s.load(winifred.plain(), george.plain(), georgeII.plain(), harold.plain())
			story(t)
		})
	}
	either := details{"", "Pickles", "George", "male", "1941-01-20", ""}
	visitor := details{"", "Noone", "Albert", "male", "1931-01-31", "XX1 1XX"}

	run("registered, corrected, cancelled and restored", func(t *testing.T) {
		w := unnumbered(winifred)
		s.expect(s.register(1, "", died, w), 201, "@this", `{"registration":"1","status":"matched","applied":true}`)
		s.expectDeath(winifred, died, "2", "2")
		s.expect(s.register(1, "typographical", died, w.but(func(d *details) { d.family = "Arkright" })), 200, "status", "matched")
		s.expectDeath(winifred, died, "2", "2")
		s.expect(s.register(1, "", corrected, w), 200, "status", "matched", "applied", "true")
		s.expectDeath(winifred, corrected, "2", "3")
		s.expect(s.register(1, "cancelled", corrected, w), 200, "status", "cancelled")
		s.expectDeath(winifred, "", "U", "4")
		s.expect(s.register(1, "formal_correction", died, w), 200, "status", "cancelled")
		s.expect(s.register(1, "cancellation_removed", died, w), 200, "status", "matched")
		s.expectDeath(winifred, died, "2", "5")
		if n := s.countEvents(fact.Death, winifred.number); n != 4 {
			t.Errorf("told of the death %d times", n)
		}
	})
	run("events out of order, repeated, and of unknown registrations", func(t *testing.T) {
		first, second := deathEvent(1, "", died, winifred), deathEvent(1, "quality_assurance", corrected, winifred)
		id := uuid.NewString()
		for range 2 {
			s.expect(s.ask("app:registrar", "POST", deathsPath, second, "X-Request-ID", id), 201, "status", "matched", "applied", "true")
		}
		seenID := strings.Replace(deathEvent(1, "cancelled", died, winifred), `{"jti":"`, `{"jti":`+gjson.Get(second, "jti").Raw+`,"x":"`, 1)
		for _, event := range []string{first, second, seenID} {
			s.expect(s.ask("app:registrar", "POST", deathsPath, event), 200, "status", "matched", "applied", "false")
		}
		s.expectDeath(winifred, corrected, "2", "2")
		late := deathEvent(2, "", died, harold)
		s.expect(s.register(2, "cancelled", died, harold), 201, "status", "cancelled")
		s.expect(s.ask("app:registrar", "POST", deathsPath, late), 200, "status", "cancelled", "applied", "false")
		s.expectDeath(harold, "", "", "1")
	})
	run("a death that was known stays when the registration is cancelled", func(t *testing.T) {
		s.load(winifred.line("U", `,"deceasedDateTime":"2024-05-01T10:00:00+00:00","extension":[`+notification("1")+`]`, ""),
			harold.line("U", `,"deceasedDateTime":"2024-05-02T10:00:00+00:00","extension":[`+notification("2")+`]`, ""))
		for i, d := range []details{winifred, harold} {
			s.expect(s.register(i, "", died, d), 201, "status", "matched")
			s.expect(s.register(i, "cancelled", died, d), 200, "status", "cancelled")
		}
		s.expectDeath(winifred, died, "2", "3")
		s.expectDeath(harold, died+"T10:00:00+00:00", "2", "2")
		s.expect(s.register(3, "", died, harold), 201, "status", "matched") // the link has gone
	})
	run("a death that a load has replaced is not taken back", func(t *testing.T) {
		s.expect(s.register(1, "", died, winifred), 201)
		s.load(winifred.line("U", `,"deceasedDateTime":"2024-05-09T00:00:00+00:00","extension":[`+notification("1")+`]`, ""))
		s.expect(s.register(1, "cancelled", died, winifred), 200)
		s.expectDeath(winifred, "2024-05-09", "1", "3")
	})
	run("behind a removed death a PATCH needs date and notification together", func(t *testing.T) {
		s.expect(s.register(1, "cancellation_removed", died, winifred), 201, "status", "matched")
		s.expect(s.register(1, "cancelled", died, winifred), 200)
		date, informal := `{"op":"add","path":"/deceasedDateTime","value":"2024-05-09T00:00:00+00:00"}`, `{"op":"replace","path":"/extension/0","value":`+notification("1")+`}`
		s.expect(s.patch(winifred, date), 400)
		s.expect(s.patch(winifred, informal), 400)
		s.expect(s.patch(winifred, date+","+informal), 200)
	})
	run("reasons", func(t *testing.T) {
		s.expect(s.register(1, "", died, winifred), 201, "status", "matched")
		for i, c := range []struct {
			died   string
			d      details
			reason string
		}{
			{died, either, "several"}, {died, visitor, "none"}, {died, either.but(func(d *details) { d.gender = "" }), "too-little"},
			{"2024-05", harold, "partial-date"}, {"", harold, "partial-date"}, {corrected, winifred, "already-registered"},
			{"1943-06-01", harold.but(func(d *details) { d.birth = "1940-03-15" }), "none"}, // before the birth date that the record has
		} {
			s.expect(s.register(10+i, "", c.died, c.d), 201, "status", "unresolved", "reason", c.reason)
		}
		s.expectDeath(harold, "", "", "1")
		s.expectDeath(winifred, died, "2", "2")
		s.expect(s.register(10, "formal_correction", died, unnumbered(georgeII)), 200, "status", "matched", "reason", "")
		s.expect(s.resolve(13, `{"nhsNumber":"`+harold.number+`"}`), 200, "status", "matched")
		s.expectDeath(harold, "2024-05", "2", "2")
		if n := s.measured("vertebra_deaths_unresolved"); n != 5 {
			t.Errorf("the metric says that %v are unresolved", n)
		}
	})
	run("details that mean another person now", func(t *testing.T) {
		s.expect(s.register(1, "", died, unnumbered(george)), 201, "status", "matched")
		for range 2 {
			s.expect(s.register(1, "formal_correction", died, unnumbered(georgeII)), 200, "status", "unresolved", "reason", "no-longer-fits")
		}
		s.expectDeath(george, died, "2", "2")
		s.expectDeath(georgeII, "", "", "1")
		s.expect(s.resolve(1, `{"nhsNumber":"`+georgeII.number+`"}`), 200, "status", "matched")
		s.expectDeath(george, "", "U", "3")
		s.expectDeath(georgeII, died, "2", "2")
		s.expect(s.register(1, "formal_correction", died, visitor), 200, "reason", "no-longer-fits")
		s.expect(s.resolve(1, `{"dismiss":true}`), 200, "status", "dismissed")
		s.expectDeath(georgeII, "", "U", "3")
	})
	run("resolutions", func(t *testing.T) {
		s.expect(s.register(1, "", died, either), 201, "reason", "several")
		s.expect(s.register(2, "", died, georgeII), 201, "status", "matched")
		for body, status := range map[string]int{
			`{"nhsNumber":"9997000011x"}`: 400, `{}`: 400, `{"dismiss":true,"nhsNumber":"` + george.number + `"}`: 400, `[]`: 400,
			`{"nhsNumber":"` + nth(99) + `"}`: 404, `{"nhsNumber":"` + georgeII.number + `"}`: 409,
		} {
			s.expect(s.resolve(1, body), status, "errors.#", "1")
		}
		s.expect(s.resolve(3, `{"dismiss":true}`), 404)
		s.expect(s.resolve(2, `{"dismiss":true}`), 409)
		id, spaced := uuid.NewString(), george.number[:3]+" "+george.number[3:6]+" "+george.number[6:]
		for range 2 {
			s.expect(s.ask(backOffice, "POST", deathsPath+"/1/resolution", `{"nhsNumber":"`+spaced+`"}`, "X-Request-ID", id), 200, "status", "matched")
		}
		s.registration(1, "nhsNumber", george.number, "resolutions.#", "1", "resolutions.0.user", "555254239107", "resolutions.0.organisation", "X26")
		s.expect(s.register(1, "formal_correction", corrected, either), 200, "status", "matched") // the same details
		s.expectDeath(george, corrected, "2", "3")
	})
	run("a dismissed one stays so, and loses its details after a year", func(t *testing.T) {
		s.expect(s.register(1, "", died, visitor), 201)
		s.expect(s.resolve(1, `{"dismiss":true,"note":"A visitor from <Cork>"}`), 200, "status", "dismissed")
		s.expect(s.register(1, "cancelled", died, visitor), 200, "status", "dismissed")
		s.expect(s.register(1, "formal_correction", died, harold), 200, "status", "dismissed")
		s.expectDeath(harold, "", "", "1")
		s.pass(360 * aDay)
		s.registration(1, "subject.nhsNumber", harold.number, "resolutions.0.note", "A visitor from <Cork>")
		s.pass(7 * aDay)
		s.await("the details to go", func() bool { return !s.registration(1).Get("subject.name").Exists() })
		s.registration(1, "status", "dismissed", "resolutions.0.note", "", "resolutions.0.user", "555254239107")
	})
	run("what found no person is tried again for thirty days", func(t *testing.T) {
		tooLate := details{nth(21), "Tardy", "Tom", "male", "1932-02-02", "XX1 1XX"}
		s.expect(s.register(1, "", died, visitor), 201, "reason", "none")
		s.expect(s.register(2, "", died, tooLate), 201, "reason", "none")
		s.pass(29*aDay + time.Hour)
		s.await("the day's matching", func() bool {
			return s.version("death/2", record.DeathRegistrations) == 2 && s.version("death/1", record.DeathRegistrations) == 2
		})
		s.load(visitor.but(func(d *details) { d.number = nth(20) }).plain())
		s.pass(aDay)
		s.await("the last matching", func() bool {
			return s.version("death/2", record.DeathRegistrations) == 3 && s.registration(1).Get("status").Str == "matched"
		})
		s.load(tooLate.plain())
		s.pass(2 * aDay)
		s.registration(2, "status", "unresolved", "candidates.0.nhsNumber", tooLate.number)
		s.expect(s.ask(backOffice, "GET", deathsPath+"/figures?from=2020-01-01&to=2199-12-31", ""), 200, "received", "2", "matchedLater", "1", "unresolved", "1")
	})
	run("the work list", func(t *testing.T) {
		s.load(georgeII.line("R", "", ""), george.but(func(d *details) { d.number = nth(20) }).line("V", "", ""))
		for _, n := range []int{7, 3, 5} {
			s.expect(s.register(n, "", died, either), 201)
		}
		s.expect(s.register(4, "", died, visitor), 201)
		s.expect(s.register(9, "", died, georgeII), 201, "status", "matched")
		list := func(query string, status int, values ...string) gjson.Result {
			t.Helper()
			return s.expect(s.ask(backOffice, "GET", deathsPath+query, ""), status, values...)
		}
		page := list("?limit=2", 200, "total", "4", "registrations.#.registration", `["7","3"]`, "registrations.0.deathDate", died, "registrations.0.subject.sex.0", "Male",
			"registrations.0.candidates", `[{"nhsNumber":"`+george.number+`","score":1,"name":"George Pickles","birthDate":"1941-01-20","postcode":"BD8 7QX","deceased":false},`+
				`{"nhsNumber":"`+georgeII.number+`","score":1,"name":"George Pickles","birthDate":"1941-01-20","deceased":true},{"nhsNumber":"`+nth(20)+`","score":1}]`)
		list("?limit=2&after="+page.Get("next").Str, 200, "total", "4", "registrations.#.registration", `["5","4"]`, "next", "")
		list("?status=unresolved&reason=none", 200, "total", "1", "registrations.0.candidates", "[]")
		list("?status=matched", 200, "total", "1", "registrations.0.subject.address", "", "registrations.0.subject.sex.0", "Male")
		list("?status=cancelled", 200, "@this", `{"total":0,"registrations":[]}`)
		for query, field := range map[string]string{"?status=open": "status", "?reason=x": "reason", "?limit=201": "limit", "?limit=0": "limit", "?after=x": "after",
			"?staus=matched": "staus", "/figures?to=2026-01-01": "from", "/figures?from=2026-01-02&to=2026-01-01": "to"} {
			list(query, 400, "errors.0.field", field)
		}
		list("/8", 404, "errors.0.field", "")
	})
	run("figures", func(t *testing.T) {
		s.pass(calendar.DayOf(s.Now()).AddDays(1).At(6 * time.Hour).Sub(s.Now())) // far from midnight
		day := func(n int) string { return calendar.DayOf(s.Now()).AddDays(n).String() }
		for i, d := range []details{winifred, harold, george, either, visitor, visitor} {
			s.expect(s.register(i, "", day(-1-i*i), d), 201)
		}
		s.expect(s.resolve(3, `{"nhsNumber":"`+georgeII.number+`"}`), 200)
		s.expect(s.resolve(4, `{"dismiss":true}`), 200)
		figures := func(from, to int, want string) {
			t.Helper()
			s.expect(s.ask(backOffice, "GET", deathsPath+"/figures?from="+day(from)+"&to="+day(to), ""), 200, "@this", want)
		}
		figures(0, 0, `{"received":6,"matchedAtOnce":3,"matchedLater":0,"byHand":2,"unresolved":1,"medianDaysToRecord":3.5}`)
		figures(-9, -1, `{"received":0,"matchedAtOnce":0,"matchedLater":0,"byHand":0,"unresolved":0,"medianDaysToRecord":null}`)
	})
	run("refusals", func(t *testing.T) {
		event := deathEvent(1, "", died, winifred)
		s.expect(s.ask("", "POST", deathsPath, event), 401, "errors.0.field", "", "errors.#", "1")
		s.expect(s.ask(backOffice, "POST", deathsPath, event), 403, "errors.#", "1")
		s.expect(s.ask("app:registrar", "PUT", deathsPath, event), 405, "errors.#", "1")
		s.expect(s.ask("app:registrar", "POST", deathsPath, event, "Content-Type", "text/plain"), 415, "errors.#", "1")
		for _, blanks := range []int{64 << 10, 2 << 20} {
			s.expect(s.ask("app:registrar", "POST", deathsPath, event+strings.Repeat(" ", blanks)), 413, "errors.#", "1")
		}
		for _, as := range []string{"user:clinician", "app:registrar", "patient-access"} {
			for _, path := range []string{"", "/1", "/figures"} {
				s.expect(s.ask(as, "GET", deathsPath+path, ""), 403, "errors.#", "1")
			}
			s.expect(s.ask(as, "POST", deathsPath+"/1/resolution", `{"dismiss":true}`), 403)
		}
		s.expectDeath(winifred, "", "", "1")
	})
	run("a person who is merged later", func(t *testing.T) {
		dead := `,"deceasedDateTime":"` + died + `T00:00:00+00:00","extension":[` + notification("2") + `]`
		retained := winifred.but(func(d *details) { d.number = nth(20) })
		s.expect(s.register(1, "", died, winifred), 201, "status", "matched")
		s.load(retained.line("U", dead, ""), winifred.line("U", dead, `"supersededBy":"`+retained.number+`"`))
		s.registration(1, "nhsNumber", retained.number)
		s.expect(s.register(2, "", died, retained), 201, "reason", "already-registered")
		s.expect(s.register(1, "formal_correction", corrected, winifred), 200, "status", "matched")
		s.expectDeath(retained, corrected, "2", "4")
		s.expect(s.register(1, "cancelled", corrected, winifred), 200, "status", "cancelled")
		s.expectDeath(retained, "", "U", "5")
	})
	run("the registration's shard finishes what was cut off", func(t *testing.T) {
		for cut := 1; cut <= 3; cut++ {
			d := details{nth(20 + cut), "Cutter", "Carl", "male", fmt.Sprint("1950-01-0", cut), "HX1 1AA"}
			s.load(d.plain())
			for i, update := range []string{"", "cancelled"} {
				var made atomic.Int64
				stop := s.interceptRequests(func(subject record.Subject, decide func(context.Context) error) error {
					if !strings.HasPrefix(string(subject), "death/") && string(subject) != d.number {
						return decide(t.Context())
					}
					if made.Add(1) > int64(cut) {
						return base.ErrUnavailable
					}
					if err := decide(t.Context()); err != nil || made.Load() < int64(cut) {
						return err
					}
					return base.ErrOutcomeUnknown
				})
				s.expect(s.register(cut, update, died, d), 504)
				stop()
				s.pass(10 * time.Second)
				s.await("the timer", func() bool { return s.version(fmt.Sprint("death/", cut), record.DeathRegistrations) == uint64(2*i+2) })
				s.expectDeath(d, []string{died, ""}[i], []string{"2", "U"}[i], fmt.Sprint(2+i))
			}
		}
	})
	run("a step that arrives late changes nothing", func(t *testing.T) {
		var late func(context.Context) error
		stop := s.interceptRequests(func(subject record.Subject, decide func(context.Context) error) error {
			if string(subject) == winifred.number {
				late = decide
				return base.ErrOutcomeUnknown
			}
			return decide(t.Context())
		})
		s.expect(s.register(1, "", died, winifred), 504)
		stop()
		s.expect(s.register(1, "cancelled", died, winifred), 200, "status", "cancelled")
		if err := late(t.Context()); err != nil {
			t.Fatal(err)
		}
		s.expectDeath(winifred, "", "U", "3")
	})
	run("the dead are those that registrations name, whatever comes at once", func(t *testing.T) {
		all := []details{winifred, george, harold}
		var clients sync.WaitGroup
		for client := range 6 {
			clients.Go(func() {
				dice := rand.New(rand.NewPCG(29, uint64(client)))
				for range 20 {
					n, d := dice.IntN(4), all[dice.IntN(len(all))]
					update := []string{"", "formal_correction", "cancelled", "cancellation_removed", "resolve"}[dice.IntN(5)]
					var w *httptest.ResponseRecorder
					if update == "resolve" {
						w = s.resolve(n, `{"nhsNumber":"`+d.number+`"}`)
					} else {
						w = s.register(n, update, []string{died, corrected}[dice.IntN(2)], d)
					}
					if w.Code == 500 || w.Code == 400 {
						t.Error(w.Code, w.Body)
					}
				}
			})
		}
		clients.Wait()
		named := map[string]int{}
		for n := range 4 {
			g := s.registration(n)
			named[g.Get("nhsNumber").Str]++
			if status, has := g.Get("status").Str, g.Get("nhsNumber").Exists(); status == "matched" && !has || status == "cancelled" && has {
				t.Error(g)
			}
		}
		for _, d := range all {
			dead := s.expect(s.ask("user:clinician", "GET", pds+"/Patient/"+d.number, ""), 200).Get("deceasedDateTime").Exists()
			if named[d.number] > 1 || dead != (named[d.number] == 1) {
				t.Errorf("%s is dead: %v, and %d registrations say so", d.given, dead, named[d.number])
			}
		}
	})
}

// version returns a record's version, or 0 if it does not exist.
func (s *spine) version(subject string, table record.Table) uint64 {
	view, err := s.View(s.t.Context(), record.Subject(subject), base.Freshness{})
	if err != nil {
		s.t.Fatal(err)
	}
	defer view.Close()
	rec, _, err := view.Get(record.Key{Subject: record.Subject(subject), Table: table})
	if err != nil {
		s.t.Fatal(err)
	}
	return rec.Version
}

// A registered death stops prescriptions, and cancelling the registration does not restart them.
func TestARegisteredDeathStopsPrescriptions(t *testing.T) {
	t.Parallel()
	w := newDisclosureRig(t, "U", "9990000034")
	statuses := func() string {
		_, resp := w.ask("Prescriptions/TrackPrescriptions", "worker", "HTTP", w.asking["Prescriptions/TrackPrescriptions"](w))
		return gjson.Get(resp[max(0, strings.Index(resp, `{"resourceType"`)):], "entry.#.resource.status").Raw
	}
	if got := statuses(); got != `["requested"]` {
		t.Fatal("before:", got)
	}
	for _, update := range []string{"", "cancelled"} {
		event := deathEvent(1, update, "2024-05-02", details{w.number, "Quincey", "Jane", "female", "1984-03-02", ""})
		ok, resp := w.ask("Deaths/RegisterDeath", "application", "HTTP", disclosureRequest{method: "POST", path: deathsPath, body: event, headers: []string{"Content-Type", plain}})
		if got := statuses(); !ok || got != `["cancelled"]` {
			t.Errorf("%q: %s: %s", update, got, resp)
		}
	}
}
