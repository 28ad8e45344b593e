package summaries_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/tidwall/gjson"
	"github.com/tidwall/sjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/services/summaries"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

// The NHS numbers of the tests. The last one is not registered.
const (
	ann      = "9990000018"
	bob      = "9000000009"
	stranger = "9000000025"
)

// Identifiers of summaries, as practices send them.
const (
	firstID  = "4b2d451c-62F7-46B4-84E6-1CEB95BD447E"
	secondID = "5EDA7E46-A386-44A7-A70C-589145D28C06"
	answerID = "55f8ba57-761a-406e-b61d-423027830fef"
)

var (
	user       = access.Caller{Mode: access.HealthcareWorker, RoleIDs: []string{"555254240100", "2"}}
	app        = access.Caller{Mode: access.Application}
	trusted    = access.Caller{Mode: access.PrivilegedApplication}
	themselves = access.Caller{Mode: access.Patient, Patient: ann}
)

// fakeShard is a fake shard that counts the reads of summaries.
type fakeShard struct {
	*recordtest.FakeShard
	opened int
}

func newFakeShard(people ...string) *fakeShard {
	c := &fakeShard{FakeShard: recordtest.New()}
	for _, n := range people {
		k := record.Key{Subject: record.Subject(n), Table: record.Demographics}
		c.Records[k] = record.Record{Key: k, Version: 1, Body: []byte(`{}`)}
	}
	return c
}

// Get implements record.Reader.
func (c *fakeShard) Get(k record.Key) (record.Record, bool, error) {
	if k.Table == record.Summaries {
		c.opened++
	}
	return c.FakeShard.Get(k)
}

// apply applies a mutation, one second after the previous one.
func (c *fakeShard) apply(m record.Mutation) error {
	m.Time = time.Date(2026, 12, 23, 12, 0, int(c.Index)+1, 0, time.UTC).UnixMicro()
	return c.Apply(m)
}

// versions returns the versions that survive garbage collection, oldest first.
func (c *fakeShard) versions(k record.Key) (all []record.Record) {
	c.Collect()
	for r := range c.History(k) {
		all = append(all, r)
	}
	slices.Reverse(all)
	return all
}

// upload parses and stores a summary.
func (c *fakeShard) upload(body string) error {
	u, err := summaries.ParseUpload([]byte(body))
	if err != nil {
		return err
	}
	return c.make(c.store(u, record.RequestID{1}))
}

func (c *fakeShard) permit(number, code string) error {
	p, err := summaries.ParsePermission([]byte(permission(number, code)))
	if err != nil {
		return err
	}
	return c.make(c.setPermission(p, record.RequestID{2}))
}

func (c *fakeShard) make(d written, err error) error {
	if err != nil {
		return err
	}
	return c.apply(d.Mutation)
}

func (c *fakeShard) must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(textOf(err))
	}
}

func (c *fakeShard) find(t testing.TB, number string) string {
	t.Helper()
	n, err := summaries.ParseFind(map[string][]string{"patient": {numberSystem + "|" + number}})
	c.must(t, err)
	found, err := summaries.ReadLatest(c, n)
	if err != nil {
		return textOf(err)
	}
	return answered(t, summaries.Find(found, n, answerID, "https://api.service.nhs.uk"), nil)
}

func (c *fakeShard) get(t testing.TB, number, id string) string {
	t.Helper()
	s, err := summaries.ParseGet(map[string][]string{"composition.identifier": {id},
		"composition.subject:Patient.identifier": {numberSystem + "|" + number}})
	c.must(t, err)
	found, err := summaries.ReadLatest(c, s.Number)
	if err != nil {
		return textOf(err)
	}
	resp, err := summaries.Get(c, found, s, answerID)
	return answered(t, resp, err)
}

// answered returns the response body or the error text.
func answered(t testing.TB, a fhir.Response, err error) string {
	t.Helper()
	if err != nil {
		return textOf(err)
	}
	if a.Status != 200 || !json.Valid(a.Body) {
		t.Fatalf("status %d, body %s", a.Status, a.Body)
	}
	return string(a.Body)
}

// textOf formats an issue as "status type text".
func textOf(err error) string {
	var i *fhir.Issue
	switch {
	case err == nil:
		return ""
	case errors.As(err, &i):
		return fmt.Sprintf("%d %s %s", i.Status, i.Type, i.Text)
	}
	return err.Error()
}

