package e2e

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/tidwall/gjson"

	"vertebra/api/framework/txn"
	"vertebra/api/server/audit"
	"vertebra/bench/people"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

const bulkBase = "/bulk-data/FHIR/R4"

func citizenNumber(i int) string { return string(citizenGenerator().Number(i)) }

var citizenGenerator = sync.OnceValue(func() *people.Generator { return people.New(1) })

// citizen returns a Patient with the given confidentiality code. The extra fields replace or extend the defaults.
func citizen(i int, security string, more ...string) string {
	return fmt.Sprintf(`{"resourceType":"Patient","id":%q,"meta":{"security":[{"code":%q}]},%s"gender":"female","birthDate":"19%d-03-02",`+
		`"name":[{"id":"n1","use":"usual","family":"Bancroft","given":["Sheila"]}],"address":[{"id":"a1","use":"home","line":["7 Mill Row"],"postalCode":"LS6 3HN"}]}`,
		citizenNumber(i), security, strings.Join(more, ""), 50+i%50)
}

func citizens(places ...int) (numbers []string) {
	for _, i := range places {
		numbers = append(numbers, citizenNumber(i))
	}
	return slices.Sorted(slices.Values(numbers))
}

// exportResult is a completed job with the lines of its files.
type exportResult struct {
	manifest        gjson.Result
	path            string
	output, deleted []gjson.Result
}

func (e exportResult) since() string { return "&_since=" + e.manifest.Get("transactionTime").Str }

func sortedAt(lines []gjson.Result, path string) (values []string) {
	for _, line := range lines {
		values = append(values, strings.TrimPrefix(line.Get(path).Str, "Patient/"))
	}
	return slices.Sorted(slices.Values(values))
}

func (s *spine) kickOff(as, method, path, body string, headers ...string) string {
	s.t.Helper()
	w := s.ask(as, method, bulkBase+path, body, headers...)
	s.expect(w, 202)
	return w.Header().Get("Content-Location")
}

func (s *spine) awaitJob(as, path string) exportResult {
	s.t.Helper()
	s.await("a job", func() bool { return s.ask(as, "GET", path, "").Code != 202 })
	e := exportResult{path: path, manifest: s.expect(s.ask(as, "GET", path, ""), 200)}
	for list, lines := range map[string]*[]gjson.Result{"output": &e.output, "deleted": &e.deleted} {
		for _, file := range e.manifest.Get(list).Array() {
			if w := s.ask(as, "GET", file.Get("url").Str, ""); w.Header().Get("Content-Type") == "application/fhir+ndjson" {
				if int64(w.Body.Len()) != file.Get("fileSize").Int() || int64(strings.Count(w.Body.String(), "\n")) != file.Get("count").Int() {
					s.t.Errorf("%s has %d bytes", file.Raw, w.Body.Len())
				}
				gjson.ForEachLine(w.Body.String(), func(line gjson.Result) bool { *lines = append(*lines, line); return true })
			}
		}
	}
	return e
}

func (s *spine) extract(as, path string) exportResult {
	s.t.Helper()
	return s.awaitJob(as, s.kickOff(as, "GET", path, ""))
}

func (s *spine) has(e exportResult, output, deleted []string) {
	s.t.Helper()
	if got, gone := sortedAt(e.output, "id"), sortedAt(e.deleted, "entry.0.request.url"); !slices.Equal(got, output) || !slices.Equal(gone, deleted) {
		s.t.Errorf("has %v and deletes %v; want %v and %v", got, gone, output, deleted)
	}
}

func (s *spine) group(as, name string, filters ...string) string {
	s.t.Helper()
	for i, f := range filters {
		f, excludes := strings.CutPrefix(f, "-")
		at := map[bool]string{false: "http://hl7.org/fhir/uv/bulkdata/StructureDefinition/member-filter", true: "urn:vertebra:member-exclude"}[excludes]
		filters[i] = fmt.Sprintf(`{"url":%q,"valueExpression":{"language":"application/x-fhir-query","expression":%q}}`, at, f)
	}
	body := fmt.Sprintf(`{"resourceType":"Group","type":"person","actual":true,"name":%q,"modifierExtension":[%s]}`, name, strings.Join(filters, ","))
	return "/Group/" + s.expect(s.ask(as, "POST", bulkBase+"/Group", body), 201).Get("id").Str
}

// rewrite stores a new version of a citizen. The extra fields replace the defaults.
func (s *spine) rewrite(i int, security string, more ...string) {
	s.t.Helper()
	version := s.version(citizenNumber(i), record.Demographics) + 1
	s.load(strings.Replace(citizen(i, security, more...), `"meta":{`, fmt.Sprintf(`"meta":{"versionId":"%d",`, version), 1))
}

