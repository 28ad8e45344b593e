package e2e

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/api/fhir/schema"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/access"
	"vertebra/api/framework/txn"
	"vertebra/api/server/apitest"
	"vertebra/api/server/audit"
	"vertebra/cluster/clustertest"
	"vertebra/storage/record"
)

const (
	analyst      = "app:bulk-dars"
	measuresPath = bulkBase + "/Measure"
	// auditPeriod starts and ends in summer time.
	auditPeriod = "/$evaluate-measure?periodStart=2024-04-01&periodEnd=2025-03-31"
)

// measureGroup has the filters of three populations. Further filters follow " and ", with "not " if they exclude.
type measureGroup [3]string

var everyPatient = measureGroup{"Patient", "Patient", "Patient"}

// measureOf returns a Measure whose groups are stratified by practice.
func measureOf(groups ...measureGroup) string {
	const query = `{"language":"text/x-fhir-query","expression":%q}`
	body := `{"resourceType":"Measure","status":"active","scoring":{"coding":[{"code":"proportion"}]}}`
	for _, g := range groups {
		group := `{"stratifier":[{"criteria":{"language":"text/fhirpath","expression":"Patient.generalPractitioner"}}]}`
		for i, code := range []string{"initial-population", "denominator", "numerator"} {
			filters := strings.Split(g[i], " and ")
			population := fmt.Sprintf(`{"code":{"coding":[{"code":%q}]},"criteria":`+query+`}`, code, filters[0])
			for _, filter := range filters[1:] {
				url := "http://hl7.org/fhir/uv/bulkdata/StructureDefinition/member-filter"
				if rest, excludes := strings.CutPrefix(filter, "not "); excludes {
					url, filter = "urn:vertebra:member-exclude", rest
				}
				extension := fmt.Sprintf(`{"url":%q,"valueExpression":`+query+`}`, url, filter)
				population = withJSON(population, "modifierExtension.-1", extension)
			}
			group = withJSON(group, "population.-1", population)
		}
		body = withJSON(body, "group.-1", group)
	}
	return body
}

// startAudit returns the URL of a job whose Measure has already been deleted.
func (s *spine) startAudit(period string, groups ...measureGroup) string {
	s.t.Helper()
	id := s.expect(s.ask(analyst, "POST", measuresPath, measureOf(groups...)), 201).Get("id").Str
	job := s.kickOff(analyst, "GET", "/Measure/"+id+period, "")
	s.expect(s.ask(analyst, "DELETE", measuresPath+"/"+id, ""), 204)
	return job
}

// awaitAudit returns a job's MeasureReport and its true counts.
func (s *spine) awaitAudit(job string) (gjson.Result, map[string][]int) {
	s.t.Helper()
	bundle := s.awaitJob(analyst, job).manifest
	if err := validate.JSON(schema.R4, []byte(bundle.Raw)); err != nil {
		s.t.Errorf("%v: %s", err, bundle.Raw)
	}
	tally, err := apitest.StoredTally(s.t.Context(), s.Node, job)
	if err != nil {
		s.t.Fatal(err)
	}
	return bundle.Get("entry.0.resource"), tally
}

func (s *spine) expectTally(job, want string) {
	s.t.Helper()
	if _, tally := s.awaitAudit(job); fmt.Sprint(tally) != "map["+want+"]" {
		s.t.Errorf("got %v, want %s", tally, want)
	}
}

// storeCare stores a submitted resource of a citizen. Each of the fields ends with a comma.
func (s *spine) storeCare(i int, resourceType, snomedCode, fields string) {
	s.t.Helper()
	key := record.Key{Subject: record.Subject(citizenNumber(i)), Table: record.Activities, Rest: uuid.NewString()}
	body := fmt.Appendf(nil, `{"resourceType":%q,"id":%q,%s"code":{"coding":[{"system":"http://snomed.info/sct","code":%q},`+
		`{"system":"urn:local","code":"local"}]}}`, resourceType, key.Rest, fields, snomedCode)
	_, err := s.Update(s.t.Context(), key.Subject, record.RequestID{}, s.edge.Rule(key.Subject, func(tx *txn.Tx) error {
		tx.BlindWrite(record.Write{Key: key, Version: 1, Attributes: []byte(resourceType + "\x00RR8"), Body: body})
		return nil
	}))
	if err != nil {
		s.t.Fatal(err)
	}
}

