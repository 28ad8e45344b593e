package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/tidwall/gjson"
	"google.golang.org/genproto/googleapis/api/annotations"
	"google.golang.org/genproto/googleapis/api/httpbody"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"vertebra/api"
	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/server/apitest"
	"vertebra/api/server/audit"
	"vertebra/api/server/audit/archive"
	"vertebra/api/server/delivery"
	"vertebra/api/services/mailboxes"
	"vertebra/cluster/base"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// TestDisclosurePaths stores a patient's address and relatives in every service, and then sends every possible request: as each
// kind of caller over HTTP and gRPC, to each mailbox as its owner and as others, and as an operator. A restricted
// patient's details must not appear in any response, event, message, log line, metric or audit entry, except as
// docs/operations/threat-model.md allows.
//
// The operations come from the node's own registry. The test fails if one has no request or never succeeds, because it
// would be an unchecked disclosure path.
func TestDisclosurePaths(t *testing.T) {
	t.Parallel()
	people := map[string]string{"U": "9990000034", "R": "9990000042"}
	if testenv.Long() {
		people["V"] = "9990000026"
	}
	leaky := map[string]bool{} // positive control: operations that disclose an unrestricted patient
	good := map[string]bool{}
	for code, number := range people {
		w := newDisclosureRig(t, code, number)
		// An address in a query must not reach the log either.
		if ok, resp := w.ask("Demographics/SearchPatients", "worker", "HTTP", getRequest(pds+"/Patient?family=Quincey&birthdate=eq1984-03-02&address-postalcode=LS1%206AE")(w)); !ok {
			t.Errorf("a search by postcode: %.500s", resp)
		}
		check := func(what, resp string) {
			if found := w.disclosed(resp); found != "" {
				leaky[what] = true
				if code != "U" {
					t.Errorf("%s of %s tells %s: %.3000s", what, code, found, resp)
				}
			}
		}
		for _, operation := range w.operations() {
			if w.asking[operation] == nil {
				t.Errorf("%s: no request is known", operation)
			}
		}
		for _, what := range slices.Sorted(maps.Keys(w.asking)) {
			ask := w.asking[what]
			operation, _, _ := strings.Cut(what, " ")
			for name, caller := range w.callers {
				if caller.Mode == access.PrivilegedApplication && code == "R" {
					continue // a privileged application sees restricted patients in full
				}
				for _, over := range [...]string{"HTTP", "gRPC"} {
					if code == "U" && over == "gRPC" && !testenv.Long() {
						continue // the control needs only one protocol
					}
					r := ask(w)
					if name == "outsider" && r.method != "GET" && r.method != "" {
						continue // it stays a reader of what others wrote
					}
					ok, resp := w.ask(operation, name, over, r)
					if isWriter := name != "outsider" && caller.Mode != access.Patient; isWriter || r.body != "" {
						resp = strings.ReplaceAll(resp, storyText, "") // see TestRestrictedPlacesDoNotInterfere
					}
					check(what, resp)
					good[what] = good[what] || ok
					if testing.Verbose() && !ok && name == "worker" {
						t.Logf("%s %s as %s over %s: %.900s", code, what, name, over, resp)
					}
				}
			}
		}
		succeeded := func(operation string) { good[operation] = true }
		if code != "V" { // exports omit very restricted patients
			check("extracts", w.exported())
		}
		check("deliveries", w.deliver())
		w.askMailboxes(check, succeeded)
		w.ship()
		w.askOperators(check, succeeded)
		check("metrics", w.measured())
		check("the log", w.log.String())
	}
	for _, operation := range allDisclosurePaths() {
		if !good[operation] {
			t.Errorf("%s: no caller gets a good answer", operation)
		}
	}
	for _, operation := range []string{"Demographics/ReadPatient", "Demographics/ReadRelatedPersons", "Summaries/GetSummary", "PointerConsumer/SearchPointers", "PointerProducer/ReadOwnPointer",
		"Prescriptions/ReleasePrescriptions", "Prescriptions/ViewPrescription", "Locator/Get", "Locator/Stream", "deliveries", "extracts",
		"PracticeRegistration/ReadRegistrationTask", "Implants/ReadImplant", "LaboratoryResults/ReadResult",
		"Immunisations/ReadImmunization", "PatientRecord/ReadEverything", "PatientRecord/ReadPatientSummary", "Referrals/ReadReferral"} {
		if !leaky[operation] {
			t.Errorf("%s does not even tell of an unrestricted person", operation)
		}
	}
}

