package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/server/apitest"
	"vertebra/api/server/edge"
	"vertebra/api/services/pointers"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// grant lets an organisation see types through an application.
func (r *rig) grant(t testing.TB, application, organisation string, types ...string) {
	t.Helper()
	p := pointers.Permission{Application: application, Organisation: organisation, Types: types}
	_, err := r.cluster.Update(context.Background(), pointers.PermissionKey(application, organisation).Subject, record.RequestID{}, txn.Rule("", func(tx *txn.Tx) error {
		return pointers.Grant(tx, p)
	}))
	if err != nil {
		t.Fatal(err)
	}
}

const crisisPlan, lloydGeorge = "http://snomed.info/sct|736253002", "http://snomed.info/sct|16521000000101"

// The locator loads pointers, and returns those that the application may see for its organisation, under all of the
// patient's numbers.
func TestLocatorPointers(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{})
	locator := vertebrav1.NewLocatorClient(r.dial(t))
	load := func(json string) (resp string) {
		written, err := locator.Write(t.Context(), &vertebrav1.WriteRequest{Write: &vertebrav1.WriteRequest_PutPerson{PutPerson: &vertebrav1.PutPerson{Json: []byte(json)}}})
		if err != nil {
			return err.Error()
		}
		return written.GetHeld().GetNhsNumber()
	}
	const old, retained = "9000000017", "9000000009"
	other := strings.ReplaceAll(pointerTo("Y05868-3", retained), "736253002", "16521000000101")
	for _, line := range []struct{ json, want string }{
		{string(put(retained, "Smith").GetPutPerson().GetJson()), retained},
		{fmt.Sprintf(`{"resource":%s,"pds":{"supersededBy":%q}}`, put(old, "Smith").GetPutPerson().GetJson(), retained), old},
		{pointerTo("Y05868-1", retained), retained},
		{pointerTo("Y05868-1", retained), retained},
		{pointerTo("Y05868-2", old), old},
		{other, retained},
		{pointerTo("Y05868-1", old), old}, // another number of the same patient
		{pointerTo("Y05868-1", "9000000025"), "rpc error: code = Aborted desc = DUPLICATE_REJECTED"},
		{pointerTo("X26-1", old), "rpc error: code = InvalidArgument desc = BAD_REQUEST"}, // the custodian does not match the ID
	} {
		if got := load(line.json); got != line.want {
			t.Errorf("%.60s: %s, want %s", line.json, got, line.want)
		}
	}
	r.grant(t, "sandbox", "RX898", crisisPlan)
	r.grant(t, "sandbox", "RX898.001", crisisPlan, lloydGeorge)
	get := func(number string, kinds []vertebrav1.Kind, headers ...string) (found []string, err error) {
		ctx := metadata.AppendToOutgoingContext(t.Context(), headers...)
		resp, err := locator.Get(ctx, &vertebrav1.GetRequest{Selection: &vertebrav1.Selection{NhsNumber: number, Kinds: kinds}})
		for _, rec := range resp.GetHeld().GetRecords() {
			if rec.GetKind() == vertebrav1.Kind_KIND_POINTERS {
				found = append(found, "bundle")
				for _, id := range []string{"Y05868-1", "Y05868-2", "Y05868-3"} {
					if strings.Contains(string(rec.GetJson()), id) {
						found = append(found, id)
					}
				}
			}
		}
		return found, err
	}
	only := []vertebrav1.Kind{vertebrav1.Kind_KIND_POINTERS}
	rx := []string{"nhsd-end-user-organisation-ods", "RX898"}
	for _, c := range []struct {
		number  string
		kinds   []vertebrav1.Kind
		headers []string
		want    string
	}{
		{retained, nil, rx, "[bundle Y05868-1 Y05868-2] <nil>"},
		{retained, nil, append(rx, "nhsd-end-user-organisation", "001"), "[bundle Y05868-1 Y05868-2 Y05868-3] <nil>"},
		{old, nil, rx, "[bundle Y05868-1 Y05868-2] <nil>"},
		{old, only, rx, "[bundle Y05868-1 Y05868-2] <nil>"},
		{retained, nil, []string{"nhsd-end-user-organisation-ods", "NONE"}, "[] <nil>"},
		{retained, nil, nil, "[] <nil>"},
		{retained, only, []string{"nhsd-end-user-organisation-ods", "NONE"}, "[] rpc error: code = PermissionDenied desc = ACCESS DENIED"},
	} {
		found, err := get(c.number, c.kinds, c.headers...)
		if got := fmt.Sprint(found, " ", err); strings.ReplaceAll(got, "]  ", "] ") != c.want {
			t.Errorf("%s for %v: %s, want %s", c.number, c.headers, got, c.want)
		}
	}
	for _, number := range []string{retained, old} {
		_, text := external(t, "GET", r.serve(t).URL+consumerPath+"/DocumentReference?subject:identifier=https://fhir.nhs.uk/Id/nhs-number%7C"+number, "", map[string]string{
			"X-Request-ID": "1", "NHSD-Correlation-Id": "1", "NHSD-Client-RP-Details": `{"developer.app.name":"n","developer.app.id":"i"}`,
			"NHSD-Connection-Metadata": `{"nrl.ods-code":"RX898","nrl.app-id":"sandbox","nrl.permissions":[]}`,
		})
		if !strings.Contains(text, `"total":2`) || !strings.Contains(text, "nhs-number|"+number) {
			t.Errorf("a consumer asking for %s finds %s", number, text)
		}
	}
}

