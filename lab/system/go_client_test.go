package system

import (
	"errors"
	"fmt"
	"iter"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/tidwall/gjson"
	"github.com/tidwall/sjson"

	"vertebra/api/client"
	"vertebra/lab/testenv"
)

// checkedResult holds the results of a call that a test expects to succeed.
type checkedResult[T any] struct {
	value T
	err   error
}

func resultOf[T any](value T, err error) checkedResult[T] { return checkedResult[T]{value, err} }

func (r checkedResult[T]) must(t *testing.T) T {
	t.Helper()
	if r.err != nil {
		t.Fatal(r.err)
	}
	return r.value
}

func (r checkedResult[T]) mustFail(t *testing.T, want error) {
	t.Helper()
	if !errors.Is(r.err, want) {
		t.Errorf("got %v, want %v", r.err, want)
	}
}

func collectItems[T any](items iter.Seq2[T, error]) checkedResult[[]T] {
	var all []T
	for item, err := range items {
		if err != nil {
			return resultOf(all, err)
		}
		all = append(all, item)
	}
	return resultOf(all, nil)
}

func expectItems[T any](t *testing.T, want int, items iter.Seq2[T, error]) []T {
	t.Helper()
	all := collectItems(items).must(t)
	if len(all) != want {
		t.Fatalf("got %d items, want %d", len(all), want)
	}
	return all
}