const (
	numberSystem     = "https://fhir.nhs.uk/Id/nhs-number"
	permissionSystem = "https://fhir.nhs.uk/CodeSystem/SCR-ACSPermission"
	refusal          = "403 forbidden Code: 420, Display: Business condition related to access control  which prevents the action " +
		"being performed by PSIS;Code: 30418, Display: [PSIS-30418] - ACF does not permit access to resource"
)

// summary returns a valid upload whose Patient is neither the first nor the last entry.
func summary(number, id string) string {
	return `{"resourceType":"Bundle","id":"B1","identifier":{"system":"https://tools.ietf.org/html/rfc4122","value":"` + id + `"},` +
		`"type":"document","timestamp":"2020-12-14T13:23:10+00:00","entry":[` +
		`{"fullUrl":"http://scr.nhs.uk/Organization/O1","resource":{"resourceType":"Organization","id":"O1","name":"Fulford Grange"}},` +
		`{"fullUrl":"http://scr.nhs.uk/Patient/P1","resource":{"resourceType":"Patient","id":"P1","identifier":[{"system":"` + numberSystem + `","value":"` + number + `"}]}},` +
		`{"fullUrl":"http://scr.nhs.uk/Composition/C1","resource":{"resourceType":"Composition","id":"C1","meta":{"lastUpdated":"2020-11-17T01:00:00+00:00"},` +
		`"identifier":{"system":"https://tools.ietf.org/html/rfc4122","value":"2399d29d-B61E-4BA5-B682-4DD6B80469B8"},"status":"final",` +
		`"type":{"coding":[{"system":"http://snomed.info/sct","code":"196981000000101","display":"General Practice Summary"}]},` +
		`"category":[{"coding":[{"system":"http://snomed.info/sct","code":"163171000000105","display":"Care Professional Documentation"}]}],` +
		`"subject":{"reference":"Patient/P1"},"date":"2020-11-17T01:00:00+00:00","author":[{"reference":"PractitionerRole/R1"}],` +
		`"section":[{"title":"Allergies and Adverse Reactions"}]}},` +
		`{"fullUrl":"http://scr.nhs.uk/Condition/D1","resource":{"resourceType":"Condition","id":"D1","onsetDateTime":"1998","recordedDate":"2003-02"}}]}`
}

// The paths of parts of a summary.
const (
	patientPath     = "entry.1.resource."
	compositionPath = "entry.2.resource."
)

func permission(number, code string) string {
	return `{"resourceType":"Parameters","parameter":[{"name":"setPermissions","part":[{"name":"nhsNumber","valueString":"` + number + `"},` +
		`{"name":"permissionCode","valueCoding":{"system":"` + permissionSystem + `","code":"` + code + `"}}]}]}`
}

// with sets a field of a JSON document, or deletes it for nil.
func with(t testing.TB, body, path string, value any) string {
	t.Helper()
	var changed string
	var err error
	if value == nil {
		changed, err = sjson.Delete(body, path)
	} else {
		changed, err = sjson.Set(body, path, value)
	}
	if err != nil || changed == body {
		t.Fatalf("%s: %v, or nothing was changed", path, err)
	}
	return changed
}

// at returns the value at a path of a JSON document.
func at(body, path string) string { return gjson.Get(body, path).String() }

// written is the result of a transaction that has not been applied.
type written struct {
	Mutation record.Mutation
	Answer   fhir.Response
}

func (c *fakeShard) run(subject record.Subject, fn service.WriteFunc) (w written, err error) {
	tx := txn.Begin(c, subject)
	w.Answer, err = fn(tx)
	w.Mutation, err = tx.End(err)
	return w, err
}

func (c *fakeShard) store(u summaries.Upload, request record.RequestID) (written, error) {
	return c.run(u.Subject(), func(tx *txn.Tx) (fhir.Response, error) {
		return summaries.Store(tx, u, summaries.OtherNumbers{}, request)
	})
}

func (c *fakeShard) load(u summaries.Upload) (written, error) {
	return c.run(u.Subject(), func(tx *txn.Tx) (fhir.Response, error) { return summaries.Load(tx, u) })
}

func (c *fakeShard) setPermission(p summaries.PermissionChange, request record.RequestID) (written, error) {
	return c.run(p.Subject(), func(tx *txn.Tx) (fhir.Response, error) { return summaries.SetPermission(tx, p, request) })
}

func raise(t *testing.T, a summaries.Alert, request record.RequestID) written {
	t.Helper()
	c := newFakeShard()
	w, err := c.run(a.Subject(), func(tx *txn.Tx) (fhir.Response, error) { return summaries.RaiseAlert(tx, a, request) })
	c.must(t, err)
	return w
}