// Loading a pointer in a stream is audited as an access to its patient, and a later read in the batch sees the pointer.
func TestPointersInABatch(t *testing.T) {
	t.Parallel()
	written := &fakeAuditLog{}
	r := newAuditedRig(t, edge.Limits{}, nil, written)
	r.load(t, "testdata/people.ndjson")
	r.grant(t, "sandbox", "RX898", crisisPlan)
	stream, err := vertebrav1.NewLocatorClient(r.dial(t)).Stream(metadata.AppendToOutgoingContext(t.Context(), "nhsd-end-user-organisation-ods", "RX898"))
	if err != nil {
		t.Fatal(err)
	}
	for i := range 10 {
		id := fmt.Sprint("Y05868-", i)
		if err := stream.Send(&vertebrav1.StreamRequest{Operations: []*vertebrav1.Operation{
			{Operation: &vertebrav1.Operation_PutPerson{PutPerson: &vertebrav1.PutPerson{Json: []byte(pointerTo(id, "9000000009"))}}},
			{Operation: &vertebrav1.Operation_Get{Get: &vertebrav1.Selection{NhsNumber: "9000000009", Kinds: []vertebrav1.Kind{vertebrav1.Kind_KIND_POINTERS}}}},
		}}); err != nil {
			t.Fatal(err)
		}
		resp, err := stream.Recv()
		if err != nil {
			t.Fatal(err)
		}
		if found := resp.GetResults()[1].GetHeld().GetRecords(); len(found) != 1 || !strings.Contains(string(found[0].GetJson()), id) {
			t.Fatalf("%s is not there behind its load", id)
		}
		if got := written.take(); len(got) != 2 || !strings.HasPrefix(got[0], "locator/PutPerson") || !strings.HasSuffix(got[0], "for 9000000009: 200") {
			t.Fatal(got)
		}
	}
}

// corruptCluster is a cluster that cannot read the pointers of one person.
type corruptCluster struct {
	*apitest.Cluster
	person record.Subject
}

func (d corruptCluster) View(ctx context.Context, subject record.Subject, f base.Freshness) (edge.View, error) {
	v, err := d.Cluster.View(ctx, subject, f)
	return damagedView{v, d.person}, err
}

type damagedView struct {
	edge.View
	person record.Subject
}

func (v damagedView) Scan(subject record.Subject, table record.Table) iter.Seq2[record.Record, error] {
	if subject != v.person || table != record.Pointers {
		return v.View.Scan(subject, table)
	}
	return func(yield func(record.Record, error) bool) { yield(record.Record{}, errors.New("a damaged block")) }
}