func connectClient(t *testing.T, config client.Config) *client.Client {
	t.Helper()
	config.Timeout = testenv.HangTimeout
	c := resultOf(client.New(t.Context(), config)).must(t)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// exampleBodies returns a function that looks up a request body in the node's OpenAPI description.
func exampleBodies(t *testing.T, c *client.Client) func(name string) []byte {
	t.Helper()
	description := resultOf(c.Do(t.Context(), client.Request{Path: "/openapi3.json"})).must(t).Body
	return func(name string) []byte {
		return []byte(gjson.GetBytes(description, "components.examples."+name+".value").Raw)
	}
}

// lossySandbox is a client of a sandbox, behind a proxy that drops the first response to every write.
type lossySandbox struct {
	*client.Client
	example func(name string) []byte
}

// examplePatient is the patient of the examples in the OpenAPI description.
const examplePatient = "9993997404"

// Every write of the Go client reaches the server twice, and must succeed and be applied once.
func TestGoClientWritesOnce(t *testing.T) {
	t.Parallel()
	node := startProcess(t, builtBinary(t), "dev", "--patients", "0", "--nodes", "1")
	forward := httputil.NewSingleHostReverseProxy(resultOf(url.Parse(node.base())).must(t))
	forward.Transport = plainClient.Transport
	var seen sync.Map
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, retry := seen.LoadOrStore(r.Header.Get("X-Request-ID"), true); !retry && r.Method != http.MethodGet {
			forward.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		}
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(proxy.Close)
	c := connectClient(t, client.Config{Endpoints: []string{proxy.URL}})
	s := lossySandbox{c, exampleBodies(t, c)}
	seed := fmt.Appendf(nil, `{"seed": {"patients": [%q], "mailboxes": "fixtures"}}`, examplePatient)
	req := client.Request{Method: "POST", Path: "/sandbox/v1/seed", Body: seed, Idempotent: true}
	resultOf(c.Do(t.Context(), req)).must(t)
	t.Run("demographics", s.checkDemographics)
	t.Run("pointers", s.checkPointers)
	t.Run("summaries", s.checkSummaries)
	t.Run("prescriptions", s.checkPrescriptions)
	t.Run("subscriptions", s.checkSubscriptions)
	t.Run("mailboxes", s.checkMailboxes)
	t.Run("events", s.checkEventViews)
	t.Run("instalments", s.checkInstalments)
}

func (s lossySandbox) as(t *testing.T, persona string) *client.Client {
	t.Helper()
	resp := resultOf(s.Do(t.Context(), client.Request{
		Method: "POST", Path: "/sandbox/v1/token", Body: fmt.Appendf(nil, `{"persona": %q}`, persona), Idempotent: true,
	})).must(t)
	return resultOf(s.As(client.Credentials{
		AccessToken: client.StaticToken(gjson.GetBytes(resp.Body, "access_token").Str),
		Header:      http.Header{"NHSD-End-User-Organisation-ODS": {"A83008"}},
	})).must(t)
}

func (s lossySandbox) checkDemographics(t *testing.T) {
	ctx, c := t.Context(), s.as(t, "user:clinician")
	nhsNumber := resultOf(c.CreatePatient(ctx, s.example("create-patient"))).must(t).ID()
	resultOf(c.CreatePatient(ctx, s.example("create-patient"))).mustFail(t, client.ErrConflict)
	query := url.Values{"family": {"Okonedo"}, "birthdate": {"eq1984-03-09"}}
	found := resultOf(client.ParsePatient(expectItems(t, 1, c.SearchPatients(ctx, query))[0])).must(t)
	if found.NHSNumber != nhsNumber || found.Name.Family != "Okonedo" || found.Version != "1" || found.Restricted {
		t.Errorf("found %+v", found)
	}
	entry := expectItems(t, 1, c.SearchPatientEntries(ctx, query))[0]
	if entry.Mode != client.ModeMatch || entry.Score != 1 || entry.Total != 1 {
		t.Errorf("the entry has the mode %s, the score %v and the total %d", entry.Mode, entry.Score, entry.Total)
	}
	description := resultOf(describePatient(ctx, c, examplePatient)).must(t)
	if !regexp.MustCompile(`^\pL.* \pL+, born \d{4}-\d\d-\d\d, of \w+ \w{3}, at \w{6}$`).MatchString(description) {
		t.Errorf("the patient is %q", description)
	}
	collectItems(c.SearchPatients(ctx, nil)).mustFail(t, client.ErrInvalid)
	if err := addEmail(ctx, c, nhsNumber, "tomasz@example.com"); err != nil {
		t.Fatal(err)
	}
	if version := resultOf(c.ReadPatient(ctx, nhsNumber)).must(t).Version(); version != "2" {
		t.Errorf("version %q after one update", version)
	}
	patches := []client.Patch{{Op: "replace", Path: "/gender", Value: "unknown"}}
	resultOf(c.UpdatePatient(ctx, nhsNumber, "1", patches)).mustFail(t, client.ErrConflict)
	resultOf(s.as(t, "app").UpdatePatient(ctx, nhsNumber, "2", patches)).mustFail(t, client.ErrForbidden)
	s.checkDuplicates(t, nhsNumber)
}

// checkDuplicates finds the created patient by a swapped day and month, and reports a duplicate of that record.
func (s lossySandbox) checkDuplicates(t *testing.T, nhsNumber string) {
	ctx, c := t.Context(), s.as(t, "user:clinician")
	swapped := resultOf(sjson.SetBytes(s.example("create-patient"), "birthDate", "1984-09-03")).must(t)
	found := resultOf(c.MatchPatient(ctx, swapped)).must(t)
	if len(found) != 1 || found[0].Grade != client.GradePossible || gjson.GetBytes(found[0].Patient, "id").Str != nhsNumber {
		t.Errorf("the candidates are %+v", found)
	}
	if err := c.ReportDuplicate(ctx, nhsNumber, examplePatient, "Case 31"); err != nil {
		t.Fatal(err)
	}
	collectItems(c.PossibleDuplicates(ctx)).mustFail(t, client.ErrForbidden)
	onePerPage := func(r *client.Request) {
		r.Query = url.Values{"limit": {"1"}, "code": r.Query["code"], "after": r.Query["after"]}
	}
	listed := expectItems(t, 2, s.as(t, "user:backoffice").PossibleDuplicates(ctx, onePerPage))
	if !slices.Contains(listed, nhsNumber) || !slices.Contains(listed, examplePatient) {
		t.Errorf("the back office's list is %q", listed)
	}
}

func (s lossySandbox) checkPointers(t *testing.T) {
	ctx, c := t.Context(), s.as(t, "user:clinician")
	id := resultOf(c.CreatePointer(ctx, s.example("create-pointer"))).must(t).ID()
	p := resultOf(client.ParsePointer(expectItems(t, 1, c.SearchPointers(ctx, examplePatient, nil))[0])).must(t)
	got := []string{p.ID, p.NHSNumber, p.Status, p.Type.Code, p.Category.Code, p.Custodian, p.Attachments[0].ContentType}
	if !slices.Equal(got, []string{id, examplePatient, "current", "736253002", "734163000", "A83008", "application/pdf"}) {
		t.Errorf("the pointer has %q", got)
	}
	resultOf(c.UpdatePointer(ctx, id, resultOf(sjson.SetBytes(s.example("update-pointer"), "id", id)).must(t))).must(t)
	if body := resultOf(c.ReadPointer(ctx, id)).must(t).Body; !gjson.GetBytes(body, "description").Exists() {
		t.Errorf("after the update: %s", body)
	}
	if body := resultOf(countPointers(ctx, c, examplePatient)).must(t).Body; gjson.GetBytes(body, "total").Int() != 1 {
		t.Errorf("the count is %s", body)
	}
	resultOf(c.DeletePointer(ctx, id)).must(t)
	resultOf(c.ReadPointer(ctx, id)).mustFail(t, client.ErrNotFound)
}

func (s lossySandbox) checkSummaries(t *testing.T) {
	ctx, c := t.Context(), s.as(t, "user:clinician")
	resultOf(c.ReadSummary(ctx, examplePatient)).mustFail(t, client.ErrNotFound)
	if status := resultOf(c.ReadSummaryStatus(ctx, examplePatient)).must(t); status.State != client.SummaryAbsent {
		t.Errorf("before the upload: %+v", status)
	}
	resultOf(c.UploadSummary(ctx, s.example("upload-summary"))).must(t)
	if body := resultOf(c.ReadSummary(ctx, examplePatient)).must(t).Body; !strings.Contains(string(body), "Allergies") {
		t.Errorf("the summary is %s", body)
	}
	for code, want := range map[string]string{
		"Ask": "available true 36", "Yes": "available false 36", "No": "denied false 0",
	} {
		body := resultOf(sjson.SetBytes(s.example("set-permission"), "parameter.0.part.1.valueCoding.code", code)).must(t)
		resultOf(c.Do(ctx, client.Request{
			Method: "POST", Path: "/summary-care-record/FHIR/R4/$setPermission", Body: body, Idempotent: true,
		}, client.WithHeader("NHSD-Session-URID", "555254240100"))).must(t)
		status := resultOf(c.ReadSummaryStatus(ctx, examplePatient)).must(t)
		if got := fmt.Sprint(status.State, " ", status.AskFirst, len(status.ID)); got != want {
			t.Errorf("with the permission %s: %s", code, got)
		}
	}
}

func (s lossySandbox) checkPrescriptions(t *testing.T) {
	ctx, prescriber, dispenser := t.Context(), s.as(t, "user:prescriber"), s.as(t, "user:dispenser")
	resultOf(prescriber.PreparePrescription(ctx, s.example("order"))).must(t)
	resultOf(prescriber.SendPrescriptionMessage(ctx, s.example("order"))).must(t)
	resultOf(dispenser.ReleasePrescriptions(ctx, s.example("release"))).must(t)
	resultOf(dispenser.SendPrescriptionTask(ctx, s.example("return"))).must(t)
	resultOf(dispenser.ReleasePrescriptions(ctx, s.example("release"))).must(t)
	resultOf(dispenser.SendPrescriptionMessage(ctx, s.example("dispense"))).must(t)
	resultOf(dispenser.ClaimPrescription(ctx, s.example("claim"))).must(t)
	task := expectItems(t, 1, dispenser.TrackPrescriptions(ctx, url.Values{"patient:identifier": {examplePatient}}))[0]
	if status := gjson.GetBytes(task, "businessStatus.coding.0.display").Str; status != "Claimed" {
		t.Errorf("the status is %q", status)
	}
}

func (s lossySandbox) checkSubscriptions(t *testing.T) {
	ctx, c := t.Context(), s.as(t, "app:mns")
	id := resultOf(c.Subscribe(ctx, []byte(`{"resourceType": "Subscription", "status": "requested",
		"reason": "Direct care", "criteria": "eventType=gpreg-change-gp-req-1",
		"channel": {"type": "message", "endpoint": "mesh://X26ABC1?workflow_id=GP", "payload": "application/json"}}`),
	)).must(t).ID()
	expectItems(t, 1, c.Subscriptions(ctx))
	signal := resultOf(sjson.SetBytes(s.example("publish-signal"), "type", "gpreg-change-gp-req-1")).must(t)
	resultOf(s.as(t, "app:publisher").Do(ctx, client.Request{
		Method: "POST", Path: "/multicast-notification-service/events", Body: signal, Idempotent: true,
	}, client.WithHeader("Content-Type", "application/cloudevents+json"))).must(t)
	inbox := c.Mailbox("X26ABC1", "password", "TestKey").Inbox(ctx, "GP")
	awaitLong(t, "the signal arrives", func() bool { return len(collectItems(inbox).must(t)) > 0 })
	resultOf(c.DeleteList(ctx, "caseload")).must(t)
	resultOf(c.Unsubscribe(ctx, id)).must(t)
	expectItems(t, 0, c.Subscriptions(ctx))
}

func (s lossySandbox) checkMailboxes(t *testing.T) {
	ctx := t.Context()
	owner := s.as(t, "app:mailbox:X26ABC2")
	from, to := s.Mailbox("X26ABC1", "password", "TestKey"), owner.OpenMailbox("X26ABC2")
	collectItems(owner.OpenMailbox("X26ABC1").Inbox(ctx, "")).mustFail(t, client.ErrForbidden)
	var sent, received []string
	for range 12 {
		sent = append(sent, resultOf(from.Send(ctx, "X26ABC2", "TEST", []byte("text"))).must(t))
	}
	smallPages := func(r *client.Request) {
		if r.Query == nil {
			r.Query = url.Values{"max_results": {"10"}}
		}
	}
	for id, err := range to.Inbox(ctx, "", smallPages) {
		received = append(received, resultOf(id, errors.Join(err, to.Acknowledge(ctx, id))).must(t))
	}
	if !slices.Equal(received, sent) {
		t.Errorf("received %v, want %v", received, sent)
	}

	id := resultOf(from.Send(ctx, "X26ABC2", "TEST", []byte("two "),
		client.WithHeader("Mex-Chunk-Range", "1:2"))).must(t)
	chunk := client.Request{Method: "POST", Path: "/outbox/" + id + "/2", Body: []byte("chunks"), Idempotent: true}
	resultOf(from.Do(ctx, chunk, client.WithHeader("Mex-Chunk-Range", "2:2"))).must(t)
	var content string
	err := drainInbox(ctx, to, func(body []byte) error { content += string(body); return nil })
	if err != nil || content != "two chunks" {
		t.Errorf("received %q: %v", content, err)
	}
	expectItems(t, 0, to.Inbox(ctx, ""))
	collectItems(s.Mailbox("X26ABC2", "wrong", "TestKey").Inbox(ctx, "")).mustFail(t, client.ErrForbidden)
}
