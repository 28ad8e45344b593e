package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/api/annotations"
	"google.golang.org/grpc"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"vertebra/api/framework/access"
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/server/edge"
	"vertebra/api/services/demographics"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

const fhirBase = "/personal-demographics/FHIR/R4"

// ask sends a request with an X-Request-ID and returns status, header and body.
func ask(t testing.TB, base, method, path, body string, header ...string) (int, http.Header, string) {
	t.Helper()
	return doURL(t, method, base+fhirBase+path, body, header...)
}

// doURL is ask for a path of any service.
func doURL(t testing.TB, method, url, body string, header ...string) (int, http.Header, string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("X-Request-ID", "60E0B220-8136-4CA5-AE46-1D97EF59D068")
	for i := 0; i+1 < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	resp, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		t.Error(err)
		return 0, nil, ""
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Error(err)
	}
	return resp.StatusCode, resp.Header, string(text)
}

// A request over a limit gets an OperationOutcome, and its request ID is echoed.
func TestLimits(t *testing.T) {
	t.Parallel()
	base := newRig(t, edge.Limits{BodyBytes: 1000, QueryBytes: 500}).serve(t).URL
	for _, c := range []struct {
		method, path, body string
		status             int
	}{
		{http.MethodPost, "/Patient", strings.Repeat("x", 1001), 413},
		{http.MethodPost, "/Patient", strings.Repeat("x", 1000), 400},
		{http.MethodGet, "/Patient?family=" + strings.Repeat("x", 500), "", 414},
		{http.MethodGet, "/Patient?family=%zz", "", 400},
	} {
		status, header, body := ask(t, base, c.method, c.path, c.body)
		if status != c.status || header.Get("X-Request-Id") == "" || !strings.Contains(body, "OperationOutcome") {
			t.Errorf("%s of %d bytes: %d %s", c.method, len(c.body), status, body)
		}
	}
}

// A request over the concurrency limit is asked to retry, and the slot is free again afterwards.
func TestConcurrency(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{Concurrent: 1})
	r.load(t, "testdata/people.ndjson")
	base := r.serve(t).URL
	entered, leave := make(chan struct{}), make(chan struct{})
	var once sync.Once
	r.cluster.Before = func(context.Context, string) error {
		once.Do(func() { close(entered); <-leave })
		return nil
	}
	first := make(chan int)
	go func() {
		status, _, _ := ask(t, base, http.MethodGet, "/Patient/9000000009", "")
		first <- status
	}()
	<-entered
	status, header, body := ask(t, base, http.MethodGet, "/Patient/9000000009", "")
	if status != 429 || header.Get("Retry-After") != "1" || !strings.Contains(body, "TOO_MANY_REQUESTS") {
		t.Error(status, header, body)
	}
	close(leave)
	if status := <-first; status != 200 {
		t.Error(status)
	}
	if status, _, _ := ask(t, base, http.MethodGet, "/Patient/9000000009", ""); status != 200 {
		t.Error("no room afterwards:", status)
	}
}

// X-Sync-Wait ends a stalled request with an unknown outcome, which the client can retry with the same request ID.
func TestDeadline(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{})
	r.cluster.Before = func(ctx context.Context, _ string) error { <-ctx.Done(); return ctx.Err() }
	status, header, body := ask(t, r.serve(t).URL, http.MethodGet, "/Patient/9000000009", "", "X-Sync-Wait", "0.25")
	if status != 503 || header.Get("Retry-After") != "5" || !strings.Contains(body, "SERVICE_UNAVAILABLE") {
		t.Error(status, header, body)
	}
}

// A panic returns an unknown error with an ID. The log has that ID and the stack, but not the panic value.
func TestPanic(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{})
	r.cluster.Before = func(context.Context, string) error { panic("Smith 9000000009") }
	status, _, body := ask(t, r.serve(t).URL, http.MethodGet, "/Patient/9000000009", "")
	r.cluster.Before = nil // a metrics scrape also calls the cluster
	id := regexp.MustCompile(`Message ID: (\w{16})`).FindStringSubmatch(body)
	if status != 500 || id == nil || !strings.Contains(body, "UNKNOWN_ERROR") {
		t.Fatal(status, body)
	}
	log := r.log.String()
	if !strings.Contains(log, id[1]) || !strings.Contains(log, "panic of type string") || strings.Contains(log, "9000000009") || strings.Contains(log, "Smith") {
		t.Error(log)
	}
	if got := r.counted(t, "ReadPatient", "500"); got != 1 {
		t.Error("requests counted:", got)
	}
}