func (s *spine) optOut(i int) {
	s.t.Helper()
	person := `{"reference":"https://demographics.spineservices.nhs.uk/STU3/Patient/` + citizenNumber(i) + `"}`
	s.expect(s.ask("user:ndop", "POST", "/national-data-opt-out/STU3/Consent", `{"resourceType":"Consent","status":"active","patient":`+person+`,"consentingParty":[`+person+`],`+
		`"extension":[{"url":"https://fhir.nhs.uk/STU3/StructureDefinition/Extension-NDOP-OptOutSource-1",`+
		`"valueCodeableConcept":{"coding":[{"system":"https://fhir.nhs.uk/STU3/CodeSystem/NDOP-OptOutSource-1","code":"OP"}]}}],`+
		`"dateTime":"2024-12-14T11:15:33+00:00","organization":[{"reference":"https://directory.spineservices.nhs.uk/STU3/Organization/X26"}],`+
		`"policy":[{"authority":"https://www.gov.uk/","uri":"https://www.gov.uk/x"}],"purpose":[{"system":"https://snomed.info/sct","code":"370856009"}]}`, "Content-Type", "application/fhir+json",
		"X-Correlation-ID", "0b9e0a5c-6f0e-4a6b-8d53-3a4f0f8f6c11", "NHSD-Session-URID", "555021935107"), 201)
}

// observe stores or, with no text, deletes a submitted resource of a person.
func (s *spine) observe(i int, id, text string) {
	s.t.Helper()
	w := record.Write{Key: record.Key{Subject: record.Subject(citizenNumber(i)), Table: record.Activities, Rest: id}}
	if text != "" {
		w.Version, w.Attributes = 1, []byte("Observation\x00RR8")
		w.Body = fmt.Appendf(nil, `{"resourceType":"Observation","id":%q,"status":"final","code":{"coding":[{"code":"1"}],"text":%q},"subject":{"reference":"Patient/%s"}}`, id, text, citizenNumber(i))
	}
	_, err := s.Update(s.t.Context(), w.Key.Subject, record.RequestID{}, s.edge.Rule(w.Key.Subject, func(tx *txn.Tx) error {
		tx.BlindWrite(w)
		return nil
	}))
	if err != nil {
		s.t.Fatal(err)
	}
}

// holdJobs blocks the writes of export jobs until release is called.
func (s *spine) holdJobs() (release func()) {
	held := make(chan struct{})
	s.intercept(func(subject record.Subject, decide func(context.Context) error) error {
		if strings.HasPrefix(string(subject), "bulk/") {
			<-held
		}
		return decide(context.Background())
	})
	return func() { close(held) }
}

