package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidwall/gjson"
	"google.golang.org/genproto/googleapis/api/httpbody"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"vertebra/api"
	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/server/apitest"
	"vertebra/api/server/audit"
	"vertebra/api/server/audit/archive"
	"vertebra/api/server/edge"
	"vertebra/storage/record"
)

// fakeAuditLog is an in-memory audit log that can be made to fail.
type fakeAuditLog struct {
	mu             sync.Mutex
	entries        []audit.Entry
	failing, stuck bool
}

func (w *fakeAuditLog) Append(entries ...audit.Entry) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.failing {
		return audit.ErrUnwritable
	}
	for _, e := range entries {
		e.Subjects = slices.Clone(e.Subjects)
		w.entries = append(w.entries, e)
	}
	return nil
}

func (w *fakeAuditLog) Ready() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.stuck {
		return audit.ErrUnwritable
	}
	return nil
}

func (w *fakeAuditLog) set(failing, stuck bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.failing, w.stuck = failing, stuck
}

// take returns the entries added since the last call, one per line.
func (w *fakeAuditLog) take() (lines []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, e := range w.entries {
		var people []string
		for _, s := range e.Subjects {
			people = append(people, string(s))
		}
		line := fmt.Sprintf("%s/%s by %s for %s: %d %s", e.Service, e.Operation, e.UserName(), strings.Join(people, ","), e.Status, e.Code)
		lines = append(lines, strings.TrimSpace(line))
	}
	w.entries = nil
	return lines
}

const auditedID = "60E0B220-8136-4CA5-AE46-1D97EF59D068"

func audited(t testing.TB, method, url string, header ...string) (int, string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("X-Request-ID", auditedID)
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(body)
}