// A panic in a goroutine started by a request fails only that request.
func TestPanicInGoroutine(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{})
	r.load(t, "testdata/people.ndjson")
	r.cluster.Before = func(_ context.Context, name string) error {
		if name == "ViewFound" {
			panic("Smith")
		}
		return nil
	}
	status, _, body := ask(t, r.serve(t).URL, http.MethodGet, "/Patient?family=Smith&birthdate=2010-10-22", "")
	if log := r.log.String(); status != 500 || !strings.Contains(body, "UNKNOWN_ERROR") || !strings.Contains(log, "panic of type string") || strings.Contains(log, "Smith") {
		t.Error(status, body, log)
	}
}

// The text of a third-party error is not logged, because it may quote patient data.
func TestFaultsAreLoggedWithoutTheirText(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{})
	r.cluster.Before = func(context.Context, string) error {
		return fmt.Errorf("decode %q: %w", "9000000009", record.ErrCorrupt)
	}
	status, _, _ := ask(t, r.serve(t).URL, http.MethodGet, "/Patient/9000000009", "")
	if log := r.log.String(); status != 500 || !strings.Contains(log, "record.ErrCorrupt") || strings.Contains(log, "9000000009") {
		t.Error(status, log)
	}
}

// The Age header is rounded up to whole seconds, and is sent only if the client allows stale reads. Every read has
// a position.
func TestAge(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{})
	r.load(t, "testdata/people.ndjson")
	r.cluster.Stale = 1200 * time.Millisecond
	origin := r.serve(t).URL
	position := base.Position{}.With(base.LogPosition{Shard: 1, Index: 1}).String()
	for _, c := range []struct{ control, position, age string }{
		{"", "", ""}, {"no-cache", "", ""}, {"max-age=0", "", ""}, {"max-age=5", "", "2"}, {"", position, ""}, {"no-cache", position, ""},
		{"max-age=5, no-cache", "", ""}, {"max-age=x", "", ""}, {"private, max-age=5", position, "2"},
		{"max-age=1", "", "0"}, {"max-age=1, max-age=5", "", "0"}, {"max-age=5, max-age=1", "", "0"}, // read from the leader
	} {
		_, header, _ := ask(t, origin, http.MethodGet, "/Patient/9000000009", "", "Cache-Control", c.control, "Vertebra-Position", c.position)
		if got := header.Get("Age"); got != c.age || header.Get("Vertebra-Position") == "" {
			t.Errorf("%+v: Age %q", c, got)
		}
	}
}

const newcomer = `{"resourceType":"Patient","name":[{"use":"usual","given":["Jayne"],"family":"Newcomer","period":{"start":"2020-01-01"}}],"gender":"female","birthDate":"2001-02-03","address":[{"use":"home","period":{"start":"2020-01-01"},"line":["1 High Street","","","LEEDS",""],"postalCode":"LS1 6AE"}],"extension":[{"url":"https://fhir.hl7.org.uk/StructureDefinition/Extension-UKCore-RegisteringAuthority","extension":[{"url":"registeringAuthorityType","valueCodeableConcept":{"coding":[{"system":"https://fhir.nhs.uk/CodeSystem/UKCore-RegisteringAuthorityType","code":"x"}]}},{"url":"organisationIdentifier","valueString":"A83008"}]}]}`