func TestBulk(t *testing.T) {
	t.Parallel()
	var s *spine
	const app, dars, patients = "app:bulk", "app:bulk-dars", "/Patient/$export?_type=Patient"
	run := func(name string, story func(t *testing.T)) {
		runStory(t, name, func(t *testing.T) {
			s = newSpine(t)
			s.load(citizen(1, "U"), citizen(2, "U"), citizen(3, "U"), citizen(4, "R"), citizen(5, "V"))
			story(t)
		})
	}
	mergedInto := func(i int) string {
		return fmt.Sprintf(`"link":[{"type":"replaced-by","other":{"reference":"Patient/%s"}}],`, citizenNumber(i))
	}
	run("nobody is given or found by what is hidden", func(t *testing.T) {
		all := s.extract(app, patients)
		s.has(all, citizens(1, 2, 3, 4), nil)
		if housed := sortedAt(all.output, "address.0.postalCode"); housed[0] == "LS6 3HN" && housed[3] == "LS6 3HN" {
			t.Error("the restricted person has an address")
		}
		s.has(s.extract(app, patients+"&_typeFilter="+url.QueryEscape("Patient?address-postalcode=ls6")), citizens(1, 2, 3), nil)
		s.has(s.extract(app, s.group(app, "mill", "Patient?_content=mill row")+"/$export?_type=Patient"), citizens(1, 2, 3), nil)
		s.expect(s.ask(app, "POST", bulkBase+"/Patient/$export", `{"resourceType":"Parameters","parameter":[{"name":"patient","valueReference":{"reference":"Patient/`+citizenNumber(5)+`"}}]}`), 400)
	})
	run("an extract is of one moment, and each change is in one of two", func(t *testing.T) {
		s.observe(1, "kept", "pulse")
		s.observe(1, "gone", "pulse")
		s.observe(3, "moved", "pulse")
		release := s.holdJobs()
		first := s.kickOff(app, "GET", "/$export?_type=Patient,Observation", "")
		s.rewrite(1, "U", `"multipleBirthInteger":2,`)
		s.observe(1, "gone", "")
		s.load(citizen(6, "U"))
		s.rewrite(3, "U", mergedInto(2))
		s.rewrite(4, "V")
		release()
		one := s.awaitJob(app, first)
		s.has(one, append(citizens(1, 2, 3, 4), "gone", "kept", "moved"), nil)
		two := s.extract(app, "/$export?_type=Patient,Observation"+one.since())
		s.has(two, append(citizens(1, 2, 6), "moved"), append(citizens(3, 4), "Observation/gone"))
		s.has(s.extract(app, "/$export?_type=Patient,Observation"+two.since()), nil, nil)
	})
	run("a release without names honours opt-outs at its moment", func(t *testing.T) {
		s.observe(1, "o1", "Sheila says")
		s.observe(2, "o2", "Sheila says")
		s.optOut(3)
		s.load(citizen(6, "U"), citizen(7, "U"))
		s.optOut(7)
		s.rewrite(7, "U", mergedInto(6))
		const release = "/$export?_type=Patient,Observation&_purpose=research"
		let := s.holdJobs()
		job := s.kickOff(dars, "GET", release, "")
		s.optOut(2)
		let()
		one := s.awaitJob(dars, job)
		for _, line := range one.output {
			if text := line.Raw; strings.Contains(text, "Sheila") || strings.Contains(text, "3HN") || strings.Contains(text, "03-02") || strings.Contains(text, citizenNumber(1)) {
				t.Errorf("released: %s", text)
			}
		}
		if ids, subjects := sortedAt(one.output, "id"), sortedAt(one.output, "subject.reference"); len(ids) != 4 || !slices.Contains(ids, subjects[2]) || !slices.Contains(ids, subjects[3]) {
			t.Fatalf("released %v about %v", ids, subjects)
		}
		if two := s.extract(dars, release+one.since()); len(two.output) != 0 || len(two.deleted) != 2 {
			t.Errorf("after an opt-out %d are given and %d deleted", len(two.output), len(two.deleted))
		}
		s.expect(s.ask(dars, "GET", bulkBase+patients, ""), 400, "issue.0.code", "invalid")
		s.expect(s.ask(dars, "GET", bulkBase+release+"&_typeFilter="+url.QueryEscape("Patient?address-postalcode=LS6 3"), ""), 403)
		for i, want := range map[int]int{1: 1, 3: 0} {
			reported := s.expect(s.ask("patient-access:"+citizenNumber(i), "GET", "/access-record/FHIR/R4/AuditEvent?patient="+citizenNumber(i), ""), 200)
			if got := strings.Count(reported.Raw, "bulk/ExportWithoutName"); got != want {
				t.Errorf("person %d is told of %d extracts", i, got)
			}
		}
	})
	run("people join and leave a group", func(t *testing.T) {
		s.observe(1, "o1", "asthma")
		s.observe(2, "old", "pulse")
		export := s.group(app, "asthma", "Observation?_content=asthma") + "/$export?_type=Patient,Observation"
		one := s.extract(app, export)
		s.has(one, append(citizens(1), "o1"), nil)
		s.observe(1, "o1", "")
		s.observe(2, "o2", "Asthma")
		s.has(s.extract(app, export+one.since()), append(citizens(2), "o2", "old"), append(citizens(1), "Observation/o1"))
		s.expect(s.ask(app, "POST", bulkBase+"/Group", `{"resourceType":"Group","name":"ASTHMA","member":[{"entity":{"reference":"Patient/`+citizenNumber(1)+`"}}]}`), 409)
		s.expect(s.ask(app, "GET", bulkBase+"/Group?name=asthma", ""), 200, "total", "1")
		s.expect(s.ask(dars, "GET", bulkBase+"/Group?name=asthma", ""), 200, "total", "0")
		s.expect(s.ask(app, "DELETE", bulkBase+export[:len("/Group/")+32], ""), 204)
		s.expect(s.ask(app, "GET", bulkBase+export, ""), 404)
	})
	run("a call invites nobody twice, also when it is cut off", func(t *testing.T) {
		s.rewrite(3, "U", `"deceasedDateTime":"2020-01-01T10:00:00+00:00",`)
		waiting := s.group(app, "waiting", "Patient?gender=female", "-Communication?category=urn:screening|breast")
		call := func(group, round string) []string {
			return sortedAt(s.awaitJob(app, s.kickOff(app, "POST", group+"/$call", `{"resourceType":"Parameters","parameter":[{"name":"category","valueCoding":`+
				`{"system":"urn:screening","code":"breast"}},{"name":"round","valueString":"`+round+`"},{"name":"interval","valueString":"P3Y"}]}`)).output, "subject.reference")
		}
		var cut atomic.Bool
		s.intercept(func(subject record.Subject, decide func(context.Context) error) error {
			err := decide(context.Background())
			if string(subject) == citizenNumber(2) && !cut.Swap(true) {
				return errors.Join(err, base.ErrOutcomeUnknown)
			}
			return err
		})
		everybody := s.group(app, "everybody", "Patient?gender=female")
		for _, step := range []struct {
			group, round string
			want         []string
		}{{waiting, "2026", citizens(1, 2, 4)}, {waiting, "2026", citizens(1, 2, 4)}, {everybody, "2027", nil}} {
			if got := call(step.group, step.round); !slices.Equal(got, step.want) {
				t.Errorf("round %s calls %v, want %v", step.round, got, step.want)
			}
		}
		if n := len(s.extract(app, "/$export?_type=Communication").output); n != 3 {
			t.Errorf("%d invitations", n)
		}
		s.has(s.extract(app, waiting+"/$export?_type=Patient"), citizens(3), nil)
		s.pass(3*366*24*time.Hour + time.Hour)
		if got := call(everybody, "2030"); !slices.Equal(got, citizens(1, 2, 4)) {
			t.Errorf("three years later %v are called", got)
		}
	})
	run("files", func(t *testing.T) {
		e := s.extract(app, patients+"&_elements=birthDate")
		if one := e.output[0]; one.Get("name").Exists() || !one.Get("birthDate").Exists() || one.Get("meta.tag.0.code").Str != "SUBSETTED" {
			t.Errorf("a subset: %s", one.Raw)
		}
		file := e.manifest.Get("output.0.url").Str
		unpacked, err := gzip.NewReader(s.ask(app, "GET", file, "", "Accept-Encoding", "br, gzip;q=0.5").Body)
		if err != nil {
			t.Fatal(err)
		}
		if text, err := io.ReadAll(unpacked); err != nil || string(text) != s.ask(app, "GET", file, "").Body.String() {
			t.Errorf("packed: %q, %v", text, err)
		}
		s.expect(s.ask(dars, "GET", file, ""), 404)
		table := s.ask(app, "GET", s.extract(app, patients+"&_outputFormat=application/vnd.apache.parquet").manifest.Get("output.0.url").Str, "").Body.Bytes()
		type row struct {
			ID    string   `parquet:"id,optional"`
			Given []string `parquet:"name.given,list"`
		}
		rows, err := parquet.Read[row](bytes.NewReader(table), int64(len(table)))
		if err != nil || len(rows) != 4 || !slices.Contains(citizens(1, 2, 3, 4), rows[0].ID) || !slices.Equal(rows[0].Given, []string{"Sheila"}) {
			t.Errorf("a table: %v, %v", rows, err)
		}
		s.mu.Lock()
		if !slices.ContainsFunc(s.accesses, func(a audit.Entry) bool {
			return a.Operation == "ReadFile" && strings.Contains(a.Reason, "4 Patient of job")
		}) {
			t.Error("no file is in the audit log")
		}
		s.mu.Unlock()
		s.pass(25 * time.Hour)
		s.expect(s.ask(app, "GET", file, ""), 404)
		s.await("jobs are removed", func() bool {
			jobs, err := s.ControlRecords(t.Context(), record.BulkJobs)
			return err == nil && len(jobs) == 1 // only the job registry remains
		})
	})
	run("limits", func(t *testing.T) {
		release := s.holdJobs()
		defer release()
		const again = "5f0c3c1e-52a5-4f4b-9f6e-0c6f7f3f2a10"
		job := s.kickOff(app, "GET", patients, "", "X-Request-ID", again)
		for range 2 {
			s.kickOff(app, "GET", patients, "")
		}
		if same := s.kickOff(app, "GET", patients, "", "X-Request-ID", again); same != job {
			t.Errorf("a retry begins %s after %s", same, job)
		}
		if w := s.ask(app, "GET", bulkBase+patients, ""); s.expect(w, 429, "issue.0.code", "throttled").Exists() && w.Header().Get("Retry-After") == "" {
			t.Error("no Retry-After")
		}
		if w := s.ask(app, "GET", job, ""); w.Code != 202 || w.Header().Get("X-Progress") != "0% of 3 shards" {
			t.Errorf("%d, %v", w.Code, w.Header())
		}
		s.expect(s.ask(app, "DELETE", job, ""), 202)
		s.expect(s.ask(app, "GET", job, ""), 404)
		s.kickOff(app, "GET", patients+"&other=1", "", "Prefer", "respond-async, handling=lenient")
		if kept, err := s.ControlRecords(t.Context(), record.PinnedMoments); err != nil || len(kept) != 3 {
			t.Errorf("%d moments are kept, %v", len(kept), err)
		}
	})
}