// Each read, search, rejected request and operator request produces one audit entry with the caller, patient, operation
// and status, over HTTP, unary gRPC and streams.
func TestEveryAccessIsAudited(t *testing.T) {
	t.Parallel()
	written := &fakeAuditLog{}
	r := newAuditedRig(t, edge.Limits{}, nil, written)
	r.load(t, "testdata/people.ndjson")
	base := r.serve(t).URL + "/personal-demographics/FHIR/R4"
	operator := httptest.NewServer(r.edge.Operator())
	t.Cleanup(operator.Close)
	connection := r.dial(t)
	locator, demographics := vertebrav1.NewLocatorClient(connection), vertebrav1.NewDemographicsClient(connection)
	const worker = "555254239107"
	absent, ok := fhir.NumberFor("999000123")
	if !ok {
		t.Fatal("no such number")
	}
	for _, c := range []struct {
		name string
		do   func()
		want []string
	}{
		{"read", func() { audited(t, "GET", base+"/Patient/9000000009") }, []string{"demographics/ReadPatient by " + worker + " for 9000000009: 200"}},
		{"nobody there", func() { audited(t, "GET", base+"/Patient/"+string(absent)) },
			[]string{"demographics/ReadPatient by " + worker + " for " + string(absent) + ": 404 RESOURCE_NOT_FOUND"}},
		{"nobody known", func() { audited(t, "GET", base+"/Patient/9000000009", "Authorization", "Bearer !") },
			[]string{"demographics/ReadPatient by  for 9000000009: 401 ACCESS_DENIED"}},
		{"wrong path", func() { audited(t, "GET", base+"/Nothing/9000000009") }, []string{"edge/refused by  for 9000000009: 400 UNSUPPORTED_REQUEST"}},
		{"no service", func() { audited(t, "GET", strings.TrimSuffix(base, "/personal-demographics/FHIR/R4")+"/nothing") }, []string{}},
		{"health", func() { audited(t, "GET", base+"/_ping") }, []string{}},
		{"unary gRPC", func() {
			_, _ = locator.Get(t.Context(), &vertebrav1.GetRequest{Selection: &vertebrav1.Selection{NhsNumber: "9000000009", Kinds: []vertebrav1.Kind{vertebrav1.Kind_KIND_PATIENT}}})
		}, []string{"locator/Get by " + worker + " for 9000000009: 200"}},
		{"unary gRPC, refused", func() {
			_, _ = demographics.ReadPatient(requestContext(t, "authorization", "Bearer !"), &vertebrav1.ReadPatientRequest{NhsNumber: "9000000009"})
		}, []string{"demographics/ReadPatient by  for 9000000009: 401 ACCESS_DENIED"}},
		{"locator, refused", func() {
			_, _ = locator.Get(requestContext(t, "authorization", "Bearer !"), &vertebrav1.GetRequest{Selection: &vertebrav1.Selection{NhsNumber: "9000000009"}})
		}, []string{"locator/Get by  for 9000000009: 401 ACCESS_DENIED"}},
		{"stream", func() {
			stream, err := locator.Stream(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if err := stream.Send(&vertebrav1.StreamRequest{Operations: []*vertebrav1.Operation{get("9000000009"), get("9000000009"), put("9000000017", "New"), {}}}); err != nil {
				t.Fatal(err)
			}
			if _, err := stream.Recv(); err != nil {
				t.Fatal(err)
			}
		}, []string{"locator/Get by " + worker + " for 9000000009: 200", "locator/Get by " + worker + " for 9000000009: 200",
			"locator/PutPerson by " + worker + " for 9000000017: 200", "locator/unknown by " + worker + " for : 400 UNSUPPORTED_SERVICE"}},
		{"operator", func() {
			resp, err := http.Post(operator.URL+"/admin/v1/history", "application/json", strings.NewReader(`{"nhsNumber":"9000000009"}`))
			if err != nil {
				t.Fatal(err)
			}
			_ = resp.Body.Close()
		}, []string{"operator/POST /admin/v1/history by admin for 9000000009: 200"}},
	} {
		c.do()
		got := written.take()
		if !slices.Equal(got, c.want) && len(got)+len(c.want) > 0 {
			t.Errorf("%s:\n%q\nwant\n%q", c.name, got, c.want)
		}
	}
	audited(t, "GET", base+"/Patient?family=Smith&birthdate=2010-10-22&gender=female", "Vertebra-Reason", "complaint 17")
	written.mu.Lock()
	search := written.entries[0]
	written.mu.Unlock()
	if search.Operation != "SearchPatients" || search.Source != "127.0.0.1" || search.Request != auditedID || search.Reason != "complaint 17" || search.Mode == "" {
		t.Errorf("%+v", search)
	}
}

// Re-identifying a pseudonym is audited as an access to the patient.
func TestReidentificationIsAudited(t *testing.T) {
	t.Parallel()
	written := &fakeAuditLog{}
	r := newAuditedRig(t, edge.Limits{}, nil, written)
	if status, body := r.operate(t, "POST", "domains", `{"domain":"dars-0001"}`); status != 200 {
		t.Fatal(status, body)
	}
	for _, persona := range []string{"app:deid", "app:reid"} {
		r.tokens[access.TokenID(persona)], _ = access.PersonaCaller(persona)
	}
	client := vertebrav1.NewDeidentifyClient(r.dial(t))
	request := func(values string) *httpbody.HttpBody {
		return &httpbody.HttpBody{ContentType: "application/json", Data: []byte(`{"domain":"dars-0001","type":"nhs-number","values":` + values + `}`)}
	}
	made, err := client.Pseudonymise(requestContext(t, "authorization", "Bearer app:deid"), &vertebrav1.PseudonymiseRequest{Body: request(`["9000000009","9000000017"]`)})
	if err != nil {
		t.Fatal(err)
	}
	written.take()
	_, err = client.Reidentify(requestContext(t, "authorization", "Bearer app:reid"), &vertebrav1.ReidentifyRequest{Body: request(gjson.GetBytes(made.GetData(), "values").Raw)})
	if err != nil {
		t.Fatal(err)
	}
	if got, want := written.take(), []string{"deidentify/Reidentify by sandbox-reid for 9000000009,9000000017: 200"}; !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
}

// The audit log records the authenticated organisation. The one that the client names only selects the visible
// pointers.
func TestAuditUsesAuthenticatedOrganisation(t *testing.T) {
	t.Parallel()
	written := &fakeAuditLog{}
	r := newAuditedRig(t, edge.Limits{}, nil, written)
	r.tokens[access.TokenID("t")] = access.Caller{Mode: access.Application, Application: "app-1", Organisation: "A83008"}
	ctx := metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer t", "nhsd-end-user-organisation-ods", "OTHER")
	_, _ = vertebrav1.NewLocatorClient(r.dial(t)).Get(ctx, &vertebrav1.GetRequest{Selection: &vertebrav1.Selection{NhsNumber: "9000000009"}})
	if len(written.entries) != 1 || written.entries[0].Organisation != "A83008" {
		t.Errorf("%+v", written.entries)
	}
}

// If the audit log fails, HTTP and stream responses are withheld. If the failure is already known, the request does not
// run.
func TestAuditFailureWithholdsResponse(t *testing.T) {
	t.Parallel()
	written := &fakeAuditLog{}
	r := newAuditedRig(t, edge.Limits{}, nil, written)
	r.load(t, "testdata/people.ndjson")
	base := r.serve(t).URL + "/personal-demographics/FHIR/R4"
	locator := vertebrav1.NewLocatorClient(r.dial(t))
	stream, err := locator.Stream(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, fault := range []struct{ failing, stuck bool }{{true, false}, {true, true}} {
		written.set(fault.failing, fault.stuck)
		if code, body := audited(t, "GET", base+"/Patient/9000000009"); code != http.StatusServiceUnavailable || strings.Contains(body, "9000000009") {
			t.Errorf("HTTP: %d %s", code, body)
		}
		_, err := locator.Get(t.Context(), &vertebrav1.GetRequest{Selection: &vertebrav1.Selection{NhsNumber: "9000000009"}})
		if status.Code(err) != codes.Unavailable {
			t.Errorf("gRPC: %v", err)
		}
		before := r.cluster.Writes()
		if err := stream.Send(&vertebrav1.StreamRequest{Operations: []*vertebrav1.Operation{get("9000000009"), put("9000000017", "New")}}); err != nil {
			t.Fatal(err)
		}
		resp, err := stream.Recv()
		if err != nil {
			t.Fatal(err)
		}
		for _, result := range resp.GetResults() {
			if result.GetError().GetHttpStatus() != http.StatusServiceUnavailable {
				t.Errorf("stream: %v", result)
			}
		}
		if fault.stuck && r.cluster.Writes() != before {
			t.Error("something was changed that could not be written down")
		}
		operator := sendAdmin(r.edge, "POST", "/admin/v1/history", `{"nhsNumber":"9000000009"}`)
		if operator.Code != http.StatusServiceUnavailable || strings.Contains(operator.Body.String(), "9000000009") {
			t.Errorf("operator: %d %s", operator.Code, operator.Body)
		}
	}
	written.set(false, false)
	if code, _ := audited(t, "GET", base+"/Patient/9000000009"); code != http.StatusOK {
		t.Errorf("afterwards: %d", code)
	}
}

type machineFiles = apitest.Files

func openAuditLog(t testing.TB, dir string) *audit.Log {
	return apitest.OpenLog(t, machineFiles{}, dir)
}

// Each entry is shipped exactly once despite lost cluster responses and node restarts.
func TestAccessesAreShippedOnce(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "audit")
	over := &apitest.Cluster{Time: testDate()}
	shipper := func(l *audit.Log) *archive.Shipper {
		return &archive.Shipper{Cluster: over, Log: l, Keep: time.Hour, KeepLocal: 0, Logger: slog.New(slog.DiscardHandler)}
	}
	errLost := errors.New("the answer got lost")
	n := 0
	for life := range 4 {
		l := openAuditLog(t, dir)
		s := shipper(l)
		for round := range 3 {
			for range 10 {
				n++
				e := audit.Entry{Time: over.Time.UnixMicro(), User: "u1", Service: "demographics", Operation: "GetPatient", Request: fmt.Sprint(n), Status: 200,
					Subjects: []record.Subject{"9000000009"}}
				if err := l.Append(e); err != nil {
					t.Fatal(err)
				}
			}
			lose := life%2 == 0 && round == 2
			over.Applied = func(record.Mutation) error {
				if lose {
					return errLost
				}
				return nil
			}
			if _, err := s.Round(t.Context()); (err != nil) != lose {
				t.Fatalf("life %d, round %d: %v", life, round, err)
			}
		}
		if err := l.Close(); err != nil { // like a crash, Close ships nothing
			t.Fatal(err)
		}
	}
	over.Applied = nil
	l := openAuditLog(t, dir)
	s := shipper(l)
	for more := true; more; {
		var err error
		if more, err = s.Round(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	edge := auditedEdge(t, over, l)
	for _, question := range []string{`{"nhsNumber":"9000000009"}`, `{"user":"u1"}`, `{}`} {
		got := askAccesses(t, edge, "auditor", question)
		if got.Code != http.StatusOK {
			t.Fatalf("%s: %d %s", question, got.Code, got.Body)
		}
		seen := map[string]int{}
		for line := range strings.Lines(got.Body.String()) {
			var event struct {
				ResourceType string
				Entity       []struct {
					Detail []struct{ ValueString string }
				}
			}
			if err := json.Unmarshal([]byte(line), &event); err != nil {
				t.Fatalf("%v: %s", err, line)
			}
			for _, e := range event.Entity {
				for _, d := range e.Detail {
					seen[d.ValueString]++
				}
			}
		}
		for i := 1; i <= n; i++ {
			if seen[fmt.Sprint(i)] != 1 {
				t.Errorf("%s: access %d is told %d times", question, i, seen[fmt.Sprint(i)])
			}
		}
		if report, err := audit.VerifyExport(strings.NewReader(got.Body.String()), l.Key()); err != nil || len(report.Findings) > 0 {
			t.Errorf("%s: %v %v", question, report.Findings, err)
		}
	}
	if got := askAccesses(t, edge, "healthcare-worker", `{"nhsNumber":"9000000009"}`); got.Code != http.StatusForbidden {
		t.Errorf("without the scope: %d", got.Code)
	}
	if got := askAccesses(t, edge, "", `{"nhsNumber":"9000000009"}`); got.Code != http.StatusForbidden {
		t.Errorf("without a token: %d", got.Code)
	}
	var last audit.Record
	for after := uint64(0); ; {
		lines, through, err := l.Read(after)
		if err != nil || through == after {
			break
		}
		if len(lines) > 0 {
			if last, err = lines[len(lines)-1].Record(l.Name()); err != nil {
				t.Fatal(err)
			}
		}
		after = through
	}
	if last.Operation != "POST /admin/v1/accesses" || last.Status != http.StatusForbidden {
		t.Errorf("the questions themselves are not written down: %+v", last)
	}
	anchor, found, err := archive.ReadAnchor(t.Context(), over, "n1@ab")
	if err != nil || !found || anchor.Number == 0 {
		t.Errorf("%+v %v %v", anchor, found, err)
	}
}

// A patient sees the organisations that accessed their record, newest first. The response omits individual users, other
// patients, and accesses that must be hidden from a child's household.
func TestPatientAccessRecord(t *testing.T) {
	t.Parallel()
	over := &apitest.Cluster{Time: testDate()}
	l := openAuditLog(t, filepath.Join(t.TempDir(), "audit"))
	look := func(at time.Duration, service, organisation string, about ...record.Subject) {
		t.Helper()
		if err := l.Append(audit.Entry{Time: over.Time.Add(at).UnixMicro(), Mode: "user-restricted", User: "555254239107", Role: "555254240100", Source: "192.0.2.7",
			Organisation: organisation, Service: service, Operation: "Read", Reason: "direct care", Request: auditedID, Status: 200, Subjects: about}); err != nil {
			t.Fatal(err)
		}
	}
	look(-50*time.Hour, "demographics", "OLD", "9000000009")
	look(-2*time.Minute, "summaries", "A83008", "9000000009", "9990000018")
	look(-time.Minute, "safeguarding", "COUNCIL", "9000000009")
	look(-time.Minute, "demographics", "OTHER", "9990000018")
	look(0, "prescriptions", "FA565", "9000000009")
	shipper := &archive.Shipper{Cluster: over, Log: l, Keep: 100 * time.Hour, Logger: slog.New(slog.DiscardHandler)}
	if _, err := shipper.Round(t.Context()); err != nil {
		t.Fatal(err)
	}
	services, err := auditedEdge(t, over, l).Handler()
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(services)
	defer server.Close()
	const own = "patient=https://fhir.nhs.uk/Id/nhs-number%7C9000000009"
	for _, c := range []struct {
		token, query string
		status       int
		want         string // the organisations
	}{
		{"patient", own, 200, "FA565 A83008 OLD"},
		{"patient", own + "&date=ge2026-11-20", 200, "FA565 A83008"},
		{"patient", own + "&date=le2026-11-18", 200, "OLD"},
		{"patient", own + "&date=ge2026-11-20T11:59:00Z&date=le2026-11-20T12:00:00Z", 200, "FA565"},
		{"patient", own + "&date=ge2026-11-19&date=le2026-11-19", 200, ""},
		{"patient", own + "&date=2026-11-19", 400, ""}, {"patient", own + "&date=ge2026", 400, ""}, {"patient", own + "&date=ge2026-11-21&date=le2026-11-19", 400, ""},
		{"patient", own + "&agent=x", 400, ""}, {"patient", "", 400, ""}, {"patient", own + "&" + own, 400, ""},
		{"patient", strings.Replace(own, "9000000009", "9990000018", 1), 403, ""},
		{"healthcare-worker", own, 403, ""}, {"auditor", own, 403, ""}, {"nobody", own, 401, ""},
	} {
		status, body := audited(t, "GET", server.URL+"/access-record/FHIR/R4/AuditEvent?"+c.query, "Authorization", "Bearer "+c.token)
		var organisations []string
		for _, found := range regexp.MustCompile(`ods-organization-code","value":"(\w+)"`).FindAllStringSubmatch(body, -1) {
			organisations = append(organisations, found[1])
		}
		if status != c.status || strings.Join(organisations, " ") != c.want {
			t.Errorf("%s %s: %d %s", c.token, c.query, status, body)
		}
		for _, hidden := range []string{"555254239107", "555254240100", "192.0.2.7", "9990000018", auditedID} {
			if strings.Contains(body, hidden) {
				t.Errorf("%s is told: %s", hidden, body)
			}
		}
	}
	for range audit.MaxResults {
		look(0, "demographics", "MANY", "9000000009")
	}
	if _, err := shipper.Round(t.Context()); err != nil {
		t.Fatal(err)
	}
	if status, body := audited(t, "GET", server.URL+"/access-record/FHIR/R4/AuditEvent?"+own, "Authorization", "Bearer patient"); status != 400 || !strings.Contains(body, "too-costly") {
		t.Errorf("%d %s", status, body)
	}
}

func auditedEdge(t testing.TB, over edge.Cluster, l *audit.Log) *api.Edge {
	t.Helper()
	auditor, _ := access.PersonaCaller("app:auditor")
	worker, _ := access.PersonaCaller("healthcare-worker")
	patient, _ := access.PersonaCaller("patient-access:9000000009")
	known := personas{}
	for token, caller := range map[string]access.Caller{"auditor": auditor, "healthcare-worker": worker, "patient": patient} {
		known[access.TokenID(token)] = caller
	}
	return newEdge(t, api.Config{Cluster: over, Access: access.Sandbox{Tokens: known}, Random: &counter{}, Audit: l})
}

func askAccesses(t testing.TB, edge *api.Edge, token, question string) *httptest.ResponseRecorder {
	t.Helper()
	if token != "" {
		token = "Bearer " + token
	}
	return sendAdmin(edge, "POST", "/admin/v1/accesses", question, "Authorization", token)
}

// BenchmarkAudit compares reads with and without an on-disk audit log, from concurrent HTTP clients and over a stream.
func BenchmarkAudit(b *testing.B) {
	for _, on := range []bool{false, true} {
		name := map[bool]string{false: "off", true: "on"}[on]
		open := func(b *testing.B) *rig {
			var written edge.AuditLog
			if on {
				written = openAuditLog(b, filepath.Join(b.TempDir(), "audit"))
			}
			r := newAuditedRig(b, edge.Limits{}, nil, written)
			largePatient(b, r)
			return r
		}
		b.Run("http/"+name, func(b *testing.B) { direct(b, open(b).handler(b)) })
		b.Run("http at once/"+name, func(b *testing.B) {
			h := open(b).handler(b)
			b.ReportAllocs()
			b.SetParallelism(32)
			b.RunParallel(func(pb *testing.PB) {
				r := readRequest("http://node")
				for pb.Next() {
					h.ServeHTTP(discard{http.Header{}}, r)
				}
			})
		})
		b.Run("stream/"+name, func(b *testing.B) { streamed(b, open(b)) })
	}
}

// streamed reads people in batches of a hundred over one stream.
func streamed(b *testing.B, r *rig) {
	stream, err := vertebrav1.NewLocatorClient(r.dial(b)).Stream(context.Background())
	if err != nil {
		b.Fatal(err)
	}
	batch := &vertebrav1.StreamRequest{}
	for range 100 {
		batch.Operations = append(batch.Operations, get("9000000009"))
	}
	b.ReportAllocs()
	for b.Loop() {
		if err := stream.Send(batch); err != nil {
			b.Fatal(err)
		}
		if _, err := stream.Recv(); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(100)*float64(b.N)/b.Elapsed().Seconds(), "reads/s")
}