// Of several concurrent requests to create the same patient, one succeeds and the others receive that patient. The
// first search blocks until the others have tried several times to take the claim, so a request that ignored the claim
// would be caught.
func TestCreatedOnce(t *testing.T) {
	t.Parallel()
	const requests = 8
	r := newRig(t, edge.Limits{})
	var asked atomic.Int32
	all := make(chan struct{})
	r.cluster.Before = func(ctx context.Context, name string) error {
		if name == "Decide" && asked.Add(1) == 3*requests {
			close(all)
		}
		if name != "Search" {
			return nil
		}
		select {
		case <-all:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	base := r.serve(t).URL
	statuses := make(chan int, requests)
	for i := range requests {
		go func() {
			status, _, _ := ask(t, base, http.MethodPost, "/Patient", newcomer, "X-Sync-Wait", "29", "X-Request-ID", fmt.Sprintf("60E0B220-8136-4CA5-AE46-1D97EF59D0%02d", i))
			statuses <- status
		}()
	}
	created, known := 0, 0
	for range requests {
		switch <-statuses {
		case 201:
			created++
		case 200:
			known++
		}
	}
	if created != 1 || known != requests-1 {
		t.Errorf("%d created, %d told", created, known)
	}
}

// If an allocated NHS number is already in use, another is allocated.
func TestNumberTaken(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{})
	base := r.serve(t).URL
	stream, err := vertebrav1.NewLocatorClient(r.dial(t)).Stream(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	batch := &vertebrav1.StreamRequest{Operations: []*vertebrav1.Operation{put("9990000018", "First"), put("9990000026", "Second")}}
	if err := stream.Send(batch); err != nil {
		t.Fatal(err)
	}
	if _, err := stream.Recv(); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{`"id":"9990000034"`, `"id":"9990000034"`} {
		if status, _, body := ask(t, base, http.MethodPost, "/Patient", newcomer); status != 201 || !strings.Contains(body, want) {
			t.Error(status, body)
		}
	}
}

// Wherever a create is interrupted, a retry ends with one patient. If the first attempt stored a patient, it is that
// one.
func TestCreateResumes(t *testing.T) {
	t.Parallel()
	for cut := 1; ; cut++ {
		r := newRig(t, edge.Limits{})
		calls := 0
		r.cluster.Applied = func(record.Mutation) error {
			if calls++; calls == cut {
				return base.ErrOutcomeUnknown // applied, but the response is lost
			}
			return nil
		}
		base := r.serve(t).URL
		first, _, _ := ask(t, base, http.MethodPost, "/Patient", newcomer)
		if calls < cut {
			if first != 201 || cut < 4 {
				t.Errorf("%d steps, answered %d", calls, first)
			}
			return // every step has been interrupted: at least claim, create and release
		}
		again, _, body := ask(t, base, http.MethodPost, "/Patient", newcomer)
		if again != 201 {
			t.Fatalf("cut at %d: %d, then %d %s", cut, first, again, body)
		}
		status, _, _ := ask(t, base, http.MethodPost, "/Patient", newcomer, "X-Request-ID", "60E0B220-8136-4CA5-AE46-1D97EF59D001")
		_, _, found := ask(t, base, http.MethodGet, "/Patient?family=Newcomer&birthdate=2001-02-03", "")
		if status != 200 || !strings.Contains(found, `"total":1`) {
			t.Errorf("cut at %d: %d %s", cut, status, found)
		}
		if first != 503 && first != 201 {
			t.Errorf("cut at %d: first answer %d", cut, first)
		}
	}
}

// A create with an unknown outcome keeps its claim, and cannot commit after another request has taken the claim over.
func TestLateCreate(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{})
	decides := 0
	r.cluster.Before = func(_ context.Context, name string) error {
		if name != "Decide" {
			return nil
		}
		if decides++; decides == 2 { // the first is the claim
			return base.ErrOutcomeUnknown
		}
		return nil
	}
	base := r.serve(t).URL
	if first, _, _ := ask(t, base, http.MethodPost, "/Patient", newcomer); first != 503 || decides != 2 {
		t.Fatalf("answered %d after %d decisions", first, decides)
	}
	r.cluster.Time = r.cluster.Time.Add(demographics.ClaimDuration + time.Second)
	if second, _, body := ask(t, base, http.MethodPost, "/Patient", newcomer, "X-Request-ID", "60E0B220-8136-4CA5-AE46-1D97EF59D001"); second != 201 {
		t.Fatalf("another request: %d %s", second, body)
	}
	n, err := demographics.ParseCreate([]byte(newcomer), r.cluster.Time)
	if err != nil {
		t.Fatal(err)
	}
	const drawn = "9990000018" // allocated to the first request
	_, err = r.cluster.Update(t.Context(), drawn, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
		tx := txn.Begin(v, drawn)
		_, err := demographics.Create(tx, n, demographics.Creation{Now: r.cluster.Time, NewID: func() string { return "8F1A21BC" },
			Claim: demographics.Claim{Number: drawn, Until: r.cluster.Time.Add(time.Minute)}})
		return tx.End(err)
	})
	if !errors.Is(err, demographics.ErrNumberTaken) {
		t.Errorf("the first was created late: %v", err)
	}
}