// A failure to read a superseded number's pointers is an error. They must not be silently omitted.
func TestPointersThatCannotBeRead(t *testing.T) {
	t.Parallel()
	const old, retained = "9000000017", "9000000009"
	r := newRig(t, edge.Limits{})
	over := corruptCluster{r.cluster, ""}
	for _, json := range []string{string(put(retained, "Smith").GetPutPerson().GetJson()),
		fmt.Sprintf(`{"resource":%s,"pds":{"supersededBy":%q}}`, put(old, "Smith").GetPutPerson().GetJson(), retained), pointerTo("Y05868-1", old)} {
		if _, err := vertebrav1.NewLocatorClient(r.dial(t)).Write(t.Context(), &vertebrav1.WriteRequest{Write: &vertebrav1.WriteRequest_PutPerson{PutPerson: &vertebrav1.PutPerson{Json: []byte(json)}}}); err != nil {
			t.Fatal(err)
		}
	}
	r.grant(t, "sandbox", "RX898", crisisPlan)
	ctx := metadata.AppendToOutgoingContext(t.Context(), "nhsd-end-user-organisation-ods", "RX898")
	for person, want := range map[record.Subject]codes.Code{"": codes.OK, old: codes.Internal} {
		over.person = person
		edge := auditedEdge(t, over, openAuditLog(t, t.TempDir()))
		resp, err := vertebrav1.NewLocatorClient((&rig{edge: edge}).dial(t)).Get(ctx, &vertebrav1.GetRequest{Selection: &vertebrav1.Selection{NhsNumber: old, Kinds: []vertebrav1.Kind{vertebrav1.Kind_KIND_POINTERS}}})
		if status.Code(err) != want {
			t.Errorf("damage of %q: %v %v", person, resp, err)
		}
	}
}