// onListsOf returns a citizen's generalPractitioner field. A code may be followed by " until " and a date.
func onListsOf(practices ...string) string {
	var listed []string
	for _, practice := range practices {
		code, end, ended := strings.Cut(practice, " until ")
		if ended {
			end = `,"end":"` + end + `"`
		}
		listed = append(listed, fmt.Sprintf(`{"id":%q,"type":"Organization","identifier":{"system":%q,"value":%q,`+
			`"period":{"start":"2001-01-01"%s}}}`, code, odsCode, code, end))
	}
	return `"generalPractitioner":[` + strings.Join(listed, ",") + `],`
}

func replacedByCitizen(i int) string {
	return `"link":[{"type":"replaced-by","other":{"reference":"Patient/` + citizenNumber(i) + `"}}],`
}

// Each patient has a practice of their own, so the true counts show the populations that they are in.
func TestAuditPopulations(t *testing.T) {
	t.Parallel()
	const diabetes, hba1c = "44054006", "999791000000106"
	on := func(date string) string { return `"effectiveDateTime":"` + date + `",` }
	died := func(date string) string { return `"deceasedDateTime":"` + date + `",` }
	cases := []struct{ name, born, patient, diagnosis, test, want string }{
		{name: "undated test", want: "[1 1 0]"},
		{name: "first British hour", test: on("2024-03-31T23:00:00Z"), want: "[1 1 1]"},
		{name: "before it", test: on("2024-03-31T22:59:59Z"), want: "[1 1 0]"},
		{name: "last British hour", test: on("2025-03-31T22:59:59Z"), want: "[1 1 1]"},
		{name: "after it", test: on("2025-03-31T23:00:00Z"), want: "[1 1 0]"},
		{name: "cancelled test", test: on("2024-06-01") + `"status":"cancelled",`, want: "[1 1 0]"},
		{name: "old diagnosis", diagnosis: `"recordedDate":"1999",`, want: "[1 1 0]"},
		{name: "diagnosis on the last day", diagnosis: `"onsetDateTime":"2025-03-31",`, want: "[1 1 0]"},
		{name: "later diagnosis", diagnosis: `"onsetDateTime":"2025-04-01",`, test: on("2024-06-01"), want: "[]"},
		{name: "twelve on the last day", born: "2013-03-31", want: "[1 1 0]"},
		{name: "twelve a day later", born: "2013-04-01", test: on("2024-06-01"), want: "[1 0 0]"},
		{name: "death on the last day", patient: died("2025-03-31T22:30:00+00:00"), want: "[]"},
		{name: "death on the next British day", patient: died("2025-03-31T23:30:00+00:00"), want: "[1 1 0]"},
		{name: "undated death", patient: `"deceasedBoolean":true,`, want: "[]"},
	}
	care := measureGroup{"Condition?code=" + diabetes, "Patient?age=ge12", "Observation?code=" + hba1c}
	runStory(t, "cases", func(t *testing.T) {
		s := newSpine(t)
		for i, c := range cases {
			patient := citizen(i, "U", onListsOf(fmt.Sprint("A", 10000+i)), c.patient)
			if c.born != "" {
				patient = withJSON(patient, "birthDate", `"`+c.born+`"`)
			}
			s.load(patient)
			s.storeCare(i, "Condition", diabetes, c.diagnosis)
			s.storeCare(i, "Observation", hba1c, c.test)
		}
		_, tally := s.awaitAudit(s.startAudit(auditPeriod, care))
		for i, c := range cases {
			if got := fmt.Sprint(tally[fmt.Sprint("A", 10000+i)]); got != c.want {
				t.Errorf("%s: got %s, want %s", c.name, got, c.want)
			}
		}
	})

	runStory(t, "filters", func(t *testing.T) {
		s := newSpine(t)
		s.load(citizen(1, "U"), withJSON(citizen(2, "U"), "birthDate", `"2025-04-01"`))
		s.storeCare(1, "Observation", hba1c, on("2020-01-01"))
		s.storeCare(1, "Condition", diabetes, `"recordedDate":"2025-06-01",`)
		s.expectTally(s.startAudit(auditPeriod,
			measureGroup{"Patient", "Observation", "Observation"},
			measureGroup{"Patient?age=le120", "Condition?date=ge2025", "Observation?date=2020"},
			measureGroup{"Patient and Observation", "Patient and not Condition", "Patient and not Observation"},
			measureGroup{"Observation", "Patient and not Observation", "Patient"},
			measureGroup{"Observation?code=local", "Patient", "Patient"},
		), "none:[2 1 0 1 1 1 1 1 1 1 0 0 0 0 0]")
	})
	runStory(t, "merged numbers", func(t *testing.T) {
		s := newSpine(t)
		for i := 0; i < 8; i += 2 {
			s.load(citizen(i, "U", onListsOf("A10000")), citizen(i+1, "U", onListsOf("B10000")))
			s.storeCare(i, "Condition", diabetes, "")
			s.storeCare(i+1, "Condition", diabetes, "")
			s.storeCare(i+1, "Observation", hba1c, on("2024-06-01"))
		}
		s.optOut(3)
		s.rewrite(1, "U", replacedByCitizen(0), onListsOf("B10000"))
		s.rewrite(3, "U", replacedByCitizen(2))
		s.rewrite(5, "R", replacedByCitizen(4))
		s.rewrite(7, "U", replacedByCitizen(6), died("2024-07-01T10:00:00+00:00"))
		s.expectTally(s.startAudit(auditPeriod, care), "A10000:[1 1 1]")
	})
	runStory(t, "the snapshot decides", func(t *testing.T) {
		s := newSpine(t)
		s.load(citizen(1, "U"), citizen(2, "U", onListsOf("A10000 until 2025-06-01")),
			citizen(3, "U", onListsOf("A10000 until 2020-01-01", "B10000")))
		release := s.holdJobs()
		job := s.startAudit(auditPeriod, measureGroup{"Patient", "Patient?general-practitioner=B10000", "Patient"})
		s.optOut(1)
		s.rewrite(3, "R")
		release()
		s.expectTally(job, "B10000:[1 1 1] none:[2 0 0]")
		s.expectTally(s.startAudit(auditPeriod, everyPatient), "none:[1 1 1]")
	})
}