// Every operation in the OpenAPI document is served at its path, and no other method is.
func TestRoutesAreDescribed(t *testing.T) {
	t.Parallel()
	var description struct {
		Paths map[string]map[string]struct {
			OperationID string `json:"operationId"`
		} `json:"paths"`
	}
	if err := json.Unmarshal([]byte(vertebrav1.OpenAPI()), &description); err != nil {
		t.Fatal(err)
	}
	r := newRig(t, edge.Limits{})
	r.tokens[access.TokenID("worker")] = access.Caller{Mode: access.HealthcareWorker, Application: "app-1", Organisation: "RR801"}
	base := r.serve(t).URL
	count := 0
	for path, operations := range description.Paths {
		target := base + strings.ReplaceAll(path, "{nhsNumber}", "9000000009")
		for _, method := range []string{"GET", "POST", "PUT", "PATCH", "DELETE"} {
			_, described := operations[strings.ToLower(method)]
			headers := []string{"X-Request-ID", "not a UUID", "If-Match", `W/"1"`, "Content-Type", "application/json"}
			if strings.HasPrefix(path, "/referrals/") { // e-referrals check the token before the request ID
				headers = append(headers, "Authorization", "Bearer worker")
			}
			code, _, body := doURL(t, method, target, "", headers...)
			// Recognise a routed request by its first check: the request ID, the correlation ID for pointers, or the
			// token for signals and referrals. An operation name also matches an {id} path segment.
			reached := strings.Contains(body, "X-Request-ID") || strings.Contains(body, "NHSD-Correlation-Id") || strings.Contains(body, "Invalid Access Token") ||
				strings.Contains(body, "The request has no access token") || code == 200 && strings.Contains(path, "/.well-known/")
			named := method == "GET" && strings.Contains(path, "$") || strings.Contains(path, "/_") || strings.HasSuffix(path, "/$inventory")
			if reached != described && (described || !named) {
				t.Errorf("%s %s: described %v, response %s", method, path, described, body)
			}
			if described {
				count++
			}
		}
	}
	if want := routed(t); count != want {
		t.Errorf("%d operations described, the services have %d", count, want)
	}
}

// routed counts the HTTP bindings of all services. The locator has none.
func routed(t *testing.T) (count int) {
	server := grpc.NewServer()
	defer server.Stop()
	newRig(t, edge.Limits{}).edge.RegisterGRPC(server, nil)
	for name, info := range server.GetServiceInfo() {
		if strings.HasPrefix(name, "vertebra.v1.") && name != vertebrav1.Locator_ServiceDesc.ServiceName {
			for _, method := range info.Methods {
				described, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(name + "." + method.Name))
				if err != nil {
					t.Fatal(err)
				}
				count += 1 + len(proto.GetExtension(described.Options(), annotations.E_Http).(*annotations.HttpRule).GetAdditionalBindings())
			}
		}
	}
	return count
}

// While stalled linearizable reads fill the admission gate, further reads and writes are asked to retry, but stale
// reads succeed. When those stall too, health checks and operator requests still succeed.
func TestOverload(t *testing.T) {
	t.Parallel()
	inBubble(t, testOverload) // the gate rebalances its slots every 250 ms
}