// An invalidated number accepts no new records. Its existing records remain readable, without the patient's details.
func TestAnInvalidatedNumber(t *testing.T) {
	t.Parallel()
	w := newDisclosureRig(t, "U", "9990000034")
	w.put(t, w.person(`,"pds":{"invalidated":true}`))
	for _, operation := range []string{"Summaries/UploadSummary", "PointerProducer/CreatePointer", "PointerProducer/UpsertPointer", "Prescriptions/ProcessMessage",
		"Pathology/ReportResult", "Preferences/CreateConsent", "Prescriptions/UpdateStatus", "Summaries/SetPermission"} {
		if ok, resp := w.ask(operation, "worker", "HTTP", w.asking[operation](w)); ok || !strings.HasPrefix(resp, "4") {
			t.Errorf("%s: %s", operation, resp)
		}
	}
	if ok, resp := w.ask("Safeguarding/StorePlan", "application", "HTTP", w.asking["Safeguarding/StorePlan"](w)); ok || !strings.HasPrefix(resp, "404") {
		t.Error(resp)
	}
	for _, operation := range []string{"Summaries/GetSummary", "PointerConsumer/SearchPointers", "Prescriptions/FindPrescriptions"} {
		ok, resp := w.ask(operation, "outsider", "HTTP", w.asking[operation](w))
		if found := w.disclosed(resp); !ok || found != "" || strings.Contains(resp, "Quincey") || !strings.Contains(resp, `"entry":[{`) {
			t.Errorf("%s tells %q: %s", operation, found, resp)
		}
	}
}

// hidden lists the addresses and relatives that must not be disclosed. Matching ignores case.
var hidden = append([]string{"Older Road", "M1 1AE", "Quillon", "01632960111"}, locationDetails...)

// formerNumber is a superseded, unrestricted number of the patient.
const formerNumber = "9000000017"

// disclosureRig is a node that holds every kind of record for one patient.
type disclosureRig struct {
	*testing.T
	*rig
	base, number, code string
	connection         *grpc.ClientConn
	server             *grpc.Server
	callers            map[string]access.Caller
	outbox             *delivery.Outbox
	accesses           *archive.Shipper
	ids, written       int    // prescriptions and patients created; messages sent
	deaths             int    // death registrations sent
	referred           int    // referrals created
	ubrn               string // the latest e-referral
	child              string // the number of the person's newborn
	release            string
	// elsewhere moves the patient and their relative. If set, visit is the street of a home visit in their records.
	elsewhere *strings.Replacer
	visit     string
	asking    map[string]func(*disclosureRig) disclosureRequest

	mu     sync.Mutex
	events []jobapi.Event

	// delivered counts the events that the outbox has processed. letters holds its deliveries, and given the IDs of the
	// resulting mailbox messages.
	delivered int
	letters   []jobapi.DeadLetter
	given     []string
}

// unsynced is a file system that skips fsync.
type unsynced struct{ machineFiles }

type unsyncedFile struct{ audit.File }

func (unsynced) Create(path string) (audit.File, error) {
	f, err := machineFiles{}.Create(path)
	return unsyncedFile{f}, err
}

func (unsyncedFile) Sync() error { return nil }

func newDisclosureRig(t *testing.T, code, number string) *disclosureRig {
	return newDisclosureWorld(t, code, number, strings.NewReplacer(), "")
}