func TestEveryFormOfEvaluateMeasure(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newSpine(t)
		s.load(citizen(1, "U"), citizen(2, "U"))
		const (
			canonical = "https://audits.example/Measure/a"
			named     = `{"name":"measure","valueString":"` + canonical + `"}`
			period    = `{"name":"periodStart","valueDate":"2024-04-01"},{"name":"periodEnd","valueDate":"2025-03-31"}`
			byURL     = "/Measure/$evaluate-measure"
		)
		parameters := func(list string) string { return `{"resourceType":"Parameters","parameter":[` + list + `]}` }
		create := func(g measureGroup) string {
			body := withJSON(measureOf(g), "url", `"`+canonical+`"`)
			return "/Measure/" + s.expect(s.ask(analyst, "POST", measuresPath, body), 201).Get("id").Str + "/$evaluate-measure"
		}
		older := create(everyPatient)
		create(measureGroup{"Patient?birthdate=1951", "Patient", "Patient"})
		s.expectTally(s.kickOff(analyst, "POST", older, parameters(period)), "none:[2 2 2]")
		s.expectTally(s.kickOff(analyst, "POST", byURL, parameters(period+","+named)), "none:[1 1 1]")
		s.expectTally(s.kickOff(analyst, "GET", "/Measure"+auditPeriod+"&measure="+canonical, ""), "none:[1 1 1]")

		s.expect(s.ask(analyst, "GET", measuresPath+auditPeriod+"&measure=urn:other", ""), 404)
		s.expect(s.ask(analyst, "POST", bulkBase+byURL, parameters(period)), 400)
		for _, list := range []string{period + "," + named, period + "," + period, period + `,{"name":"reportType"}`} {
			s.expect(s.ask(analyst, "POST", bulkBase+older, parameters(list)), 400)
		}
	})
}