func testOverload(t *testing.T) {
	r := newRig(t, edge.Limits{Concurrent: 8})
	r.load(t, "testdata/people.ndjson")
	base := serveInBubble(t, r.edge.Server(r.handler(t)))
	const linearizable, anyAge = "no-cache", "max-age=60"
	read := func(control string) (int, http.Header) {
		status, header, _ := ask(t, base, http.MethodGet, "/Patient/9000000009", "", "Cache-Control", control)
		return status, header
	}
	var stuck sync.WaitGroup
	entered, leave, let := make(chan struct{}), make(chan struct{}), atomic.Bool{}
	r.cluster.Before = func(ctx context.Context, _ string) error {
		if let.Load() {
			return nil
		}
		select {
		case entered <- struct{}{}:
			<-leave
			return nil
		case <-ctx.Done(): // this request should not have been admitted
			return ctx.Err()
		}
	}
	stick := func(control string) {
		stuck.Go(func() {
			if status, _ := read(control); status != 200 {
				t.Error("a stuck read:", status)
			}
		})
		<-entered
	}
	for range 7 {
		stick(linearizable)
	}
	if status, header := read(linearizable); status != 429 || header.Get("Retry-After") != "1" {
		t.Error("one more read:", status, header)
	}
	if status, header, body := ask(t, base, http.MethodPost, "/Patient", newcomer); status != 429 || header.Get("Retry-After") != "1" || !strings.Contains(body, "OperationOutcome") {
		t.Error("a write:", status, header, body)
	}
	refuseUnread(t, base)
	let.Store(true)
	if status, _ := read(anyAge); status != 200 {
		t.Error("a read that may be old:", status)
	}
	let.Store(false)
	stick(anyAge)
	if status, header := read(anyAge); status != 429 || header.Get("Retry-After") != "1" {
		t.Error("one more read that may be old:", status, header)
	}
	let.Store(true)
	if status, _, body := ask(t, base, http.MethodGet, "/_ping", ""); status != 200 {
		t.Error("_ping:", status, body)
	}
	for _, path := range []string{"/livez", "/readyz"} {
		resp, err := http.Get(base + path)
		if err != nil || resp.StatusCode != 200 {
			t.Error(path, err)
		}
		resp.Body.Close()
	}
	if health, err := healthv1.NewHealthClient(r.dial(t)).Check(t.Context(), nil); err != nil || health.GetStatus() != healthv1.HealthCheckResponse_SERVING {
		t.Error("health:", err)
	}
	recorder := sendAdmin(r.edge, http.MethodPost, "/admin/v1/history", `{"nhsNumber":"9000000009"}`)
	if recorder.Code != 200 {
		t.Error("the operator's call:", recorder.Code, recorder.Body)
	}
	close(leave)
	stuck.Wait()
}

// refuseUnread sends only the headers of a large write, and checks that the rejection does not wait for the body. The
// body must be large because net/http drains small ones to reuse the connection.
func refuseUnread(t *testing.T, base string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), hangTimeout)
	defer cancel()
	body, unsent := io.Pipe()
	defer unsent.Close()
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, base+fhirBase+"/Patient", body)
	if err != nil {
		t.Fatal(err)
	}
	r.ContentLength = 1 << 20
	resp, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		t.Error(err)
		return
	}
	resp.Body.Close()
	if resp.StatusCode != 429 {
		t.Error("an unread write:", resp.StatusCode)
	}
}

// High scheduling latency lowers the concurrency limit, and requests over the limit are asked to retry.
func TestCoreWaitSheds(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{Concurrent: 100, CoreWait: time.Millisecond})
	limit := func() float64 {
		families, err := r.metrics.Gather()
		if err != nil {
			t.Fatal(err)
		}
		for _, family := range families {
			if family.GetName() == "vertebra_api_concurrency_limit_requests" {
				return family.GetMetric()[0].GetGauge().GetValue()
			}
		}
		t.Fatal("no such metric")
		return 0
	}
	if limit() != 100 {
		t.Error("limit at first:", limit())
	}
	r.coreWait.Store(int64(time.Second))
	base := r.serve(t).URL
	for limit() > 64 { // the minimum, reached after two samples 250 ms apart
		if status, _, body := ask(t, base, http.MethodGet, "/Patient/9000000009", ""); status != 404 {
			t.Fatal(status, body)
		}
	}
}