func newDisclosureWorld(t *testing.T, code, number string, elsewhere *strings.Replacer, visit string) *disclosureRig {
	w := &disclosureRig{T: t, number: number, code: code, elsewhere: elsewhere, visit: visit,
		outbox: api.NewNode().Outbox(), asking: disclosureRequests(),
		rig: &rig{cluster: &apitest.Cluster{Time: testDate()}, tokens: personas{}, metrics: prometheus.NewRegistry(), log: &lines{}}}
	w.cluster.Applied = w.applied
	accesses := apitest.OpenLog(t, unsynced{}, t.TempDir())
	w.accesses = &archive.Shipper{Cluster: w.cluster, Log: accesses, Keep: 24 * time.Hour, Logger: w.log.logger()}
	var drawn atomic.Int64
	w.edge = newEdge(t, api.Config{Cluster: deadLetterCluster{w.cluster, w}, Access: access.Sandbox{Tokens: w.tokens}, Metrics: w.metrics, Log: w.log.logger(), Audit: accesses,
		Domains: []string{"dars-0001"}, Numbers: func() (fhir.Number, error) {
			for {
				if n, ok := fhir.NumberFor(fmt.Sprint(999_100_000 + drawn.Add(1))); ok {
					return n, nil
				}
			}
		}})
	w.base, w.connection, w.server = w.serve(t).URL, w.dial(t), grpc.NewServer()
	t.Cleanup(w.server.Stop)
	w.edge.RegisterGRPC(w.server, nil)
	scopes := []string{"eps:prescribing", "eps:dispensing", "mns:subscribe", "events:create:gpreg-*", "patient/Subscription.*", "patient/x.write", "cpis:local-authority",
		"deid:pseudonymise:dars-0001", "deid:reidentify:dars-0001", access.LoadScope, "proxies:grant",
		"implants:record", "pathology:report", "identity:merge", "identity:unmerge", "identity:restrict", "identity:invalidate",
		"identity:new-identity", "identity:not-duplicate", "identity:unlink", "identity:review", "identity:link",
		"imms:*.CRUDS", "deaths:register", "recall:read", "record:search", access.ApplicationScope("booking-and-referral")}
	w.callers = map[string]access.Caller{"worker": callerOf(access.HealthcareWorker, scopes...), "application": callerOf(access.Application, scopes...),
		"privileged": callerOf(access.PrivilegedApplication, scopes...), "patient": callerOf(access.Patient, scopes...), "stranger": callerOf(access.Patient, scopes...)}
	outsider := callerOf(access.HealthcareWorker, scopes...)
	outsider.Organisation = "B85001"
	w.callers["outsider"] = outsider
	w.grant(t, "app", outsider.Organisation, crisisPlan)
	for name, c := range w.callers {
		if name == "patient" {
			c.Patient = number
		}
		w.tokens[access.TokenID(name)] = c
	}
	w.grant(t, "app", "A83008", crisisPlan)
	if status, resp := w.operate(t, "POST", "organisations", `{"ods":"A83008","asids":["200000000115"]}`); status != 200 {
		t.Fatal(status, resp)
	}
	w.tokens[access.TokenID("auditor")], _ = access.PersonaCaller("app:auditor")
	for _, id := range testMailboxes {
		_, err := w.cluster.Update(t.Context(), mailboxes.RegistrySubject(id), record.RequestID{}, txn.Rule("", func(tx *txn.Tx) error {
			return mailboxes.Register(tx, mailboxNamed(id))
		}))
		if err != nil {
			t.Fatal(err)
		}
	}
	if status, resp := w.operate(t, "POST", "events/system", `{"council":"A83008","mailbox":"MAILBOX"}`); status != 200 {
		t.Fatal(status, resp)
	}
	w.put(t, w.person(""), strings.TrimSuffix(elsewhere.Replace(patientWithLocation(formerNumber, "U", "Quincey")), "}")+`,"pds":{"supersededBy":"`+number+`"}}`)
	_, err := w.cluster.Update(t.Context(), record.Subject(number), record.RequestID{}, func(record.Reader) (record.Mutation, error) {
		return record.Mutation{Subject: record.Subject(number), Writes: []record.Write{{Key: record.Key{Subject: record.Subject(number), Table: record.RelatedPersons, Rest: "r"},
			Version: 1, Body: []byte(elsewhere.Replace(relative))}}}, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, operation := range []string{"Prescriptions/ProcessMessage", "Summaries/UploadSummary", "PointerProducer/CreatePointer", "EventMessages/CreateSubscription"} {
		if ok, resp := w.ask(operation, "worker", "HTTP", w.asking[operation](w)); !ok {
			t.Errorf("%s: %.500s", operation, resp)
		}
	}
	ok, born := w.ask("Demographics/ProcessBirthDetails", "worker", "HTTP", w.asking["Demographics/ProcessBirthDetails"](w))
	w.child = gjson.Get(born[max(0, strings.Index(born, `{"resourceType"`)):], "id").String()
	if !ok {
		t.Errorf("a birth: %.500s", born)
	}
	w.put(t, strings.Replace(w.person(`,"pds":{"announce":true}`), `"line":["1 `, `"line":["2 `, 1))
	return w
}

// applied records a mutation's events, and passes control group changes to the outbox.
func (w *disclosureRig) applied(m record.Mutation) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i, e := range m.Events {
		w.events = append(w.events, jobapi.Event{Event: e, EventID: jobapi.EventID{Shard: 1, Index: w.cluster.Writes(), Ordinal: i}, Time: w.cluster.Time.UnixMicro()})
	}
	for _, write := range m.Writes {
		if follower := w.outbox.Followers()[write.Key.Table]; follower != nil && len(write.Key.Subject) != 10 {
			follower.Put(write.Key, write.Body)
		}
	}
	return nil
}

// disclosed returns the hidden detail that a response discloses, or "".
func (w *disclosureRig) disclosed(resp string) string {
	resp = strings.ToLower(resp)
	i := slices.IndexFunc(hidden, func(s string) bool { return strings.Contains(resp, strings.ToLower(s)) })
	if i < 0 {
		return ""
	}
	return hidden[i]
}

// operations returns every registered operation as Service/Method.
func (w *disclosureRig) operations() (all []string) {
	for name, info := range w.server.GetServiceInfo() {
		if short, ours := strings.CutPrefix(name, "vertebra.v1."); ours {
			for _, m := range info.Methods {
				all = append(all, short+"/"+m.Name)
			}
		}
	}
	slices.Sort(all)
	return all
}

// allDisclosurePaths lists all service operations, mailbox operations and operator routes.
func allDisclosurePaths() []string {
	all := slices.Collect(maps.Keys(disclosureRequests()))
	for operation := range exchanges() {
		all = append(all, "mailboxes/"+operation)
	}
	all = slices.AppendSeq(all, maps.Keys(operatorRequests(&disclosureRig{})))
	slices.Sort(all)
	return all
}

// ship ships the audit log to the cluster, where it can be queried.
func (w *disclosureRig) ship() {
	w.Helper()
	for more := true; more; {
		var err error
		if more, err = w.accesses.Round(w.Context()); err != nil {
			w.Fatal(err)
		}
	}
}

// measured returns all metrics as text.
func (w *disclosureRig) measured() string {
	families, err := w.metrics.Gather()
	if err != nil {
		w.Fatal(err)
	}
	var text strings.Builder
	for _, f := range families {
		text.WriteString(f.String())
	}
	return text.String()
}

// disclosureRequest is one request. A request without a path exists only in gRPC.
type disclosureRequest struct {
	method, path, body string
	headers            []string
	message            proto.Message
}

// header returns the headers that most services require, plus those of r.
func (w *disclosureRig) header(caller string, r disclosureRequest) http.Header {
	h := http.Header{}
	for i, all := 0, append([]string{"Authorization", "Bearer " + caller, "Content-Type", "application/fhir+json", "X-Request-ID", uuid.NewString(), "X-Correlation-ID", uuid.NewString(),
		"NHSD-End-User-Organisation-ODS", "A83008", "NHSD-Session-URID", "11", "fromASID", "200000000115", "toASID", "200000000115", "nhsd-organization-uuid", "A83008",
		"nhsd-identity-uuid", "1", "nhsd-session-jobrole", "R8000"}, r.headers...); i < len(all); i += 2 {
		h.Set(all[i], all[i+1])
	}
	if caller == "outsider" {
		h.Set("NHSD-End-User-Organisation-ODS", w.callers[caller].Organisation)
	}
	return h
}

// ask sends a request and reports whether it succeeded.
func (w *disclosureRig) ask(operation, caller, over string, r disclosureRequest) (bool, string) {
	w.Helper()
	h := w.header(caller, r)
	if w.visit != "" {
		r.body = withVisit(r.body, w.visit)
	}
	if over == "gRPC" || r.message != nil {
		return w.call(operation, h, r)
	}
	request, err := http.NewRequestWithContext(w.Context(), r.method, w.base+strings.ReplaceAll(r.path, "|", "%7C"), strings.NewReader(r.body))
	if err != nil {
		w.Fatal(err)
	}
	request.Header = h
	resp, err := http.DefaultTransport.RoundTrip(request)
	if err != nil {
		w.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		w.Fatal(err)
	}
	return resp.StatusCode < 300, fmt.Sprint(resp.StatusCode, " ", resp.Header, " ", string(text))
}

// call sends r over gRPC, converting it with the method's HTTP annotations.
func (w *disclosureRig) call(operation string, h http.Header, r disclosureRequest) (bool, string) {
	service, name, _ := strings.Cut(operation, "/")
	found, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName("vertebra.v1." + service))
	if err != nil {
		w.Fatal(err)
	}
	method := found.(protoreflect.ServiceDescriptor).Methods().ByName(protoreflect.Name(name))
	in := r.message
	if in == nil {
		in = made(w.T, method.Input())
		fill(in.ProtoReflect(), proto.GetExtension(method.Options(), annotations.E_Http).(*annotations.HttpRule), r, h.Get("Content-Type"))
	}
	ctx, cancel := context.WithTimeout(w.Context(), hangTimeout)
	defer cancel()
	for name, values := range h {
		if name != "Content-Type" {
			ctx = metadata.AppendToOutgoingContext(ctx, strings.ToLower(name), values[0])
		}
	}
	out := made(w.T, method.Output())
	stream, err := w.connection.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, "/vertebra.v1."+operation)
	if err == nil {
		err = stream.SendMsg(in)
	}
	if err == nil && !method.IsStreamingServer() {
		err = stream.CloseSend()
	}
	if err == nil || errors.Is(err, io.EOF) { // after EOF, RecvMsg returns the status
		err = stream.RecvMsg(out)
	}
	if err != nil {
		text, _ := proto.Marshal(status.Convert(err).Proto())
		return false, string(text)
	}
	text, _ := proto.Marshal(out) // embeds JSON bodies verbatim
	if w.visit != "" {
		text, _ = prototext.Marshal(out) // has no lengths, so that two worlds can be compared
	}
	header, _ := stream.Header()
	return true, fmt.Sprint(map[string][]string(header), " ", string(text))
}

