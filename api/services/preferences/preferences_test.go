package preferences_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"
	"github.com/tidwall/sjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/txn"
	"vertebra/api/services/preferences"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

// The people of these tests.
const (
	ann = "9990000018"
	bob = "9000000009"
)

var at = time.Date(2026, 11, 20, 12, 0, 0, 0, time.UTC)

// fakeShard is a fake shard.
type fakeShard struct{ *recordtest.FakeShard }

func newFakeShard() fakeShard { return fakeShard{recordtest.New()} }

// consent returns a valid Consent, after setting the given pairs of path and JSON value.
func consent(t testing.TB, number string, set ...string) []byte {
	t.Helper()
	reference := "https://demographics.spineservices.nhs.uk/STU3/Patient/" + number
	body := fmt.Sprintf(`{"resourceType":"Consent","extension":[{"url":"https://fhir.nhs.uk/STU3/StructureDefinition/Extension-NDOP-OptOutSource-1",`+
		`"valueCodeableConcept":{"coding":[{"system":"https://fhir.nhs.uk/STU3/CodeSystem/NDOP-OptOutSource-1","code":"OP"}]}}],"status":"active",`+
		`"patient":{"reference":%q},"dateTime":"2017-12-14T11:15:33+00:00","consentingParty":[{"reference":%q}],`+
		`"policy":[{"authority":"https://www.gov.uk/","uri":"https://www.gov.uk/x"}],"purpose":[{"system":"https://snomed.info/sct","code":"370856009"}]}`, reference, reference)
	for i := 0; i+1 < len(set); i += 2 {
		var err error
		if set[i+1] == "" {
			body, err = sjson.Delete(body, set[i])
		} else {
			body, err = sjson.SetRaw(body, set[i], set[i+1])
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return []byte(body)
}

// proxy is a consentingParty in a role.
func proxy(role string) string {
	return `{"extension":[{"url":"https://fhir.nhs.uk/STU3/StructureDefinition/Extension-NDOP-ProxyRole-1","valueCodeableConcept":{"coding":[{"code":"` + role + `"}]}}]}`
}

func newID(t *testing.T, number string) preferences.ID {
	t.Helper()
	id, err := preferences.NewID(rand.NewChaCha8([32]byte{1}), record.Subject(number))
	if err != nil {
		t.Fatal(err)
	}
	return id
}

// create parses and stores a Consent.
func (s fakeShard) create(t *testing.T, body []byte) (fhir.Response, error) {
	t.Helper()
	c, err := preferences.ParseCreate(body)
	if err != nil {
		return fhir.Response{}, err
	}
	tx := txn.Begin(s, c.Subject())
	response, err := preferences.Create(tx, c, false, newID(t, string(c.Subject())), record.RequestID{1}, at)
	m, err := tx.End(err)
	if err == nil {
		s.MustApply(t, m)
	}
	return response, err
}

func (s fakeShard) update(t *testing.T, id, match string, body []byte) (fhir.Response, error) {
	t.Helper()
	u, err := preferences.ParseUpdate(id, match, body)
	if err != nil {
		return fhir.Response{}, err
	}
	tx := txn.Begin(s, u.Subject())
	response, err := preferences.Change(tx, u, record.RequestID{2}, at.Add(time.Hour))
	m, err := tx.End(err)
	if err == nil {
		s.MustApply(t, m)
	}
	return response, err
}

// refused checks the status, type and code of an error.
func refused(t *testing.T, what string, err error, status int, kind, code string) {
	t.Helper()
	var issue *fhir.Issue
	if !errors.As(err, &issue) || issue.Status != status || issue.Type != kind || issue.Coding.Code != code {
		t.Errorf("%s: %+v, want %d %s %s", what, issue, status, kind, code)
	}
}

// TestRefusedConsents violates each requirement in turn.
func TestRefusedConsents(t *testing.T) {
	const reference = `"https://demographics.spineservices.nhs.uk/STU3/Patient/`
	for _, c := range []struct{ path, value string }{
		{"resourceType", `"Patient"`},
		{"status", `"draft"`}, {"status", ""},
		{"patient.reference", `"Patient/` + ann + `"`}, {"patient.reference", reference + `999000001"`}, {"patient.reference", reference + `9990000010"`}, {"patient", ""},
		{"dateTime", `"2017-12-14"`}, {"dateTime", `"2017-12-14T11:15:33"`}, {"dateTime", `"2017-12-14T11:15+00:00"`}, {"dateTime", ""},
		{"purpose", ""}, {"purpose", "[]"}, {"purpose.0.code", `"370856008"`}, {"purpose.0.system", `"https://loinc.org"`},
		{"purpose.1", `{"system":"https://snomed.info/sct","code":"370856009"}`},
		{"policy", ""}, {"policy", "[]"}, {"policy.0", "{}"},
		{"extension", ""}, {"extension.0.valueCodeableConcept.coding.0.code", `"XX"`}, {"extension.0.valueCodeableConcept", ""},
		{"consentingParty", ""}, {"consentingParty", "[]"}, {"consentingParty.0", "{}"}, {"consentingParty.1", proxy("POA")},
		{"consentingParty.0", proxy("SISTER")}, {"consentingParty.0.reference", reference + bob + `"`},
		{"consentingParty", "[" + proxy("POA") + "," + proxy("GUARDIAN") + "]"}, {"extension.1", strings.TrimSuffix(strings.TrimPrefix(proxy("POA"), `{"extension":[`), "]}")},
	} {
		_, err := preferences.ParseCreate(consent(t, ann, c.path, c.value))
		refused(t, c.path+" "+c.value, err, 422, "invalid", "INVALID_RESOURCE")
	}
	for _, role := range []string{"GUARDIAN", "POA", "COURTDEP"} {
		if _, err := preferences.ParseCreate(consent(t, ann, "consentingParty.0", proxy(role))); err != nil {
			t.Error(role, err)
		}
	}
	for _, source := range []string{"OP", "PFSP", "FN", "CC", "PP"} {
		if _, err := preferences.ParseCreate(consent(t, ann, "extension.0.valueCodeableConcept.coding.0.code", `"`+source+`"`)); err != nil {
			t.Error(source, err)
		}
	}
	for _, moment := range []string{"2017-12-14T11:15:33Z", "2017-12-14T11:15:33.123+00:00"} {
		if _, err := preferences.ParseCreate(consent(t, ann, "dateTime", `"`+moment+`"`)); err != nil {
			t.Error(moment, err)
		}
	}
	_, err := preferences.ParseCreate([]byte(`{"resourceType":`))
	refused(t, "half", err, 400, "structure", "MESSAGE_NOT_WELL_FORMED")
	_, err = preferences.ParseCreate(bytes.Repeat([]byte(" "), 40<<10))
	refused(t, "large", err, 413, "too-long", "INVALID_RESOURCE")
}

// A client's ID is reported before any other error.
func TestIDByClient(t *testing.T) {
	_, err := preferences.ParseCreate(consent(t, ann, "id", `"abc"`, "status", ""))
	refused(t, "id", err, 405, "forbidden", "MSG_RESOURCE_ID_FAIL")
	if issue := err.(*fhir.Issue); issue.Coding.Display != "Client is not permitted to assign an id" || issue.Coding.System != "https://fhir.nhs.uk/STU3/CodeSystem/Spine-ErrorOrWarningCode-1" {
		t.Error(issue.Coding)
	}
}

// TestLifeOfAPreference creates, finds, changes and clears an opt-out, and reads every version.
func TestLifeOfAPreference(t *testing.T) {
	s := newFakeShard()
	made, err := s.create(t, consent(t, ann))
	if err != nil || made.Status != 201 || made.Version != 1 {
		t.Fatal(made, err)
	}
	id, ok := strings.CutPrefix(made.Header["Location"], "/national-data-opt-out/STU3/Consent/")
	if !ok || gjson.GetBytes(made.Body, "id").String() != id || gjson.GetBytes(made.Body, "meta.versionId").String() != "1" {
		t.Fatal(made.Header, string(made.Body))
	}
	_, err = s.create(t, consent(t, ann, "status", `"inactive"`))
	refused(t, "second", err, 422, "duplicate", "DUPLICATE_REJECTED")
	if gone, err := preferences.OptedOut(s, ann); !gone || err != nil {
		t.Error("active is opted out", err)
	}
	if _, err := preferences.ParseUpdate(id, "*", consent(t, ann)); err != nil {
		t.Error("If-Match of any version:", err)
	}
	changed, err := s.update(t, strings.ToUpper(id), `W/"1"`, consent(t, ann, "status", `"inactive"`, "id", `"`+id+`"`))
	if err != nil || changed.Status != 200 || changed.Version != 2 || changed.Header != nil {
		t.Fatal(changed, err)
	}
	if gone, err := preferences.OptedOut(s, ann); gone || err != nil {
		t.Error("inactive is sharing", err)
	}
	search, err := preferences.ParseSearch(map[string][]string{"patient": {"https://demographics.spineservices.nhs.uk/STU3/Patient/" + ann}, "_id": {id}})
	if err != nil {
		t.Fatal(err)
	}
	found, err := preferences.Find(s, search, "B1")
	if err != nil || gjson.GetBytes(found.Body, "total").Int() != 1 || gjson.GetBytes(found.Body, "entry.0.resource.status").String() != "inactive" || !json.Valid(found.Body) {
		t.Error(string(found.Body), err)
	}
	history, err := preferences.History(s, preferences.ID(id), "B2", 0, nil)
	if err != nil || !json.Valid(history.Body) || gjson.GetBytes(history.Body, "total").Int() != 2 {
		t.Fatal(string(history.Body), err)
	}
	if versions := gjson.GetBytes(history.Body, "entry.#(resource.meta.versionId==\"1\").resource.status"); versions.String() != "active" || gjson.GetBytes(history.Body, "entry.0.resource.meta.versionId").String() != "2" {
		t.Error(string(history.Body))
	}
	for version, status := range map[string]string{"1": "active", "2": "inactive"} {
		a, err := preferences.ReadVersion(s, preferences.ID(id), version)
		if err != nil || gjson.GetBytes(a.Body, "status").String() != status {
			t.Error(version, string(a.Body), err)
		}
	}
	for _, version := range []string{"3", "0", "x", "-1"} {
		_, err := preferences.ReadVersion(s, preferences.ID(id), version)
		refused(t, version, err, 404, "not-found", "NO_RECORD_FOUND")
	}
	again, err := preferences.Replay(s, record.Outcome{Status: 201, Version: 1, Subject: ann})
	if err != nil || !bytes.Equal(again.Body, made.Body) || again.Header["Location"] != made.Header["Location"] || again.Status != 201 {
		t.Error("a retry is answered as the first was:", again, err)
	}
}

func TestUpdateRefused(t *testing.T) {
	s := newFakeShard()
	if _, err := s.create(t, consent(t, ann)); err != nil {
		t.Fatal(err)
	}
	id, before := string(newID(t, ann)), len(s.Records)
	for _, c := range []struct {
		what, id, match string
		body            []byte
		status          int
		kind, code      string
	}{
		{"unknown id", "dce04b1e-f4f3-493f-b9ae-17135f3b97c5", "", consent(t, ann), 404, "not-found", "NO_RECORD_FOUND"},
		{"no id", "abc", "", consent(t, ann), 404, "not-found", "NO_RECORD_FOUND"},
		{"id of 36 other characters", strings.Repeat("g", 36), "", consent(t, ann), 404, "not-found", "NO_RECORD_FOUND"},
		{"id of hyphens", strings.Repeat("-", 36), "", consent(t, ann), 404, "not-found", "NO_RECORD_FOUND"},
		{"another id in the body", id, "", consent(t, ann, "id", `"x"`), 422, "invalid", "INVALID_RESOURCE"},
		{"somebody else", id, "", consent(t, bob), 422, "invalid", "INVALID_RESOURCE"},
		{"another version", id, `W/"2"`, consent(t, ann), 412, "conflict", "VERSION_CONFLICT"},
		{"no version", id, `2`, consent(t, ann), 400, "value", "INVALID_VALUE"},
		{"wrong", id, "", consent(t, ann, "policy", ""), 422, "invalid", "INVALID_RESOURCE"},
	} {
		_, err := s.update(t, c.id, c.match, c.body)
		refused(t, c.what, err, c.status, c.kind, c.code)
	}
	if rec, _, _ := s.Get(record.Key{Subject: ann, Table: record.Preferences}); rec.Version != 1 || len(s.Records) != before {
		t.Error("a refused update changed something")
	}
}

func TestSearch(t *testing.T) {
	s := newFakeShard()
	const base = "https://demographics.spineservices.nhs.uk/STU3/Patient/"
	search, err := preferences.ParseSearch(map[string][]string{"patient": {base + ann}})
	if err != nil {
		t.Fatal(err)
	}
	found, err := preferences.Find(s, search, "B1")
	if err != nil || gjson.GetBytes(found.Body, "type").String() != "searchset" || gjson.GetBytes(found.Body, "total").Raw != "0" || gjson.GetBytes(found.Body, "entry").Exists() {
		t.Error(string(found.Body), err)
	}
	if _, err := s.create(t, consent(t, bob)); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		parameters map[string][]string
		total      string
	}{
		{map[string][]string{"_id": {string(newID(t, bob))}}, "1"}, {map[string][]string{"_id": {string(newID(t, ann))}}, "0"},
		{map[string][]string{"patient": {base + bob}}, "1"}, {map[string][]string{"patient": {base + bob}, "_id": {string(newID(t, ann))}}, "0"},
	} {
		search, err := preferences.ParseSearch(c.parameters)
		if err != nil {
			t.Fatal(err)
		}
		if a, err := preferences.Find(s, search, "B"); err != nil || gjson.GetBytes(a.Body, "total").Raw != c.total {
			t.Error(c, string(a.Body), err)
		}
	}
	for _, parameters := range []map[string][]string{
		{}, {"patient": {ann}}, {"patient": {"Patient/" + ann}}, {"patient": {base + "9990000010"}}, {"patient": {base + ann, base + bob}}, {"_id": {"x"}},
	} {
		_, err := preferences.ParseSearch(parameters)
		var issue *fhir.Issue
		if !errors.As(err, &issue) || issue.Status != 400 || issue.Type != "value" || strings.Contains(issue.Diagnostics, ann) {
			t.Errorf("%v: %+v", parameters, issue)
		}
	}
}

// An ID hashes to its patient's slot.
func TestIDsRouteByThemselves(t *testing.T) {
	random := rand.NewChaCha8([32]byte{2})
	for i := range 50 {
		n, ok := fhir.NumberFor(fmt.Sprint(999_000_000 + i*7))
		if !ok {
			continue
		}
		id, err := preferences.NewID(random, record.Subject(n))
		if err != nil || id.Subject().Slot() != record.Subject(n).Slot() {
			t.Fatal(id, err)
		}
		if again, err := preferences.ParseID(strings.ToUpper(string(id))); err != nil || again != id {
			t.Error(again, err)
		}
	}
	if _, err := preferences.NewID(strings.NewReader(""), ann); !errors.Is(err, io.EOF) {
		t.Error(err)
	}
}

// The role is necessary and sufficient for every operation.
func TestAllow(t *testing.T) {
	for _, op := range []string{"FindConsent", "CreateConsent", "ReadConsent", "UpdateConsent"} {
		for _, c := range []struct {
			caller access.Caller
			may    bool
		}{
			{access.Caller{Mode: access.HealthcareWorker, Roles: []string{"R8000", preferences.RoleCode}}, true},
			{access.Caller{Mode: access.HealthcareWorker, Roles: []string{"R8000"}}, false},
			{access.Caller{Mode: access.Application, Roles: []string{preferences.RoleCode}}, false},
			{access.Caller{Mode: access.PrivilegedApplication}, false},
			{access.Caller{Mode: access.Patient, Patient: ann}, false},
			{access.Caller{}, false},
		} {
			err := preferences.Allow(op, c.caller)
			if c.may != (err == nil) {
				t.Errorf("%s %v: %v", op, c.caller.Mode, err)
			}
			if err != nil {
				refused(t, string(c.caller.Mode), err, 403, "forbidden", "ACCESS_DENIED")
			}
		}
	}
}

// FuzzConsent checks that any body is either rejected with an issue, or can be stored and found.
func FuzzConsent(f *testing.F) {
	f.Add(consent(f, ann))
	f.Add(consent(f, ann, "consentingParty.0", proxy("POA"), "meta", "[]"))
	f.Add([]byte(`{"resourceType":"Consent","extension":[7],"patient":[],"purpose":{}}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		s := newFakeShard()
		a, err := s.create(t, body)
		var issue *fhir.Issue
		if errors.As(err, &issue) && issue.Status >= 400 && issue.Status < 500 {
			return
		}
		if err != nil || !json.Valid(a.Body) || gjson.GetBytes(a.Body, "status").String() != gjson.GetBytes(body, "status").String() {
			t.Fatal(string(a.Body), err)
		}
	})
}