// external sends a request as a client that is not behind a gateway.
func external(t *testing.T, method, url, body string, headers map[string]string) (*http.Response, string) {
	t.Helper()
	request, err := http.NewRequest(method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	for name, value := range headers {
		request.Header.Set(name, value)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response, string(text)
}

// A client without a gateway names its own organisation, and gets its application's permissions for that organisation.
func TestExternalClient(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{BodyBytes: 4096})
	base := r.serve(t).URL
	r.tokens[access.TokenID("mine")] = access.Caller{Mode: access.Application, Application: "app-1"}
	r.tokens[access.TokenID("patient")] = access.Caller{Mode: access.Patient, Application: "app-1", Patient: "9000000009", IdentityProofing: "P9.Cp.Cd"}
	r.grant(t, "app-1", "Y05868", crisisPlan)
	const ids, search = "X-Request-ID 1|", "/DocumentReference?subject:identifier=https://fhir.nhs.uk/Id/nhs-number%7C9990000018"
	for _, c := range []struct {
		method, path, headers, body string
		status                      int
		holds                       string
	}{
		{"POST", producerPath + "/DocumentReference", ids + "Authorization Bearer mine|NHSD-End-User-Organisation-ODS Y05868|Content-Type application/fhir+json", pointerTo("Y05868-x", "9990000018"), 201, "RESOURCE_CREATED"},
		{"GET", consumerPath + search, ids + "Authorization Bearer mine|NHSD-End-User-Organisation-ODS Y05868", "", 200, `"total":1`},
		{"GET", consumerPath + search, "Authorization Bearer mine|NHSD-End-User-Organisation-ODS Y05868", "", 400, "The X-Request-Id header is missing or invalid"},
		{"GET", consumerPath + search, ids + "Authorization Bearer mine", "", 400, "The NHSD-End-User-Organisation-ODS header is missing or invalid"},
		{"GET", consumerPath + search, ids + "Authorization Bearer mine|NHSD-End-User-Organisation-ODS Y-1", "", 400, "The NHSD-End-User-Organisation-ODS header is missing or invalid"},
		{"GET", consumerPath + search, ids + "Authorization Bearer other|NHSD-End-User-Organisation-ODS Y05868", "", 401, "Invalid Access Token"},
		{"GET", consumerPath + search, ids + "Authorization Basic mine|NHSD-End-User-Organisation-ODS Y05868", "", 401, "Invalid token type"},
		{"GET", consumerPath + search, ids + "Authorization Bearer patient|NHSD-End-User-Organisation-ODS Y05868", "", 403, "Your organisation 'Y05868' does not have permission"},
		{"GET", consumerPath + search, ids + "Authorization Bearer mine|NHSD-End-User-Organisation-ODS Y05868|NHSD-End-User-Organisation 1", "", 403, "Your organisation 'Y05868' does not have permission"},
		{"GET", consumerPath + search, ids + "Authorization Bearer mine|NHSD-End-User-Organisation-ODS Y05868|NHSD-Client-RP-Details {}", "", 400, "The NHSD-Correlation-Id header is missing or invalid"},
		{"POST", producerPath + "/DocumentReference", ids + "Authorization Bearer mine|NHSD-End-User-Organisation-ODS Y05868|Content-Type text/xml", "<a/>", 415, "not-supported"},
		{"POST", producerPath + "/DocumentReference", ids, strings.Repeat(" ", 5000), 413, `"system":"https://fhir.nhs.uk/ValueSet/Spine-ErrorOrWarningCode-1","code":"BAD_REQUEST"`},
		{"PATCH", producerPath + "/DocumentReference/Y05868-1", ids, "", 405, `"code":"not-supported"`},
		{"GET", producerPath + "/Patient/1", ids, "", 404, `"code":"not-found"`},
		{"GET", consumerPath + "/metadata", "", "", 200, `"resourceType":"CapabilityStatement"`},
		{"GET", producerPath + "/metadata", "", "", 200, `{"code":"create"}`},
		{"DELETE", producerPath + "/metadata", "", "", 405, "not-supported"},
		{"GET", producerPath + "/_status", "", "", 200, "OK"},
		{"POST", "/summary-care-record/FHIR/R4/Bundle", ids, strings.Repeat(" ", 5000), 413, `"details":{"text":`},
	} {
		headers := map[string]string{}
		for header := range strings.SplitSeq(c.headers, "|") {
			name, value, _ := strings.Cut(header, " ")
			if name != "" {
				headers[name] = value
			}
		}
		response, text := external(t, c.method, base+c.path, c.body, headers)
		if response.StatusCode != c.status || !strings.Contains(text, c.holds) {
			t.Errorf("%s %s %s: %d %s\nwant %d with %s", c.method, c.path, c.headers, response.StatusCode, text, c.status, c.holds)
		}
		if c.status == 405 && response.Header.Get("Allow") == "" {
			t.Errorf("%s %s: no Allow", c.method, c.path)
		}
		if c.path == producerPath+"/metadata" && c.status == 200 {
			if _, err := fhir.ParseJSON([]byte(text)); err != nil {
				t.Error("the capability statement:", err)
			}
		}
	}
}

// An alias without a pointer reads as 404. The first read after its hold has expired deletes the alias.
func TestReadsRepair(t *testing.T) {
	t.Parallel()
	l := newLocator(t)
	const id, person = "Y05868-half", "9990000018"
	draft, err := pointers.ParseUpsert([]byte(pointerTo(id, person)), pointers.Requester{ODS: "Y05868", Types: []string{crisisPlan}})
	if err != nil {
		t.Fatal(err)
	}
	p, err := pointers.NewPlacement(draft, pointers.Requester{ODS: "Y05868"}, record.RequestID{}, strings.NewReader(strings.Repeat("x", 99)), l.cluster.Time)
	if err != nil {
		t.Fatal(err)
	}
	step, _ := p.Next(l.cluster.Time) // create the alias, then crash
	if _, err := l.cluster.Update(t.Context(), step.Subject, step.Request, func(v record.Reader) (record.Mutation, error) { return step.Rule(v) }); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		later time.Duration
		left  bool
	}{{0, true}, {alias.Hold + time.Second, false}, {0, false}} {
		l.cluster.Time = l.cluster.Time.Add(c.later)
		if status, _, text := l.ask(t, 0, "GET", consumerPath+"/DocumentReference/"+id, ""); status != 404 || !strings.Contains(text, "NO_RECORD_FOUND") {
			t.Fatalf("read: %d %s", status, text)
		}
		if left := l.aliased(t, id); left != c.left {
			t.Errorf("%v later: an alias %t", c.later, left)
		}
	}
	if status, _, text := l.ask(t, 1, "PUT", producerPath+"/DocumentReference", pointerTo(id, person)); status != 201 {
		t.Errorf("made after: %d %s", status, text)
	}
}

// aliased reports whether the id has an alias.
func (l *locator) aliased(t *testing.T, id pointers.ID) bool {
	t.Helper()
	view, err := l.cluster.View(t.Context(), pointers.AliasSubject(id), base.Freshness{})
	if err != nil {
		t.Fatal(err)
	}
	defer view.Close()
	_, err = pointers.Locate(view, id)
	return err == nil
}