func made(t *testing.T, d protoreflect.MessageDescriptor) proto.Message {
	kind, err := protoregistry.GlobalTypes.FindMessageByName(d.FullName())
	if err != nil {
		t.Fatal(err)
	}
	return kind.New().Interface()
}

// fill populates m from the path, query and body of r.
func fill(m protoreflect.Message, rule *annotations.HttpRule, r disclosureRequest, contentType string) {
	path, query, _ := strings.Cut(r.path, "?")
	template := rule.GetGet() + rule.GetPost() + rule.GetPut() + rule.GetPatch() + rule.GetDelete()
	text := strings.Split(path, "/")
	for i, part := range strings.Split(template, "/") {
		if name, is := strings.CutPrefix(part, "{"); is && i < len(text) {
			m.Set(m.Descriptor().Fields().ByName(protoreflect.Name(strings.TrimSuffix(name, "}"))), protoreflect.ValueOfString(text[i]))
		}
	}
	if body := m.Descriptor().Fields().ByName("body"); body != nil {
		m.Set(body, protoreflect.ValueOfMessage((&httpbody.HttpBody{ContentType: contentType, Data: []byte(r.body)}).ProtoReflect()))
	}
	values, _ := url.ParseQuery(query)
	for name, value := range values {
		if field := m.Descriptor().Fields().ByJSONName(name); field != nil && field.IsList() {
			m.Mutable(field).List().Append(protoreflect.ValueOfString(value[0]))
		} else if field != nil {
			m.Set(field, protoreflect.ValueOfString(value[0]))
		} else if further := m.Descriptor().Fields().ByName("further"); further != nil {
			m.Mutable(further).List().Append(protoreflect.ValueOfMessage((&vertebrav1.Parameter{Name: name, Value: value[0]}).ProtoReflect()))
		}
	}
}

// idIn runs an operation as a healthcare worker, and returns the response text between two delimiters.
func (w *disclosureRig) idIn(operation, before, behind string) string {
	w.Helper()
	_, resp := w.ask(operation, "worker", "HTTP", w.asking[operation](w))
	_, rest, found := strings.Cut(resp, before)
	id, _, ended := strings.Cut(rest, behind)
	if !found || !ended {
		w.Errorf("%s: no %s in %.700s", operation, before, resp)
	}
	return id
}

// version returns the patient's version, for If-Match.
func (w *disclosureRig) version() string {
	v, err := w.cluster.View(w.Context(), record.Subject(w.number), base.Freshness{})
	if err != nil {
		w.Fatal(err)
	}
	rec, _, err := v.Get(record.Key{Subject: record.Subject(w.number), Table: record.Demographics})
	if err != nil {
		w.Fatal(err)
	}
	return fmt.Sprintf(`W/"%d"`, rec.Version)
}