func TestAuditAccess(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newSpine(t)
		s.load(citizen(1, "U"), citizen(2, "U"))
		job := s.startAudit(auditPeriod, measureGroup{"Patient?birthdate=1951", "Patient", "Patient"})
		s.expectTally(job, "none:[1 1 1]")
		s.expect(s.ask(analyst, "GET", bulkBase+"/files/"+path.Base(job)+"/0", ""), 404)
		s.expect(s.ask("app:bulk", "GET", job, ""), 404)

		const both = "bulk:group bulk:export:dars-0001"
		for _, c := range []struct {
			scopes, smartType string
			search, report    int
		}{
			{both + " bulk:export", "", 200, 200}, {both, "*", 200, 200}, {both, "Patient", 403, 403},
			{both + " bulk:export:other", "", 403, 403}, {"bulk:group bulk:export:other", "", 200, 403},
			{"bulk:group bulk:export", "", 403, 403}, {"bulk:export:dars-0001", "", 403, 403},
		} {
			caller, _ := access.PersonaCaller(analyst)
			caller.Scopes = strings.Fields(c.scopes)
			if c.smartType != "" {
				caller.SMART = &access.SMARTGrant{Types: []string{c.smartType}}
			}
			token := uuid.NewString()
			s.mu.Lock()
			s.callers[access.TokenID(token)], s.accesses = caller, nil
			s.mu.Unlock()
			s.expect(s.ask("", "GET", measuresPath, "", "Authorization", "Bearer "+token), c.search)
			s.expect(s.ask("", "GET", job, "", "Authorization", "Bearer "+token), c.report)
			s.mu.Lock()
			logged := slices.ContainsFunc(s.accesses, func(e audit.Entry) bool {
				return strings.HasPrefix(e.Reason, "report of job") && strings.Contains(e.Reason, "2025-03-31; Patient")
			})
			s.mu.Unlock()
			if logged != (c.report == 200) {
				t.Errorf("%+v: the audit log has the report: %t", c, logged)
			}
		}
		for number, want := range map[string]int{citizenNumber(1): 1, citizenNumber(2): 0} {
			log := s.expect(s.ask("patient-access:"+number, "GET", "/access-record/FHIR/R4/AuditEvent?patient="+number, ""), 200)
			if got := strings.Count(log.Raw, "bulk/ExportWithoutName"); got != want {
				t.Errorf("the access record of %s has %d audits, want %d", number, got, want)
			}
		}
	})
}

func TestRejectedMeasuresAreNotStored(t *testing.T) {
	t.Parallel()
	r, valid := newListRig(t, analyst), measureOf(everyPatient)
	for filter, status := range map[string]int{
		"Patients": 400, "Patient?age=old": 400, "Observation?value-quantity=le58": 400, "Patient?_content=Ann": 403,
		"Patient?birthdate=1961-02-03": 403, "Patient?address-postalcode=LS1 6": 403, "Condition?code=urn:local|1": 403,
	} {
		r.call(analyst, "POST", measuresPath, measureOf(everyPatient, measureGroup{"Patient", filter, "Patient"})).
			is(status, "issue.0.expression.0", "Measure.group[1].population[1].criteria.expression")
		r.call(analyst, "POST", measuresPath, measureOf(measureGroup{"Patient and not " + filter, "Patient", "Patient"})).
			is(status, "issue.0.expression.0", "Measure.group[0].population[0].modifierExtension[0].valueExpression.expression")
	}
	r.call(analyst, "POST", measuresPath, withJSON(valid, "description", longText(64<<10))).is(413)
	r.call(analyst, "POST", measuresPath, withJSON(valid, "name", longText(201))).is(400)
	r.call(analyst, "GET", measuresPath, "").is(200, "total", "0")
	for range 100 {
		r.call(analyst, "POST", measuresPath, valid).is(201)
	}
	r.call(analyst, "POST", measuresPath, valid).is(400, "issue.0.code", "too-costly")
	r.call(analyst, "GET", measuresPath, "").is(200, "total", "100", "entry.#", "100")
	r.call(analyst, "GET", bulkBase+"/Group", "").is(200, "total", "0")
}

func pagedMeasures(t *testing.T) pagedList {
	r := newListRig(t, analyst)
	add := func(int) string {
		return r.call(analyst, "POST", measuresPath, measureOf(everyPatient)).is(201).get("id")
	}
	return pagedList{size: 20, add: add, items: resourceIDs, first: measuresPath + "?_count=6", get: r.pages(analyst)}
}

// auditReports returns an audit's results in a world with a restricted patient who has been moved by elsewhere. Its
// criteria guess the patient's district and practice.
func auditReports(s *spine, code, number string, elsewhere *strings.Replacer) map[string]string {
	s.load(elsewhere.Replace(patientWithLocation(number, code, "Quincey")), citizen(1, "U"))
	report, tally := s.awaitAudit(s.startAudit(auditPeriod,
		measureGroup{"Patient", "Patient?address-postalcode=LS1", "Patient?general-practitioner=Y12345"}))
	if fmt.Sprint(tally) != "map[none:[1 0 0]]" {
		s.t.Errorf("the tally is %v, want only the unrestricted patient", tally)
	}
	return map[string]string{"an audit": report.Get("group").Raw}
}
